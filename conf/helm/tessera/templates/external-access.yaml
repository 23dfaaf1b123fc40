{{- with .Values.externalAccess }}
{{- if .enabled }}
{{- $name := include "tessera.fullname" $ }}
{{- /* A pod that leaves keeps its Service until the next upgrade, because it serves clients while it is drained.
`helm template` cannot look it up, and needs minServices. */}}
{{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "status" "replicas" 0 }}
{{- range $n := max $live (include "tessera.pods" $) (.minServices | default 0) | int | until }}
{{- $access := $.Values.externalAccess }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tessera.metadata" (list $ (printf "-external-%d" $n)) | nindent 2 }}
  {{- with $access.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $access.type }}
  {{- if and (eq $access.type "LoadBalancer") (lt $n (len $access.addresses)) }}
  loadBalancerIP: {{ index $access.addresses $n }}
  {{- end }}
  {{- with and (eq $access.type "LoadBalancer") $.Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "tessera.serverLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $n }}
  ports:
    - name: tcp-redis
      port: 6379
      targetPort: redis
      {{- if eq $access.type "NodePort" }}
      nodePort: {{ add $access.firstNodePort $n }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
