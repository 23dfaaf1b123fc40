name: Release

# A tag such as v1.2.3 or v1.2.3-rc1 gives its version to the server, the packages, the image and the chart.
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:bookworm
      options: --privileged --init # as in ci.yml
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests build the last release
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      - run: conf/install-toolchain
      - run: tests/release

  package:
    strategy:
      matrix:
        # A package needs the library versions of the release that built it.
        debian: [12, 13]
        architecture: [amd64, arm64]
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    container: debian:${{ matrix.debian }}
    steps:
      - uses: actions/checkout@v4
      - run: conf/install-packages build package
      - uses: mamba-org/setup-micromamba@v2
      - run: conf/install-toolchain
      - run: cmake --preset release -DTESSERA_TESTS=OFF -DTESSERA_BENCH=OFF "-DTESSERA_VERSION=${GITHUB_REF_NAME#v}"
      - run: cmake --build build/release --target deb
      - name: Install the package, and name it after the Debian release
        run: |
          package=$(echo build/release/*.deb)
          apt-get install -y -q "./$package"
          tessera-server --version
          mv "$package" "${package%_*}_debian${{ matrix.debian }}_${package##*_}"
      - uses: actions/upload-artifact@v4
        with:
          name: package-${{ matrix.debian }}-${{ matrix.architecture }}
          path: build/release/*.deb

  image:
    needs: [ci, test, package] # this is the first job that publishes
    strategy:
      matrix:
        architecture: [amd64, arm64]
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: package-12-${{ matrix.architecture }}
          path: build/release
      - name: Build, check and push the image
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$version-${{ matrix.architecture }}
          docker build --build-arg "PACKAGE=$(echo build/release/*.deb)" --build-arg "VERSION=$version" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" -t "$image" .
          docker run --rm --entrypoint tessera-server "$image" --version | grep -F "v=$version "
          docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker push "$image"

  publish:
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          pattern: package-*
          merge-multiple: true
          path: build/assets
      - name: Publish the image for both processors, and the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          tags=(-t "$image:$version")
          prerelease=false
          if [[ $version == *-* ]]; then prerelease=true; else tags+=(-t "$image:latest"); fi
          conf/helm/package "$image" "$version" build/assets
          docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create "${tags[@]}" "$image:$version-amd64" "$image:$version-arm64"
          gh release create "$GITHUB_REF_NAME" build/assets/* --verify-tag "--prerelease=$prerelease" --title "Tessera $version" \
            --notes "The image is $image:$version. The packages are for Debian 12 and 13. Read docs/guides/upgrading.md before you upgrade."
