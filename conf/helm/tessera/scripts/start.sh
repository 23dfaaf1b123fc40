#!/bin/bash
# The container's command. Completes the configuration with the passwords and this pod's names, and runs the server.
# shellcheck disable=SC2154 # common.sh and configure.sh set these variables
set -eu
umask 0077
. /etc/tessera/common.sh
. /etc/tessera/configure.sh

# Scaling restarts no pod. The kubelet updates the file, and this passes the change on.
follow_shape() {
  local sent='' logged='' shape refusal
  while sleep 2; do
    read -r shape </etc/tessera/shape || continue
    [ "$shape" != "$sent" ] || continue
    if refusal=$(send_shape "$shape"); then sent=$shape; fi
    [ -z "$refusal" ] || [ "$refusal" = "$logged" ] || log "$refusal"
    logged=$refusal
  done
}

fingerprint() { sha256sum /etc/tessera/{tessera.conf,users,run-time-options} "$secrets"/*/{*,.[!.]*} 2>/dev/null || true; }

# A changed user or run-time option restarts no pod either. Takes the fingerprint of the files with which the server has started.
follow_configuration() {
  local applied=$1 logged='' wanted report
  while sleep 2; do
    wanted=$(fingerprint)
    [ "$wanted" != "$applied" ] || continue
    # Another Secret's name means that this pod will be replaced. Until then, it must not disable the users whose passwords it lacks.
    [ "$(cat /etc/tessera/users-secret)" = "${USERS_SECRET:-none}" ] || continue
    if report=$(write_configuration /run/tessera/new 2>&1 && apply_configuration /run/tessera/new); then
      [ -z "$report" ] || echo "$report"
      log "applied the changed users and options"
      applied=$wanted logged=''
    else
      [ "$report" = "$logged" ] || echo "$report"
      # A part may have been applied, so even a return to the old files is a change.
      applied='' logged=$report
      sleep 5
    fi
  done
}

if [ -e $drained ]; then
  log "this pod was drained when it last stopped, so it deletes its old files and joins as a new node"
  rm -rf /data/nodes.conf* /data/appendonlydir /data/dump.rdb
  sync -f /data
  rm $drained
fi

rm -f /run/tessera/known-{users,options}
files=$(fingerprint)
write_configuration /run/tessera || exit 1

[ -v CHANGES_RESTART ] || follow_configuration "$files" &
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
