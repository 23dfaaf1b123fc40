{{- /*
Helm keeps this ConfigMap when the release is uninstalled, like the claims. It tells the next installation which claims still hold
data: those of pods that were drained earlier do not. Until the first upgrade, all of them do.
*/ -}}
{{- $name := include "tessera.fullname" . }}
{{- if and .Values.persistence.enabled (ne .Values.architecture "standalone") }}
{{- if or (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-volumes")) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tessera.metadata" (list . "-volumes") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  pods: {{ include "tessera.pods" . | quote }}
{{- end }}
{{- end }}
