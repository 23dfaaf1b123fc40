{{- if and .Values.pdb.enabled (ne .Values.architecture "standalone") }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "tessera.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.pdb.maxUnavailable }}
  {{- /* While a cluster is down, no pod is ready. Without volumes, evicting them all would lose the data. */}}
  unhealthyPodEvictionPolicy: {{ .Values.pdb.unhealthyPodEvictionPolicy | default (ternary "AlwaysAllow" "IfHealthyBudget" .Values.persistence.enabled) }}
  selector:
    matchLabels: {{- include "tessera.serverLabels" . | nindent 6 }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if .enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "tessera.metadata" (list $ "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "tessera.serverLabels" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "tessera.releaseLabels" $ | nindent 14 }}
    - ports: [{port: 6379}, {port: 6380}, {port: 6381}, {port: 26379}]
      {{- if not .allowExternal }}
      from:
        - podSelector:
            matchLabels: { {{- include "tessera.fullname" $ }}-client: "true"}
        {{- with .clientsFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    - ports: [{port: 9121}]
      {{- with .metricsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
