#!/bin/bash
# The preStop hook. A pod that restarts waits briefly until the others can do without it. A pod that leaves for good waits until
# it is drained. The server gets SIGTERM when this script ends, and a primary then hands over to a replica.
#
# The kubelet does not update the files of a terminating pod, so the wanted shape comes from DNS; see templates/shape.yaml.
# shellcheck disable=SC2154 # common.sh sets these variables
set -u
. /etc/tessera/common.sh
exec >/proc/1/fd/1 2>&1  # the container's log

resolves() { getent hosts "$1." >/dev/null; }
field() { sed -n "s/^$1://p" <<<"$info"; }

# The functions up to the loop print why they fail.

leave_cluster() {
  send_shape "$shape"
  local reply
  reply=$(call 127.0.0.1 cluster drain)
  [ "$reply" = DRAINED ] || { echo "${reply:-the server does not respond}"; return 1; }
}

leave_group() {
  local host info
  send_shape "$shape"
  info=$(call 127.0.0.1 info cluster)
  if [ "$(field failover_group_role)" = primary ]; then
    for host in $(hosts_in "$shape"); do [ "$(call 127.0.0.1 failover to "$host" 6379)" != OK ] || break; done
    echo "a remaining pod must take over as the primary"
    return 1
  fi
  for host in $(hosts_in "$shape"); do
    info=$(call "$host" info server cluster)
    [ -n "$(field failover_group_voters)" ] || { echo "$host does not respond"; return 1; }
    [ -z "$(field not_ready_because)" ] || { echo "$host is not ready: $(field not_ready_because)"; return 1; }
    [ "$(field failover_group_voters)" = "$(pods_in "$shape")" ] || { echo "the voters have not changed yet"; return 1; }
  done
}

# A rollout does not heed the disruption budget, so another pod may be unavailable at the same time.
may_restart() {
  if [ "$ARCHITECTURE" = cluster ]; then
    TESSERA_USER=$node_user TESSERA_PASSWORD=$NODE_SECRET tessera-health spare
  else
    local info
    info=$(call 127.0.0.1 info cluster)
    # If this pod has no majority, its leaving changes nothing.
    local voters reachable
    voters=$(field failover_group_voters) reachable=$(field failover_group_reachable_voters)
    ((${reachable:-0} != ${voters:-0} / 2 + 1)) || { echo "the others would have no majority"; return 1; }
  fi
}

# The Services stop sending clients a little after the pod has begun to stop, and Helm needs a moment to update DNS.
sleep 5
# DNS may cache for 30 seconds what this pod's predecessor has looked up. The first three pods never leave.
age=$((EPOCHSECONDS - $(stat -c %Y /run/tessera/tessera.conf)))
((ordinal < 3 || age >= 35)) || sleep $((35 - age))

shape='' leaving='' logged='' misses=0 deadline=$((SECONDS + 60))
while true; do
  shape=$(getent hosts "$RELEASE-pod-0.$DOMAIN." | grep -m 1 -oP -- '-shape-\K\d+x\d+(?=\.)' || echo "$shape")
  # The release's name is gone although DNS works. One lost packet must not look like that.
  if ! resolves "$RELEASE-nodes.$DOMAIN" && resolves "kubernetes.default.${DOMAIN#*.}"; then ((misses += 1)); else misses=0; fi
  if ((misses == 3)); then
    log "the release is being uninstalled"
    exit
  elif [ -n "$shape" ] && ((ordinal >= $(pods_in "$shape"))); then
    leaving=yes
    if [ "$ARCHITECTURE" = cluster ]; then reason=$(leave_cluster); else reason=$(leave_group); fi && break
  elif [ -n "$leaving" ]; then
    log "this pod is wanted again, so it only restarts"
    leaving='' deadline=$((SECONDS + 60))
    [ "$ARCHITECTURE" != cluster ] || call 127.0.0.1 cluster drain cancel >/dev/null
    send_shape "$shape"
  elif resolves "$RELEASE-pod-$ordinal.$DOMAIN"; then
    reason=$(may_restart) && exit
  else
    reason="cannot read the wanted shape from DNS"
    # This pod may be leaving, and its keys must not leave with it.
    [[ $(call 127.0.0.1 info keyspace) != *keys=* ]] || deadline=$((SECONDS + 60))
  fi
  [ "$reason" = "$logged" ] || log "waiting before this pod stops: $reason"
  logged=$reason
  [ -n "$leaving" ] || ((SECONDS < deadline)) || { log "stopping anyway"; exit 0; }
  sleep 1
done
touch $drained
log "this pod is drained"
