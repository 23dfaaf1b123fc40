#!/bin/bash
# Mounted under the names of the client tools, so that `kubectl exec POD -- redis-cli` logs in with the current password.
# A variable in the pod's specification would keep the password that the pod started with.
file=/etc/tessera-secrets/default/password
if [ ! -v REDISCLI_AUTH ] && [ -s $file ]; then
  IFS= read -r -d '' REDISCLI_AUTH <$file
  export REDISCLI_AUTH
fi
exec "$(PATH=/usr/local/bin:/usr/bin command -v "${0##*/}")" "$@"
