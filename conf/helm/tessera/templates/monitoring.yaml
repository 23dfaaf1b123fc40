{{- $metrics := .Values.metrics }}
{{- if $metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "tessera.metadata" (list . "" $metrics.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tessera.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - {port: http-metrics, interval: {{ $metrics.serviceMonitor.interval }}}
{{- end }}
{{- if $metrics.prometheusRule.enabled }}
{{- /* The Prometheus operator names a job after its Service. */}}
{{- $own := printf `job="%s-nodes",namespace="%s"` (include "tessera.fullname" .) .Release.Namespace }}
{{- $followers := printf `job="%s-followers",namespace="%s"` (include "tessera.fullname" .) .Release.Namespace }}
{{- $cronJob := printf `cronjob="%s-backup",namespace="%s"` (include "tessera.fullname" .) .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "tessera.metadata" (list . "" $metrics.prometheusRule.labels) | nindent 2 }}
spec: {{- .Files.Get "monitoring/alerts.yaml" | replace `job="tessera"` $own | replace `job="tessera-followers"` $followers | replace `cronjob="tessera-backup"` $cronJob | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if $metrics.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tessera.metadata" (list . "-dashboard" $metrics.dashboard.labels) | nindent 2 }}
data:
  tessera.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
