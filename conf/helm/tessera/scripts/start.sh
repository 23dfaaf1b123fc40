#!/bin/bash
# The container's command. Completes the configuration with the passwords and this pod's names, and becomes the server.
# shellcheck disable=SC2154 # common.sh sets these variables
set -eu
umask 0077
. /etc/tessera/common.sh

# A password may contain any character.
quoted() { printf '"%s"' "$(printf %s "$1" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')"; }
hashed() { printf '#%s' "$(printf %s "$1" | sha256sum | cut -d ' ' -f 1)"; }
require() { [ -n "$1" ] || { log "the password of $2 is empty in its Secret" >&2; exit 1; }; }

print_users() {
  # The nodes have their own password, so that old and new pods accept each other while the clients' password changes.
  require "$NODE_SECRET" "the nodes"
  echo "user $node_user on $(hashed "$NODE_SECRET") ~* &* +@all"
  echo "masteruser $node_user"
  echo "masterauth $(quoted "$NODE_SECRET")"
  if [ -v REDISCLI_AUTH ]; then
    require "$REDISCLI_AUTH" "the default user"
    echo "requirepass $(quoted "$REDISCLI_AUTH")"
    echo "user default on $(hashed "$REDISCLI_AUTH") ${PREVIOUS_SECRET:+$(hashed "$PREVIOUS_SECRET")} $DEFAULT_PERMISSIONS"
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
    echo "user $user on $(hashed "${!secret}") $permissions"
  done
}

print_cluster_options() {
  echo "cluster-shards ${shape%x*}"
  echo "cluster-replicas-per-shard $((${shape#*x} - 1))"
  echo "cluster-join-secret $(quoted "$NODE_SECRET")"
  echo "availability-host $MACHINE"
  [ -v EXTERNAL_ADDRESSES ] || return 0
  local addresses port=6379
  read -r -a addresses <<<"$EXTERNAL_ADDRESSES"
  [ ! -v FIRST_NODE_PORT ] || port=$((FIRST_NODE_PORT + ordinal))
  echo "cluster-announce-client-ipv4 ${addresses[ordinal]:-$MACHINE_ADDRESS}"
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
  echo "include /etc/tessera/tessera.conf"
  print_users
  [ "$ARCHITECTURE" = standalone ] || echo "cluster-announce-hostname $(host_of "$ordinal")"
  [ "$ARCHITECTURE" != replication ] || echo "failover-group-members $(members_in "$shape")"
  [ "$ARCHITECTURE" != cluster ] || print_cluster_options
} >/run/tessera/tessera.conf

[ "$ARCHITECTURE" = standalone ] || follow_shape &
exec tessera-server /run/tessera/tessera.conf
