{{- with include "tessera.ownPasswords" . | fromYaml }}
apiVersion: v1
kind: Secret
metadata: {{- include "tessera.metadata" (list $ "") | nindent 2 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- if not .Values.auth.nodesExistingSecret }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "tessera.metadata" (list . "-nodes") | nindent 2 }}
# A tool that renders the chart without access to the cluster generates another password each time. That must fail, because pods
# with different ones do not accept each other.
immutable: true
data:
  password: {{ include "tessera.nodesPassword" . | b64enc }}
{{- end }}
