name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    container: debian:bookworm
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - run: tests/run --stage=checks

  test:
    needs: checks
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:bookworm
      # The tests create network namespaces and mount small file systems. Some wait until a daemon has been reaped.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      - run: conf/install-toolchain
      - run: echo 28 >/proc/sys/vm/mmap_rnd_bits # ThreadSanitizer supports no more
      - run: .ci/run

  gcc: # .ci/run compiles with Clang, but the image and the package use GCC
    needs: checks
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: debian:bookworm
    steps:
      - uses: actions/checkout@v4
      - run: conf/install-packages build package
      - uses: mamba-org/setup-micromamba@v2
      - run: conf/install-toolchain
      - run: TESSERA_WERROR=ON cmake --preset release && conf/with-jemalloc cmake --build build/release --target tessera-server
