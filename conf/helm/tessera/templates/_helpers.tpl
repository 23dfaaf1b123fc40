{{- define "tessera.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* Short enough for every suffix that the chart and Kubernetes add. A hash keeps shortened names apart. */}}
{{- define "tessera.fullname" -}}
{{- $name := include "tessera.name" . -}}
{{- $default := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- $full := .Values.fullnameOverride | default $default -}}
{{- le (len $full) 44 | ternary $full (printf "%s-%s" (trunc 37 $full) (sha256sum $full | trunc 6)) -}}
{{- end -}}

{{- define "tessera.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "tessera.releaseLabels" -}}
app.kubernetes.io/name: {{ include "tessera.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "tessera.serverLabels" -}}
{{ include "tessera.releaseLabels" . }}
app.kubernetes.io/component: server
{{- end -}}

{{/* The name, namespace and labels of an object. Takes (list $ SUFFIX) or (list $ SUFFIX MORE-LABELS). */}}
{{- define "tessera.metadata" -}}
{{- $root := first . -}}
{{- $labels := include "tessera.releaseLabels" $root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
name: {{ include "tessera.fullname" $root }}{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- merge $labels (eq (len .) 3 | ternary (last .) dict) $root.Values.commonLabels | toYaml | nindent 2 }}
{{- end -}}

{{- define "tessera.shards" -}}
{{- eq .Values.architecture "cluster" | ternary .Values.cluster.shards 1 | int -}}
{{- end -}}

{{/* The number of pods that hold each key. */}}
{{- define "tessera.copies" -}}
{{- get (dict "standalone" 1 "replication" .Values.replicaCount "cluster" (add1 .Values.cluster.replicasPerShard)) .Values.architecture | int -}}
{{- end -}}

{{- define "tessera.pods" -}}
{{- mul (include "tessera.shards" .) (include "tessera.copies" .) -}}
{{- end -}}

{{- define "tessera.shape" -}}
{{ include "tessera.shards" . }}x{{ include "tessera.copies" . }}
{{- end -}}

{{- define "tessera.hasSentinel" -}}
{{- if and (eq .Values.architecture "replication") .Values.sentinel.enabled }}yes{{ end -}}
{{- end -}}

{{/* Takes (list $ CONTEXT). OpenShift refuses the default IDs. Others were chosen by the user, and stay. */}}
{{- define "tessera.securityContext" -}}
{{- $mode := (first .).Values.adaptToOpenShift | default "auto" -}}
{{- $context := last . | default dict | deepCopy -}}
{{- if or (eq $mode "always") (and (eq $mode "auto") ((first .).Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if eq (get $context . | toString) "999" }}{{ $_ := unset $context . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* What the pods of the servers, the backups and the test have in common. */}}
{{- define "tessera.podBasics" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- include "tessera.securityContext" (list . .Values.podSecurityContext) | nindent 2 }}
{{- range $name := list "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $name }}
{{ $name }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "tessera.containerBasics" -}}
{{- $image := .Values.image -}}
{{- $path := list (.Values.global.imageRegistry | default $image.registry) $image.repository | compact | join "/" -}}
{{- $version := empty $image.digest | ternary (printf ":%s" ($image.tag | default .Chart.AppVersion)) (printf "@%s" $image.digest) -}}
image: {{ print $path $version | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext: {{- include "tessera.securityContext" (list . .Values.containerSecurityContext) | nindent 2 }}
{{- end -}}

{{- define "tessera.certificateVolume" -}}
{{- with .Values.tls }}
{{- if .enabled -}}
- name: certificates
  secret:
    secretName: {{ .existingSecret | quote }}
    items:
      - {key: {{ .certFilename | quote }}, path: tls.crt}
      - {key: {{ .certKeyFilename | quote }}, path: tls.key}
      - {key: {{ .certCAFilename | quote }}, path: ca.crt}
{{- end }}
{{- end }}
{{- end -}}

{{- define "tessera.certificateMount" -}}
{{- if .Values.tls.enabled -}}
- {name: certificates, mountPath: /certificates, readOnly: true}
{{- end }}
{{- end -}}

{{/* For redis-cli and tessera-cluster, in a pod that has the certificates. */}}
{{- define "tessera.tlsArguments" -}}
{{- if .Values.tls.enabled }} --tls --cacert /certificates/ca.crt --cert /certificates/tls.crt --key /certificates/tls.key{{ end -}}
{{- end -}}

{{/* How `backup` and `restore` reach the release. */}}
{{- define "tessera.backupConnection" -}}
--address {{ include "tessera.fullname" . }}.{{ include "tessera.domain" . }}:{{ int .Values.service.port }} --user tessera-node{{ include "tessera.tlsArguments" . }}
{{- end -}}
