# shellcheck shell=bash disable=SC2034
# Shared by the other scripts. A shape is written SHARDSxCOPIES: 3x2 is three primaries with one replica each, and 1x3 is
# a failover group of three.

ordinal=${POD_NAME##*-}
node_user=tessera-node
# Marks a volume whose pod has left. Its contents are outdated.
drained=/data/drained

log() { echo "chart: $*"; }
pods_in() { echo $((${1%x*} * ${1#*x})); }
host_of() { echo "$RELEASE-$1.$RELEASE-nodes.$DOMAIN"; }
hosts_in() { for ((n = 0; n < $(pods_in "$1"); n++)); do host_of $n; done; }
members_in() { hosts_in "$1" | sed 's/$/:6379/' | paste -sd ' '; }

call() { # HOST COMMAND...
  local tls=() files=${TESSERA_CERTIFICATES:-}
  [ -z "$files" ] || tls=(--tls --cacert "$files/ca.crt" --cert "$files/tls.crt" --key "$files/tls.key")
  REDISCLI_AUTH=$NODE_SECRET timeout 3 redis-cli --user $node_user "${tls[@]}" -h "$@" 2>&1 | tr -d '\r'
}

set_options() {
  local reply
  reply=$(call 127.0.0.1 config set "$@")
  [[ $reply != ERR* ]] || echo "the server refuses the new shape: $reply"
  [ "$reply" = OK ]
}

# Succeeds if this pod's server has accepted the shape. Prints a refusal.
send_shape() {
  if [ "$ARCHITECTURE" = cluster ]; then
    # The shape spreads by itself, but only from a node that has joined.
    call 127.0.0.1 cluster info | grep -qE '^cluster_known_nodes:([2-9]|[0-9]{2,})$' &&
      set_options cluster-shards "${1%x*}" cluster-replicas-per-shard $((${1#*x} - 1))
  else
    local members host
    members=$(members_in "$1")
    set_options failover-group-members "$members" || return 1
    # The others would read it from their own files, but up to a minute or two later.
    for host in $(hosts_in "$1"); do call "$host" config set failover-group-members "$members" >/dev/null; done
  fi
}
