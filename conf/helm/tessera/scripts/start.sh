#!/bin/bash
# The container's command. Completes the configuration with the passwords and this pod's names, and runs the server.
# shellcheck disable=SC2154 # common.sh sets these variables
set -eu
umask 0077
. /etc/tessera/common.sh

# A password may contain any character.
quoted() { printf '"%s"' "$(printf %s "$1" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')"; }
hashed() { printf '#%s' "$(printf %s "$1" | sha256sum | cut -d ' ' -f 1)"; }
# A Secret that was made from a file may end with a line break. Clients may send the password with or without it.
hashes() {
  local typed=${1#$'\xef\xbb\xbf'}
  while [[ $typed == *[$'\r\n'] ]]; do typed=${typed%?}; done
  hashed "$1"
  [ "$typed" = "$1" ] || [ -z "$typed" ] || printf ' %s' "$(hashed "$typed")"
}
require() { [ -n "$1" ] || { log "the password of $2 is empty in its Secret" >&2; exit 1; }; }

print_users() {
  # The nodes have their own password, so that old and new pods accept each other while the clients' password changes.
  require "$NODE_SECRET" "the nodes"
  echo "user $node_user on $(hashes "$NODE_SECRET") ~* &* +@all"
  echo "masteruser $node_user"
  echo "masterauth $(quoted "$NODE_SECRET")"
  if [ -v REDISCLI_AUTH ]; then
    require "$REDISCLI_AUTH" "the default user"
    echo "requirepass $(quoted "$REDISCLI_AUTH")"
    echo "user default on $(hashes "$REDISCLI_AUTH") ${PREVIOUS_SECRET:+$(hashes "$PREVIOUS_SECRET")} $DEFAULT_PERMISSIONS"
    [ -z "${SENTINEL_NEEDS_AUTH:-}" ] || echo "sentinel-password $(quoted "$REDISCLI_AUTH")"
  else
    echo "user default on nopass $DEFAULT_PERMISSIONS"
  fi
  local n user secret permissions
  for ((n = 0; ; n++)); do
    user=ACL_USER_$n secret=ACL_SECRET_$n
    [ -v $user ] || break
    read -r user permissions <<<"${!user}"
    require "${!secret}" "the user $user"
    echo "user $user on $(hashes "${!secret}") $permissions"
  done
}

print_cluster_options() {
  echo "cluster-shards ${shape%x*}"
  echo "cluster-replicas-per-shard $((${shape#*x} - 1))"
  echo "cluster-join-secret $(quoted "$NODE_SECRET")"
  echo "availability-host $MACHINE"
  [ -v EXTERNAL_ADDRESSES ] || return 0
  local addresses address family=ipv4 port=6379
  read -r -a addresses <<<"$EXTERNAL_ADDRESSES"
  address=${addresses[ordinal]:-$MACHINE_ADDRESS}
  [[ $address != *:* ]] || family=ipv6
  [ ! -v FIRST_NODE_PORT ] || port=$((FIRST_NODE_PORT + ordinal))
  echo "cluster-announce-client-$family $address"
  echo "cluster-announce-client-${TESSERA_CERTIFICATES:+tls-}port $port"
}

# Scaling restarts no pod. The kubelet updates the file, and this passes the change on.
follow_shape() {
  local sent='' logged='' refusal
  while sleep 2; do
    read -r shape </etc/tessera/shape || continue
    [ "$shape" != "$sent" ] || continue
    if refusal=$(send_shape "$shape"); then sent=$shape; fi
    [ -z "$refusal" ] || [ "$refusal" = "$logged" ] || log "$refusal"
    logged=$refusal
  done
}

if [ -e $drained ]; then
  log "this pod was drained when it last stopped, so it deletes its old files and joins as a new node"
  rm -rf /data/nodes.conf* /data/appendonlydir /data/dump.rdb
  sync -f /data
  rm $drained
fi

read -r shape </etc/tessera/shape
{
  [ -z "$ZONE" ] || echo "availability-zone $ZONE"
  # Behind the proxy of a service mesh, the other nodes cannot see where a connection comes from.
  [ "$ARCHITECTURE" = standalone ] || [ -z "${POD_IP:-}" ] || printf '%s-announce-ip %s\n' cluster "$POD_IP" replica "$POD_IP"
  echo "include /etc/tessera/tessera.conf"
  print_users
  [ "$ARCHITECTURE" = standalone ] || echo "cluster-announce-hostname $(host_of "$ordinal")"
  [ "$ARCHITECTURE" != replication ] || echo "failover-group-members $(members_in "$shape")"
  [ "$ARCHITECTURE" != cluster ] || print_cluster_options
} >/run/tessera/tessera.conf

[ "$ARCHITECTURE" = standalone ] || follow_shape &
(exec tessera-server /run/tessera/tessera.conf) &
server=$!

# The pod's grace period is long enough for a drain. A server that hangs or refuses to stop must not use it up.
stop_server() {
  kill -TERM $server || return 0
  { sleep "${STOP_TIMEOUT:-120}"; log "the server has not stopped in time, so it is killed"; kill -KILL $server; } &
}
trap stop_server TERM INT
# A signal interrupts the wait.
while true; do
  status=0
  wait $server || status=$?
  kill -0 $server 2>/dev/null || exit $status
done
