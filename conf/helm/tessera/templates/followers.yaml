{{- /* `helm upgrade --reuse-values` keeps the stored values of a release, which may lack these keys. */}}
{{- $follow := .Values.backup.follow | default dict }}
{{- $copy := .Values.copy | default dict }}
{{- if $follow.enabled }}
{{- if not .Values.backup.enabled }}{{ fail "backup.follow.enabled needs backup.enabled." }}{{ end }}
{{- $arguments := printf "backup %s/%s-changes --follow --snapshot-every %s --retention %s %s%s" (include "tessera.backupPlace" .) (include "tessera.fullname" .) ($follow.snapshotEvery | default "6h") ($follow.retention | default "3d") (include "tessera.backupConnection" .) (include "tessera.newSourceArgument" .) }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "tessera.metadata" (list . "-changes") | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "tessera.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: changes
  template: {{- include "tessera.followerPod" (list . "changes" "Always" (splitList " " $arguments)) | nindent 4 }}
{{- end }}
{{- if $copy.from }}
{{- $cutOver := include "tessera.copyArguments" (list . "cut-over") | fromJsonArray }}
{{- $arguments := concat (list "copy" "--follow") (include "tessera.copyArguments" (list . "copy") | fromJsonArray) }}
{{- if not $copy.writable }}{{ $arguments = append $arguments "--read-only" }}{{ end }}
{{- if $copy.overwrite }}{{ $arguments = append $arguments "--overwrite" }}{{ end }}
{{- with $copy.psyncCommand }}{{ $arguments = concat $arguments (list "--psync-command" .) }}{{ end }}
{{- $pod := include "tessera.followerPod" (list . "copy" "OnFailure" $arguments) }}
---
# A Job, because the cut-over ends it. Its pod cannot be changed, so a change gives it another name.
apiVersion: batch/v1
kind: Job
metadata: {{- include "tessera.metadata" (list . (printf "-copy-%s" (sha256sum $pod | trunc 8))) | nindent 2 }}
spec:
  backoffLimit: 1000000
  template: {{- $pod | nindent 4 }}
---
# Only a template for `kubectl create job --from`. The 31st of February never comes.
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "tessera.metadata" (list . "-cutover") | nindent 2 }}
spec:
  schedule: "0 0 31 2 *"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 0
      template: {{- include "tessera.followerPod" (list . "cutover" "Never" (concat (list "cut-over") $cutOver (empty $copy.forceCutOver | ternary list (list "--force")))) | nindent 8 }}
{{- end }}
{{- if or $follow.enabled $copy.from }}
---
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list . "-followers" (dict "app.kubernetes.io/component" "followers")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tessera.releaseLabels" . | nindent 4 }}
    tessera/follower: "true"
  ports: [{name: http-metrics, port: 9121}]
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "tessera.metadata" (list $ "-followers" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tessera.releaseLabels" $ | nindent 6 }}
      app.kubernetes.io/component: followers
  endpoints:
    - {port: http-metrics, interval: {{ .interval }}}
{{- end }}
{{- end }}
{{- end }}
