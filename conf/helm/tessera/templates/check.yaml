{{- /*
A pre-upgrade hook that tries the new users and options. Running pods could only log an invalid one, and would then fail at their next
start. The hook refuses it before any of the release's objects has changed.
*/ -}}
{{- $name := include "tessera.fullname" . }}
{{- $files := include "tessera.files" . }}
{{- $new := pick (fromYaml $files) "tessera.conf" "users" }}
{{- $old := pick (lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" dict) "tessera.conf" "users" }}
{{- if and (not .Values.skipUpgradeChecks) (ne (toJson $new) (toJson $old)) }}
{{- $labels := dict "app.kubernetes.io/component" "check" }}
{{- $job := include "tessera.checkJob" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tessera.metadata" (list . "-check" $labels) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- $files | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job cannot be modified, and `kubectl apply` treats a hook like any other object. So each version has its own name. */}}
  {{- include "tessera.metadata" (list . (print "-check-" (print $job $files | sha256sum | trunc 8)) $labels) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec: {{- $job | nindent 2 }}
{{- end }}

{{- define "tessera.checkJob" -}}
backoffLimit: 0
activeDeadlineSeconds: 600
ttlSecondsAfterFinished: 3600
template:
  metadata:
    labels: {{- merge (dict "app.kubernetes.io/component" "check") (include "tessera.releaseLabels" . | fromYaml) (.Values.jobLabels | default dict) .Values.commonLabels | toYaml | nindent 6 }}
    {{- with .Values.jobAnnotations }}
    annotations: {{- toYaml . | nindent 6 }}
    {{- end }}
  spec:
    {{- include "tessera.podBasics" . | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: check
        {{- include "tessera.containerBasics" . | nindent 8 }}
        command: [bash, /etc/tessera/check.sh]
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          limits: {memory: 256Mi}
        volumeMounts:
          - {name: configuration, mountPath: /etc/tessera, readOnly: true}
          - {name: run, mountPath: /run/tessera}
    volumes:
      - {name: configuration, configMap: {name: {{ include "tessera.fullname" . }}-check}}
      - {name: run, emptyDir: {medium: Memory}}
{{- end }}
