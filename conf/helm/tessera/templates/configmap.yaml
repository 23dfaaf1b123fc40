apiVersion: v1
kind: ConfigMap
metadata: {{- include "tessera.metadata" (list . "") | nindent 2 }}
data:
  {{- include "tessera.files" . | nindent 2 }}
