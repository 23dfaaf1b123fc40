name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-latest
    container: debian:bookworm
    steps:
      - uses: actions/checkout@v4
      - run: conf/install-packages build package
      - run: cmake --preset release -DTESSERA_TESTS=OFF -DTESSERA_BENCH=OFF
      - run: cmake --build build/release --target deb
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: build/release/*.deb

  image:
    needs: package
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: package
          path: build/release
      - run: docker build --build-arg "PACKAGE=$(echo build/release/*.deb)" -t "tessera:${GITHUB_REF_NAME#v}" .
      - run: docker save "tessera:${GITHUB_REF_NAME#v}" | gzip >tessera-image.tar.gz
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: tessera-image.tar.gz
