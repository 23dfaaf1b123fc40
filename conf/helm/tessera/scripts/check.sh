#!/bin/bash
# The pre-upgrade hook. Applies the new users and options to an empty server of its own, as the pods will to theirs.
# shellcheck disable=SC2034,SC2154 # common.sh and configure.sh use and set these variables
set -eu
ARCHITECTURE=standalone POD_NAME=check ZONE='' NODE_SECRET=check
. /etc/tessera/common.sh
. /etc/tessera/configure.sh

# The hook has no Secrets. Any password is valid.
read_password() { password=check; }

write_configuration /run/tessera
# Nor does it have the pods' extra volumes.
sed -i -E '/^\s*(include|logfile)\s/Id' /run/tessera/common.conf

# Some options need a cluster bus. This server connects to no other node.
tessera-server - >/run/tessera/log 2>&1 <<END &
dir /run/tessera
bind 127.0.0.1
save ""
cluster-enabled yes
user $node_user on >$NODE_SECRET ~* &* +@all
END
server=$!
trap 'kill -KILL $server 2>/dev/null' EXIT
until [ "$(call 127.0.0.1 ping)" = PONG ]; do
  kill -0 $server 2>/dev/null || { cat /run/tessera/log; exit 1; }
  sleep 0.2
done

# The pods try again too. One option may depend on another.
apply_configuration /run/tessera >/dev/null || apply_configuration /run/tessera
log "the users and options are valid"
