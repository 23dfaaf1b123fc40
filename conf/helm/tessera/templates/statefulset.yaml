{{- include "tessera.checkValues" . }}
{{- include "tessera.checkInstall" . }}
{{- include "tessera.checkUpgrade" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tessera.metadata" (list . "") | nindent 2 }}
  annotations: {{- include "tessera.installed" . | nindent 4 }}
spec:
  serviceName: {{ include "tessera.fullname" . }}-nodes
  replicas: {{ include "tessera.pods" . }}
  # No pod is ready before it has found the others. Rollouts still restart one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tessera.serverLabels" . | nindent 6 }}
  template: {{- include "tessera.pod" . | nindent 4 }}
  {{- with .Values.persistence }}
  {{- if and .enabled (not .existingClaim) }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: {{ toJson .accessModes }}
        {{- with .storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .size }}}
  {{- end }}
  {{- end }}
