# shellcheck shell=bash
# For tests/run and .ci/run, which source it.

# Runs a command, and prints its outcome with its wall and CPU time. The line is also appended to $phase_log, if that is set.
phase() { # name command...
  local TIMEFORMAT='%0R %0U %0S' outcome=ok times wall user system line
  { times=$({ time "${@:2}" >&3 2>&4 3>&- 4>&-; } 2>&1) || outcome=FAILED; } 3>&1 4>&2
  read -r wall user system <<<"${times##*$'\n'}"
  printf -v line '%-18s %-6s %5d s wall %5d s CPU' "$1" $outcome "$wall" $((user + system))
  echo "$line"
  echo "$line" >>"${phase_log:-/dev/null}"
  [ $outcome = ok ]
}
