{{/* The sides and the extra arguments, as a JSON list. Takes (list $ COMMAND), and leaves out the options of the other command.
     --force is the copy's: it would make the cut-over skip its checks. */}}
{{- define "tessera.copyArguments" -}}
{{- $root := first . -}}
{{- $target := printf "redis://tessera-node@%s.%s:%d" (include "tessera.fullname" $root) (include "tessera.domain" $root) (int $root.Values.service.port) -}}
{{- $tls := include "tessera.tlsArguments" $root | replace " --" " --to-" | splitList " " | compact -}}
{{- $arguments := concat (list "--from" $root.Values.copy.from "--to" $target) $tls -}}
{{- $ofCopy := list "--force" "--discard-target" "--overwrite" "--follow" "--read-only" "--scan" "--psync-command" "--metrics-address" -}}
{{- $ofOther := eq (last .) "copy" | ternary (list "--watch") $ofCopy -}}
{{- $option := "" -}}
{{- range $root.Values.copy.extraArguments | default list | toStrings -}}
{{- if hasPrefix "--" . }}{{ $option = splitList "=" . | first }}{{ end -}}
{{- if not (has $option $ofOther) }}{{ $arguments = append $arguments . }}{{ end -}}
{{- end -}}
{{- toJson $arguments -}}
{{- end -}}

{{/* The pod of a command of tessera-cluster. Takes (list $ COMPONENT RESTART-POLICY ARGUMENTS). */}}
{{- define "tessera.followerPod" -}}
{{- $root := first . -}}
{{- $values := $root.Values -}}
{{- $isBackup := eq (first (last .)) "backup" -}}
{{- $follows := has "--follow" (last .) -}}
{{- $labels := dict "app.kubernetes.io/component" (index . 1) "tessera/follower" (toString $follows) -}}
metadata:
  labels: {{- merge $labels (include "tessera.releaseLabels" $root | fromYaml) ($values.jobLabels | default dict) $values.commonLabels | toYaml | nindent 4 }}
  {{- with $values.jobAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "tessera.podBasics" $root | nindent 2 }}
  restartPolicy: {{ index . 2 }}
  containers:
    - name: {{ index . 1 }}
      {{- include "tessera.containerBasics" $root | nindent 6 }}
      command: {{ concat (list "tessera-cluster") (last .) (ternary (list "--metrics-address" ":9121") list $follows) | toJson }}
      {{- if $follows }}
      ports: [{name: http-metrics, containerPort: 9121}]
      {{- end }}
      env:
        - {name: {{ ternary "" "TO_" $isBackup }}REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: {{ include "tessera.nodesSecret" $root | quote }}, key: password}}}
        {{- if and (not $isBackup) $values.copy.existingSecret }}
        - {name: FROM_REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: {{ quote $values.copy.existingSecret }}, key: password, optional: true}}}
        {{- end }}
      {{- if and $isBackup $values.backup.existingSecret }}
      envFrom: [{secretRef: {name: {{ quote $values.backup.existingSecret }}}}]
      {{- end }}
      resources: {{- (ternary $values.backup $values.copy $isBackup).resources | toYaml | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if and $isBackup $values.backup.existingClaim }}
        - {name: backup, mountPath: /backup}
        {{- else if and (not $isBackup) $values.copy.existingSecret }}
        - {name: source, mountPath: /source, readOnly: true}
        {{- end }}
        {{- include "tessera.certificateMount" $root | nindent 8 }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if and $isBackup $values.backup.existingClaim }}
    - {name: backup, persistentVolumeClaim: {claimName: {{ quote $values.backup.existingClaim }}}}
    {{- else if and (not $isBackup) $values.copy.existingSecret }}
    - {name: source, secret: {secretName: {{ quote $values.copy.existingSecret }}}}
    {{- end }}
    {{- include "tessera.certificateVolume" $root | nindent 4 }}
{{- end -}}

{{/* The folder of all backups, in the object store or on the claim. */}}
{{- define "tessera.backupPlace" -}}
{{- .Values.backup.objectStore | default "/backup" | trimSuffix "/" -}}
{{- end -}}

{{/* Without volumes, the servers lose their identity with their pods. */}}
{{- define "tessera.newSourceArgument" -}}
{{- if or .Values.backup.acceptNewSource (not .Values.persistence.enabled) }} --accept-new-source{{ end -}}
{{- end -}}
