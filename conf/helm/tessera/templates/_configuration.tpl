{{/* The part of the configuration that all pods share. scripts/start.sh adds the rest. */}}
{{- define "tessera.configuration" -}}
{{- $sync := .Values.synchronousReplication -}}
dir /data
protected-mode no
metrics-port 9121
maxmemory 75%
shutdown-timeout 30
save ""
appendonly {{ ternary "yes" "no" .Values.persistence.enabled }}
appendfsync {{ ternary "always" "everysec" $sync.enabled }}
{{- if .Values.tls.enabled }}
tls-auth-clients {{ ternary "yes" "no" .Values.tls.authClients }}
{{- end }}
{{- if ne .Values.architecture "standalone" }}
cluster-node-timeout {{ int .Values.nodeTimeoutMilliseconds }}
{{- end }}
{{- if eq .Values.architecture "replication" }}
failover-group {{ .Values.sentinel.masterSet }}
primary-port 6380
replica-port 6381
{{- end }}
{{- if include "tessera.hasSentinel" . }}
sentinel-port 26379
{{- end }}
{{- if eq .Values.architecture "cluster" }}
cluster-enabled yes
cluster-voters all
cluster-seeds {{ include "tessera.fullname" . }}-nodes.{{ include "tessera.domain" . }}
{{- if not .Values.persistence.enabled }}
# A new pod has no data, so waiting for a lost shard would keep the cluster down for good.
cluster-replace-lost-shards yes
{{- end }}
{{- if and .Values.tls.enabled (not .Values.externalAccess.enabled) }}
# A certificate cannot name the pods' addresses.
cluster-preferred-endpoint-type hostname
{{- end }}
{{- end }}
{{- if $sync.enabled }}
target-sync-replicas -1
min-sync-replicas {{ int $sync.minReplicas }}
{{- end }}
{{- with .Values.extraConfig }}
{{ trim . }}
{{- end }}
{{- end -}}

{{/* The files whose change restarts the pods. */}}
{{- define "tessera.files" -}}
tessera.conf: |
  {{- include "tessera.configuration" . | nindent 2 }}
{{ (.Files.Glob "scripts/*").AsConfig }}
{{- end -}}
