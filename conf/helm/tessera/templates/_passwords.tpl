{{- define "tessera.passwordSecret" -}}
{{- .Values.auth.existingSecret | default (include "tessera.fullname" .) -}}
{{- end -}}

{{- define "tessera.passwordKey" -}}
{{- empty .Values.auth.existingSecret | ternary "password" .Values.auth.existingSecretPasswordKey -}}
{{- end -}}

{{- define "tessera.nodesSecret" -}}
{{- .Values.auth.nodesExistingSecret | default (printf "%s-nodes" (include "tessera.fullname" .)) -}}
{{- end -}}

{{/* The present value of a key of a Secret, or nothing. Takes (list $ SECRET KEY). */}}
{{- define "tessera.stored" -}}
{{- lookup "v1" "Secret" (first .).Release.Namespace (index . 1) | dig "data" (last .) "" | b64dec -}}
{{- end -}}

{{/* The password in one of the chart's Secrets, or a new one that is the same in all templates. Takes (list $ SECRET). */}}
{{- define "tessera.generated" -}}
{{- $cache := (first .).Release -}}
{{- $key := printf "tessera/%s" (last .) -}}
{{- if not (hasKey $cache $key) -}}
{{- $_ := set $cache $key (include "tessera.stored" (append . "password") | default (randAlphaNum 32)) -}}
{{- end -}}
{{- get $cache $key -}}
{{- end -}}

{{- define "tessera.nodesPassword" -}}
{{- with .Values.auth.nodesExistingSecret -}}
{{- include "tessera.stored" (list $ . "password") -}}
{{- else -}}
{{- include "tessera.generated" (list . (include "tessera.nodesSecret" .)) -}}
{{- end -}}
{{- end -}}

{{/* The contents of the chart's Secret for clients, as YAML. */}}
{{- define "tessera.ownPasswords" -}}
{{- $auth := .Values.auth -}}
{{- $data := dict -}}
{{- if and $auth.enabled (not $auth.existingSecret) -}}
{{- $_ := set $data "password" ($auth.password | default (include "tessera.generated" (list . (include "tessera.fullname" .))) | b64enc) -}}
{{- with $auth.previousPassword }}{{ $_ := set $data "previous-password" (b64enc .) }}{{ end -}}
{{- end -}}
{{- range $name, $user := $auth.aclUsers -}}
{{- with $user.password }}{{ $_ := set $data (printf "user-%s" $name) (b64enc .) }}{{ end -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* The sources of each directory in /etc/tessera-secrets. Those for users have no list of keys, so a new user restarts no pod. */}}
{{- define "tessera.passwordVolumes" -}}
chart:
  - secret: {name: {{ include "tessera.fullname" . | quote }}, optional: true}
{{- if .Values.auth.enabled }}
{{- $secret := include "tessera.passwordSecret" . | quote }}
default:
  - secret: {name: {{ $secret }}, items: [{key: {{ include "tessera.passwordKey" . | quote }}, path: password}]}
  - secret: {name: {{ $secret }}, items: [{key: previous-password, path: previous-password}], optional: true}
{{- end }}
{{- with .Values.auth.usersExistingSecret }}
users:
  - secret: {name: {{ quote . }}, optional: true}
{{- end }}
{{- end -}}

{{/* For a checksum. The nodes' password is part of it to keep the others from being guessed. */}}
{{- define "tessera.allPasswords" -}}
{{- $auth := .Values.auth -}}
{{- $all := list (include "tessera.ownPasswords" .) (include "tessera.nodesPassword" .) -}}
{{- if and $auth.enabled $auth.existingSecret -}}
{{- range list $auth.existingSecretPasswordKey "previous-password" -}}
{{- $all = include "tessera.stored" (list $ $auth.existingSecret .) | append $all -}}
{{- end -}}
{{- end -}}
{{- range $name, $user := $auth.aclUsers -}}
{{- if not $user.password -}}
{{- $all = include "tessera.stored" (list $ $auth.usersExistingSecret ($user.passwordKey | default $name)) | append $all -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{- define "tessera.passwordVariable" -}}
{{- if .Values.auth.enabled -}}
- name: REDISCLI_AUTH
  valueFrom:
    secretKeyRef: {name: {{ include "tessera.passwordSecret" . | quote }}, key: {{ include "tessera.passwordKey" . | quote }}}
{{- end }}
{{- end -}}
