# shellcheck shell=bash
# The steps that tests/run, tests/release, tests/long and .ci/run share. They source this file at the top of the checkout.

# With these, ccache needs no run of the preprocessor, and keeps what was compiled with precompiled headers.
export CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros
unset PYTHONDONTWRITEBYTECODE # each worker of pytest would compile all tests again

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

elapsed() { echo "$((SECONDS / 60)) min $((SECONDS % 60)) s"; }

# Shows a command's output only if it fails.
quietly() {
  local output
  output=$("$@" 2>&1) || { echo "$output" >&2; return 1; }
}

configure() { quietly cmake --preset "$1" -DTESSERA_TESTS=ON; }

build() { # preset target...
  echo "building in build/$1: ${*:2}"
  conf/with-jemalloc cmake --build "build/$1" --target "${@:2}"
}

run_pytest() { # argument...
  local status=0
  /usr/bin/python3 -m pytest -q --dist=loadgroup "$@" || status=$?
  [[ $status == 0 || $status == 5 ]] # 5: no test has such a name
}

# Ends the run.
summarise() { # folder-of-reports exit-status-so-far [remark]
  local status=$2
  echo Phases:
  sed 's/^/  /' "$phase_log"
  tests/summary "$1" || status=1
  [ -z "${3:-}" ] || echo "$3"
  echo "$([ "$status" = 0 ] && echo passed || echo FAILED) after $(elapsed); the reports are in ${1#"$PWD"/}"
  exit "$status"
}
