{{- $name := include "tessera.fullname" . }}
{{- $port := int .Values.service.port }}
apiVersion: v1
kind: Pod
metadata:
  {{- include "tessera.metadata" (list . "-test" (merge (dict "app.kubernetes.io/component" "test") (.Values.jobLabels | default dict))) | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    {{- with .Values.jobAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "tessera.podBasics" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      {{- include "tessera.containerBasics" . | nindent 6 }}
      command:
        - bash
        - -ec
        - |
          # Clients use the password without the line break that its Secret may have.
          [ ! -v REDISCLI_AUTH ] || REDISCLI_AUTH=$(printf %s "$REDISCLI_AUTH" | sed 's/\r$//')
          call() { timeout 20 redis-cli{{ include "tessera.tlsArguments" . }} "$@"; }
          # After a restart, DNS may return a pod's old address for another 30 seconds. A new password takes up to two minutes.
          expect() { # NAME PATTERN COMMAND...
            until reply=$("${@:3}" 2>&1); [[ $reply == $2 ]]; do
              ((SECONDS < 150)) || { echo "$1: expected $2, got $reply"; exit 1; }
              sleep 2
            done
            echo "$1: ok"
          }
          client() { call -c -h {{ $name }} -p {{ $port }} "$@"; }
          key=helm-test:$RANDOM$RANDOM
          expect write OK client set "$key" value ex 120
          expect read value client get "$key"
          expect delete 1 client del "$key"
          {{- if eq .Values.architecture "cluster" }}
          expect cluster '*cluster_state:ok*' client cluster info
          {{- end }}
          {{- if eq .Values.architecture "replication" }}
          expect replicas 'slave*' call -h {{ $name }}-replicas -p {{ $port }} role
          {{- end }}
          {{- if include "tessera.hasSentinel" . }}
          {{- if not .Values.auth.sentinel }}
          unset REDISCLI_AUTH
          {{- end }}
          expect sentinel '{{ $name }}-*6379' call -h {{ $name }}-sentinel -p 26379 sentinel get-master-addr-by-name {{ .Values.sentinel.masterSet }}
          {{- end }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 32Mi}
      {{- with include "tessera.passwordVariable" . }}
      env: {{- nindent 8 . }}
      {{- end }}
      {{- if .Values.tls.enabled }}
      volumeMounts: {{- include "tessera.certificateMount" . | nindent 8 }}
  volumes: {{- include "tessera.certificateVolume" . | nindent 4 }}
      {{- end }}
