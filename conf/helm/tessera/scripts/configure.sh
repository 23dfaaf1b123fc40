# shellcheck shell=bash disable=SC2154
# Shared by start.sh and check.sh. Builds the server's configuration from the mounted files, and applies it to a running server.
# The callers test these functions' results, so `set -e` has no effect in them.

secrets=/etc/tessera-secrets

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

# Sets `password`. Fails if the file is missing or empty.
read_password() {
  password=''
  IFS= read -r -d '' password 2>/dev/null <"$secrets/$1" || [ -n "$password" ]
}

print_users() {
  # The nodes have their own password, so that they accept each other while the clients' password changes.
  [ -n "$NODE_SECRET" ] || { log "the password of the nodes is empty in its Secret" >&2; return 1; }
  echo "user $node_user on $(hashes "$NODE_SECRET") ~* &* +@all"
  echo "masteruser $node_user"
  echo "masterauth $(quoted "$NODE_SECRET")"
  local user file permissions password accepted
  while read -r user file permissions; do
    if [ "$file" = nopass ]; then
      echo "user $user on nopass $permissions"
    elif read_password "$file"; then
      accepted=$(hashes "$password")
      if [ "$user" = default ]; then
        echo "requirepass $(quoted "$password")"
        [ -z "${SENTINEL_NEEDS_AUTH:-}" ] || echo "sentinel-password $(quoted "$password")"
        if read_password default/previous-password; then accepted+=" $(hashes "$password")"; fi
      fi
      echo "user $user on $accepted $permissions"
    elif [ "$user" = default ]; then
      log "the password of the default user is empty or missing in its Secret" >&2
      return 1
    else
      # Failing would keep every pod from starting, long after the upgrade.
      log "the user $user is disabled, because its password is empty or missing in its Secret" >&2
      echo "user $user $permissions resetpass off"
    fi
  done </etc/tessera/users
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

users_in() { sed -nE 's/^\s*user\s+//Ip' "$1/common.conf" "$1/tessera.conf"; }

# Writes DIRECTORY/tessera.conf. It includes a copy of the mounted file, which the kubelet may replace at any time.
write_configuration() { # DIRECTORY
  local shape
  mkdir -p "$1" && read -r shape </etc/tessera/shape && cat /etc/tessera/tessera.conf >"$1/common.conf" || return 1
  {
    [ -z "$ZONE" ] || echo "availability-zone $ZONE"
    # Behind the proxy of a service mesh, the other nodes cannot see where a connection comes from.
    [ "$ARCHITECTURE" = standalone ] || [ -z "${POD_IP:-}" ] || printf '%s-announce-ip %s\n' cluster "$POD_IP" replica "$POD_IP"
    echo "include $1/common.conf"
    print_users || return 1
    [ "$ARCHITECTURE" = standalone ] || echo "cluster-announce-hostname $(host_of "$ordinal")"
    [ "$ARCHITECTURE" != replication ] || echo "failover-group-members $(members_in "$shape")"
    [ "$ARCHITECTURE" != cluster ] || print_cluster_options
  } >"$1/tessera.conf"
  # Every user and run-time option that the server may have received, so that a removed one is found even after a failed attempt.
  users_in "$1" | awk '{print $1}' >>/run/tessera/known-users
  cat /etc/tessera/run-time-options >>/run/tessera/known-options
}

# An error message may quote a line or a rule, and those may contain a password.
redacted() { sed -E "s/'.*'/'...'/"; }

# Sends commands in one write. They are quoted as in a configuration file, and do not appear in the process list.
send() { # SUBJECT COMMAND...
  local reply
  reply=$(printf '%s\n' "${@:2}" | call 127.0.0.1 --pipe)
  [[ $reply != *'errors: 0,'* ]] || return 0
  reply=$(grep -m 1 -vE '^(All data transferred|Last reply received|errors:)' <<<"$reply" | redacted)
  log "cannot apply $1: ${reply:-the server does not respond}"
  return 1
}

apply_options() { # DIRECTORY
  local name value status=0
  if ! value=$(tessera-server --print-option port "$1/tessera.conf" 2>&1); then
    name=$(sed -nE "s/^>>> '([-_.[:alnum:]]*).*/\1/p" <<<"$value")
    log "the configuration has an invalid line${name:+ for $name}: $(sed -n '/^>>> /{n;p}' <<<"$value" | redacted)"
    return 1
  fi
  while read -r name; do
    # This is the value that a restart would give the option. For a removed line, it is the default.
    value=$(tessera-server --print-option "$name" "$1/tessera.conf" 2>/dev/null) || continue
    send "the option $name" "config set $name $(quoted "$value")" || status=1
  done < <(sort -u /run/tessera/known-options)
  return $status
}

apply_users() { # DIRECTORY
  local user rules define passwords status=0
  while read -r user; do
    send "the removal of the user $user" "acl deluser $user" || status=1
  done < <(sort -u /run/tessera/known-users | grep -vxFf <(users_in "$1" | awk '{print $1}'))
  mapfile -t passwords < <(sed -nE 's/^(requirepass|sentinel-password) /config set &/p' "$1/tessera.conf")
  while read -r user rules; do
    define="acl setuser $user reset $rules"
    if ! send "the user $user" "$define"; then
      status=1
    elif [ "$user" = default ]; then
      # requirepass drops the previous password, so the same write restores it. MULTI could be refused when memory is full.
      send "the password" "${passwords[@]}" "$define" || status=1
    fi
  done < <(users_in "$1")
  return $status
}

# Gives the running server the users and run-time options of DIRECTORY. One that is refused does not hold up the others.
apply_configuration() { # DIRECTORY
  local status=0
  # The options come first, because the users depend on acl-pubsub-default.
  apply_options "$1" || status=1
  apply_users "$1" && return $status
}
