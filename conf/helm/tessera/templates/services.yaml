{{- $group := eq .Values.architecture "replication" -}}
# For clients. In a failover group, every pod relays connections to the primary.
apiVersion: v1
kind: Service
metadata:
  {{- include "tessera.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with and (eq .Values.service.type "LoadBalancer") .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "tessera.serverLabels" . | nindent 4 }}
  ports:
    - name: tcp-redis
      port: {{ int .Values.service.port }}
      targetPort: {{ ternary "primary" "redis" $group }}
      {{- with .Values.service.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
---
# For the nodes and for Prometheus, which must also reach pods that are not ready.
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list . "-nodes" (dict "app.kubernetes.io/component" "nodes")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tessera.serverLabels" . | nindent 4 }}
  ports:
    - {name: tcp-redis, port: 6379, targetPort: redis}
    - {name: http-metrics, port: 9121, targetPort: metrics}
    {{- if ne .Values.architecture "standalone" }}
    - {name: tcp-bus, port: 16379, targetPort: bus}
    {{- end }}
    {{- if $group }}
    - {name: tcp-primary, port: 6380, targetPort: primary}
    {{- end }}
    {{- if include "tessera.hasSentinel" . }}
    - {name: tcp-sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
{{- if and (eq .Values.architecture "cluster") .Values.cluster.proxy }}
---
# For clients without a cluster mode. Every pod serves the whole cluster.
apiVersion: v1
kind: Service
metadata:
  {{- include "tessera.metadata" (list . "-proxy") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with and (eq .Values.service.type "LoadBalancer") .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "tessera.serverLabels" . | nindent 4 }}
  ports:
    - {name: tcp-redis, port: {{ int .Values.service.port }}, targetPort: proxy}
{{- end }}
{{- if $group }}
---
# For readers. Every pod relays connections to a replica.
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list . "-replicas") | nindent 2 }}
spec:
  selector: {{- include "tessera.serverLabels" . | nindent 4 }}
  ports:
    - {name: tcp-redis, port: {{ int .Values.service.port }}, targetPort: replica}
{{- end }}
{{- if include "tessera.hasSentinel" . }}
---
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list . "-sentinel") | nindent 2 }}
spec:
  selector: {{- include "tessera.serverLabels" . | nindent 4 }}
  ports:
    - {name: tcp-sentinel, port: 26379, targetPort: sentinel}
{{- end }}
