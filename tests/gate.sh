# shellcheck shell=bash
# Prepares a machine for .ci/run and tests/release, which source this file. In those runs, a compiler's warning is an error. So is a
# skipped test, unless this machine lacks what the test needs.
# TESSERA_SHARED names a folder with optional data and scripts; see docs/internals/contributing.md.
shared=$(realpath -m "${TESSERA_SHARED:-../shared}")
export TESSERA_WERROR=ON TESSERA_EXPECTED_SKIPS='no IPv6'

expect_skips() { TESSERA_EXPECTED_SKIPS+="|$1"; }

command -v micromamba >/dev/null || expect_skips 'TESSERA_\w+ is not set|neither micromamba'
[[ $(aarch64-linux-gnu-g++ -dumpversion 2>/dev/null) =~ ^(1[6-9]|[2-9][0-9]) ]] || expect_skips 'no GCC 16 for arm64'
command -v npm >/dev/null || expect_skips 'no node or npm'
command -v kubectl >/dev/null || expect_skips 'no kubectl'
[ ! -d "$shared/samples" ] || export TESSERA_SAMPLES=${TESSERA_SAMPLES:-$shared/samples}
[ -n "${TESSERA_SAMPLES:-}" ] || expect_skips TESSERA_SAMPLES
[ ! -d "$shared/search-answers" ] || export TESSERA_SEARCH_ANSWERS=${TESSERA_SEARCH_ANSWERS:-$shared/search-answers}
[ -n "${TESSERA_SEARCH_ANSWERS:-}" ] || expect_skips TESSERA_SEARCH_ANSWERS
[ -x "$shared/lab/mkbase" ] || expect_skips 'containers cannot run|has no compose|podman-compose|lintian|NO MEMORY LIMITS|needs root'

# Sets up podman and a base image with the scripts in lab/. Without them, the tests use the machine's own Docker or podman.
prepare_containers() {
  [ -x "$shared/lab/mkbase" ] || return 0
  conf/install-packages containers
  # shellcheck source=/dev/null
  . "$shared/lab/lab-env"
  quietly "$shared/lab/mkbase"
  # The Dockerfile takes micromamba from an image, and such a machine has no registry.
  if command -v micromamba >/dev/null; then
    tar -C "$(dirname "$(command -v micromamba)")" -ch --transform 's,^,bin/,' micromamba |
      quietly podman import - docker.io/mambaorg/micromamba:2
  fi
  # docker-compose speaks to podman by its socket.
  podman_directory=$(mktemp -d)
  podman system service --time 0 "unix://$podman_directory/podman" >"$podman_directory/log" 2>&1 &
  podman_service=$!
  trap 'kill "$podman_service" || true; wait "$podman_service" || true; rm -rf "$podman_directory"' EXIT
  export CONTAINER_ENGINE=podman DOCKER_HOST="unix://$podman_directory/podman"
}
