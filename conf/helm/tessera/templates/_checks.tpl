{{/* The rules that involve several values. values.schema.json has those for single ones. */}}
{{- define "tessera.checkValues" -}}
{{- $v := .Values -}}
{{- $pods := include "tessera.pods" . | int -}}
{{- $replicas := sub (include "tessera.copies" .) 1 -}}
{{- $cluster := eq $v.architecture "cluster" -}}
{{- if and $cluster (lt $pods 3) -}}
{{- fail "A cluster needs at least 3 pods to elect primaries. Raise cluster.shards or cluster.replicasPerShard." -}}
{{- end -}}
{{- if and $v.synchronousReplication.enabled (lt $replicas (max 1 $v.synchronousReplication.minReplicas)) -}}
{{- fail (printf "synchronousReplication needs a replica, and at least minReplicas. Each primary would have %d." $replicas) -}}
{{- end -}}
{{- if and $v.tls.enabled (not $v.tls.existingSecret) -}}
{{- fail "tls.enabled needs tls.existingSecret." -}}
{{- end -}}
{{- if and $v.backup.enabled (not $v.backup.existingClaim) (not $v.backup.objectStore) -}}
{{- fail "backup.enabled needs backup.existingClaim, a PersistentVolumeClaim for the backups, or backup.objectStore." -}}
{{- end -}}
{{- if and $v.persistence.existingClaim (ne $v.architecture "standalone") -}}
{{- fail "persistence.existingClaim is only for architecture standalone, because each pod needs its own volume." -}}
{{- end -}}
{{- if ($v.tiering).enabled -}}
{{- if and $v.tiering.storageClass (ne $v.tiering.volume "ephemeral") -}}
{{- fail "tiering.storageClass needs tiering.volume=ephemeral." -}}
{{- end -}}
{{- if regexMatch `(?im)^\s*tiering-dir\s` $v.extraConfig -}}
{{- fail "extraConfig cannot set tiering-dir, because tiering.enabled does." -}}
{{- end -}}
{{- end -}}
{{- if and $v.auth.existingSecret (or $v.auth.password $v.auth.previousPassword) -}}
{{- fail "auth.password and auth.previousPassword cannot be combined with auth.existingSecret. Put them into that Secret." -}}
{{- end -}}
{{- range $name, $user := $v.auth.aclUsers -}}
{{- if has $name (list "default" "tessera-node") -}}
{{- fail (printf "auth.aclUsers cannot define %s, because the chart does." $name) -}}
{{- end -}}
{{- if not (or $user.password $v.auth.usersExistingSecret) -}}
{{- fail (printf "The user %s needs a password, or a key in auth.usersExistingSecret." $name) -}}
{{- end -}}
{{- end -}}
{{- with $v.externalAccess -}}
{{- if and .enabled (not $cluster) -}}
{{- fail "externalAccess is only for architecture cluster. Set service.type to NodePort or LoadBalancer instead." -}}
{{- end -}}
{{- if and .enabled (or .addresses (eq .type "LoadBalancer")) (lt (len .addresses) $pods) -}}
{{- fail (printf "externalAccess.addresses needs an address for each of the %d pods." $pods) -}}
{{- end -}}
{{- $policy := $v.networkPolicy -}}
{{- if and .enabled $policy.enabled (not $policy.allowExternal) (not (contains `"ipBlock"` (toJson $policy.clientsFrom))) -}}
{{- fail "With externalAccess, clients and backups may arrive from the machines' addresses. Add those as an ipBlock to networkPolicy.clientsFrom." -}}
{{- end -}}
{{- end -}}
{{- $owned := "port|tls-port|(metrics|sentinel|primary|replica|cluster)-port|dir|dbfilename|append(file|dir)name|aclfile|requirepass|master(auth|user)|replicaof|slaveof|failover-group(-members)?|cluster-(enabled|shards|replicas-per-shard|seeds|hash-prefixes|config-file|join-secret)|daemonize" -}}
{{- with regexFind (printf `(?im)^\s*(%s)\s` $owned) $v.extraConfig -}}
{{- fail (printf "extraConfig cannot set %s, because the chart does." (trim .)) -}}
{{- end -}}
{{- range regexFindAll `(?im)^\s*(metrics-)?bind\s.*$` $v.extraConfig -1 -}}
{{- if not (regexMatch `[\s"']-?(\*|0\.0\.0\.0|::\*?)([\s"']|$)|(?i:metrics-bind)\s+""` .) -}}
{{- fail (printf "extraConfig cannot have %q, because probes, Services and other pods connect to each pod's own address. Use networkPolicy to restrict clients." (trim .)) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch `(?im)^\s*metrics-tls\s+["']?yes` $v.extraConfig -}}
{{- fail "extraConfig cannot have metrics-tls, because the probes use plain HTTP." -}}
{{- end -}}
{{- if regexMatch `(?im)^\s*failover-witness\s+["']?yes` $v.extraConfig -}}
{{- fail "extraConfig cannot set failover-witness, because no pod would hold data." -}}
{{- end -}}
{{- if regexMatch `(?im)^\s*user\s+["']?(default|tessera-node)["']?(\s|$)` $v.extraConfig -}}
{{- fail "extraConfig cannot define the users default and tessera-node, because the chart does. Use auth.permissions to restrict default." -}}
{{- end -}}
{{- if regexMatch `(?im)^\s*rename-command\s+["']?(config|cluster|info|failover)["']?\s` $v.extraConfig -}}
{{- fail "extraConfig cannot rename CONFIG, CLUSTER, INFO or FAILOVER, because the chart uses them. Use auth.permissions to deny them to clients." -}}
{{- end -}}
{{- if and $v.persistence.enabled (regexMatch `(?im)^\s*appendonly\s+["']?no` $v.extraConfig) -}}
{{- fail "extraConfig cannot switch appendonly off: the next start would not load the data. For a cache, install with persistence.enabled=false." -}}
{{- end -}}
{{- end -}}

{{/* The StatefulSet's annotations, from which the next upgrade learns what is installed. */}}
{{- define "tessera.installed" -}}
{{- $p := .Values.persistence -}}
tessera/chart: {{ quote .Chart.Name }}
tessera/architecture: {{ .Values.architecture }}
tessera/copies: {{ include "tessera.copies" . | quote }}
tessera/persistence: {{ $p.enabled | ternary ($p.existingClaim | default (list $p.size $p.storageClass (join "," $p.accessModes) | compact | join " ")) "none" | quote }}
tessera/group: {{ eq .Values.architecture "replication" | ternary .Values.sentinel.masterSet "" | quote }}
tessera/hash-prefixes: {{ include "tessera.hashPrefixes" . | quote }}
tessera/tls: {{ quote .Values.tls.enabled }}
tessera/nodes: "{{ with include "tessera.nodesPassword" . }}{{ sha256sum . }}{{ end }}"
tessera/pod: {{ include "tessera.pod" . | fromYaml | toJson | sha256sum }}
{{- end -}}

{{/* Refuses to install fewer pods than the kept claims have data for. See volume-record.yaml. */}}
{{- define "tessera.checkInstall" -}}
{{- $name := include "tessera.fullname" . -}}
{{- $v := .Values -}}
{{- if and .Release.IsInstall $v.persistence.enabled (not $v.persistence.existingClaim) (not $v.skipUpgradeChecks) -}}
{{- $recorded := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-volumes") | dig "data" "pods" "" -}}
{{- $needed := 0 -}}
{{- range lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" | dig "items" list -}}
{{- if and (regexMatch (printf `^data-%s-\d+$` $name) .metadata.name) (not .metadata.deletionTimestamp) -}}
{{- $count := regexFind `\d+$` .metadata.name | atoi | add1 -}}
{{- if or (not $recorded) (le $count (atoi $recorded)) }}{{ $needed = max $needed $count }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if gt (int $needed) (include "tessera.pods" . | int) -}}
{{- fail (printf "The claims of an earlier release have data for %d pods, but this one would have %s. Install with the old architecture and size, and then scale in. To start empty, delete the claims data-%s-N. To go ahead anyway, add --set skipUpgradeChecks=true." $needed (include "tessera.pods" .) $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Refuses an upgrade that would lose data or get stuck. lookup finds nothing under `helm template`. */}}
{{- define "tessera.checkUpgrade" -}}
{{- $name := include "tessera.fullname" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $old := dig "metadata" "annotations" dict $live -}}
{{- $new := include "tessera.installed" . | fromYaml -}}
{{- $changed := dict -}}
{{- range $key, $value := $new }}{{ $_ := set $changed (base $key) (and (hasKey $old $key) (ne $value (get $old $key))) }}{{ end -}}
{{- $anyway := "To go ahead anyway, add --set skipUpgradeChecks=true." -}}

{{- if and .Release.IsUpgrade (not $live) -}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace "" | dig "items" list -}}
{{- /* A parent chart may use this chart twice. Each use then has its own alias in .Chart.Name. */ -}}
{{- $same := eq (dig "metadata" "annotations" "tessera/chart" "" .) $.Chart.Name -}}
{{- if and $same (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) -}}
{{- fail (printf "The name cannot change from %s to %s, because the new pods would be empty. Install a second release, and restore a backup into it." .metadata.name $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range list .Values.auth.existingSecret .Values.auth.usersExistingSecret .Values.auth.nodesExistingSecret | compact -}}
{{- $labels := lookup "v1" "Secret" $.Release.Namespace . | dig "metadata" "labels" dict -}}
{{- if and (has . (list $name (print $name "-nodes"))) (hasPrefix (print $.Chart.Name "-") (get $labels "helm.sh/chart")) -}}
{{- fail (printf "The chart has created the Secret %s, and Helm would delete it. Copy it to another name, and use that." .) -}}
{{- end -}}
{{- end -}}

{{- if hasKey $old "tessera/architecture" -}}

{{- if $changed.architecture -}}
{{- fail (printf "The architecture cannot change from %s to %s, because the pods could not use their data. Install a second release, and restore a backup into it." (get $old "tessera/architecture") .Values.architecture) -}}
{{- end -}}
{{- /* A release without the annotation has no prefixes. */ -}}
{{- if ne (get $old "tessera/hash-prefixes") (get $new "tessera/hash-prefixes") -}}
{{- fail (printf "cluster.hashPrefixes cannot change from %q to %q, because keys would change their slots. Install a second release, and copy the data into it." (get $old "tessera/hash-prefixes") (get $new "tessera/hash-prefixes")) -}}
{{- end -}}
{{- if $changed.group -}}
{{- fail (printf "sentinel.masterSet cannot change from %s to %s, because the pods' files belong to that group. Install a second release, and restore a backup into it." (get $old "tessera/group") .Values.sentinel.masterSet) -}}
{{- end -}}
{{- if $changed.persistence -}}
{{- fail (printf "persistence cannot change from %q to %q, because the pods would not keep their volumes. To enlarge the volumes, edit the claims, run `kubectl delete statefulset %s --cascade=orphan`, and upgrade again." (get $old "tessera/persistence") (get $new "tessera/persistence") $name) -}}
{{- end -}}

{{- if not .Values.skipUpgradeChecks -}}
{{- if and $changed.pod (not .Values.persistence.enabled) (has "1" (list (get $old "tessera/copies") (get $new "tessera/copies"))) -}}
{{- fail (printf "This upgrade restarts pods that have neither a volume nor a replica, so their data would be lost. %s" $anyway) -}}
{{- end -}}
{{- range $user, $entry := .Values.auth.aclUsers -}}
{{- $key := $entry.passwordKey | default $user -}}
{{- $secret := $.Values.auth.usersExistingSecret -}}
{{- if not $entry.password -}}
{{- if not (include "tessera.stored" (list $ $secret $key)) -}}
{{- fail (printf "The user %s would be disabled, because the Secret %s has no password under the key %s. %s" $user $secret $key $anyway) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* The nodes' password is unknown while its Secret does not exist. */ -}}
{{- $password := and $changed.nodes (get $old "tessera/nodes") (get $new "tessera/nodes") -}}
{{- if and (or $changed.tls $password) (ne .Values.architecture "standalone") -}}
{{- $loss := .Values.persistence.enabled | ternary "" " They have no volumes, so that loses all data. Take a backup first." -}}
{{- fail (printf "With another %s, new pods cannot connect to old ones, and the rollout would get stuck. %s Then delete all pods at once.%s" (ternary "tls.enabled" "password for the nodes" $changed.tls) $anyway $loss) -}}
{{- end -}}
{{- if eq .Values.architecture "cluster" -}}
{{- range untilStep (include "tessera.pods" . | int) (int $live.spec.replicas) 1 -}}
{{- $pod := printf "%s-%d" $name . -}}
{{- $found := lookup "v1" "Pod" $.Release.Namespace $pod -}}
{{- $state := dig "status" "containerStatuses" list $found | first | default dict | dig "state" dict -}}
{{- if or (not (hasKey $state "running")) (dig "metadata" "deletionTimestamp" "" $found) -}}
{{- fail (printf "The pod %s would be removed, but it is not running, so its data cannot be moved to the others. Wait until it runs. If it has never run, nothing is lost. %s" $pod $anyway) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- end -}}
{{- end -}}
