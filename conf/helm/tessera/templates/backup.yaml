{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $connection := include "tessera.backupConnection" . }}
{{- $place := include "tessera.backupPlace" . }}
{{- $series := printf "%s/%s" $place (include "tessera.fullname" .) }}
{{- range $task := list "backup" "restore" }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "tessera.metadata" (list $ (print "-" $task)) | nindent 2 }}
spec:
  {{- if eq $task "backup" }}
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  suspend: {{ $backup.suspend }}
  {{- else }}
  # Only a template for `kubectl create job --from`. The 31st of February never comes.
  schedule: "0 0 31 2 *"
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: {{ eq $task "backup" | ternary 3 0 }}
      {{- if eq $task "backup" }}
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      {{- end }}
      template:
        metadata:
          labels: {{- merge (dict "app.kubernetes.io/component" $task) (include "tessera.releaseLabels" $ | fromYaml) ($.Values.jobLabels | default dict) $.Values.commonLabels | toYaml | nindent 12 }}
          {{- with $.Values.jobAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "tessera.podBasics" $ | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: {{ $task }}
              {{- include "tessera.containerBasics" $ | nindent 14 }}
              command:
                - bash
                - -ec
                {{- if eq $task "backup" }}
                # As process 1, the shell ignores a signal without a trap.
                - trap 'kill $!; exit 143' TERM INT; tessera-cluster backup {{ $series }} --keep {{ int $backup.keep }} {{ $connection }}{{ include "tessera.newSourceArgument" $ }} & wait $!; {{ if $backup.objectStore }}exec tessera-cluster history {{ $series }}{{ else }}cd /backup; ls -d */*{{ end }}
                {{- else }}
                - exec tessera-cluster restore {{ $place }}/{{ $backup.restore.from | default (print (include "tessera.fullname" $) (empty $backup.restore.until | ternary "" "-changes")) }}{{ with $backup.restore.until }} --until '{{ . }}'{{ end }}{{ if $backup.restore.overwrite }} --overwrite{{ end }}{{ if $backup.restore.force }} --force{{ end }} {{ $connection }}
                {{- end }}
              env:
                - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: {{ include "tessera.nodesSecret" $ | quote }}, key: password}}}
              {{- with $backup.existingSecret }}
              envFrom: [{secretRef: {name: {{ quote . }}}}]
              {{- end }}
              resources: {{- toYaml $backup.resources | nindent 16 }}
              volumeMounts:
                {{- if $backup.existingClaim }}
                - {name: backup, mountPath: /backup}
                {{- end }}
                - {name: tmp, mountPath: /tmp}
                {{- include "tessera.certificateMount" $ | nindent 16 }}
          volumes:
            - {name: tmp, emptyDir: {}}
            {{- if $backup.existingClaim }}
            - {name: backup, persistentVolumeClaim: {claimName: {{ quote $backup.existingClaim }}}}
            {{- end }}
            {{- include "tessera.certificateVolume" $ | nindent 12 }}
{{- end }}
{{- end }}
