{{- /*
These Services carry no traffic. They let a stopping pod read the wanted shape from DNS, without the Kubernetes API. Helm applies
Services before StatefulSets, so they are current by the time a pod is told to stop.

NAME-pod-N exists for each wanted pod, and is an alias of NAME-shape-SHARDSxCOPIES. Each pod has its own name because DNS answers
are cached: a pod must not take an answer that another pod got before the upgrade as its permission to stop.
*/ -}}
{{- if ne .Values.architecture "standalone" }}
{{- $suffix := printf "-shape-%s" (include "tessera.shape" .) }}
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list . $suffix) | nindent 2 }}
spec:
  ports: [{name: unused, port: 9}]
{{- range include "tessera.pods" . | int | until }}
---
apiVersion: v1
kind: Service
metadata: {{- include "tessera.metadata" (list $ (printf "-pod-%d" .)) | nindent 2 }}
spec:
  type: ExternalName
  externalName: {{ include "tessera.fullname" $ }}{{ $suffix }}.{{ include "tessera.domain" $ }}
{{- end }}
{{- end }}
