# Runs .ci/run for every change. For a tag such as v1.2.3, it then builds the Debian package and the container image for
# amd64 and arm64, and attaches them to a draft release.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests create network namespaces.
      options: --privileged --init
    steps:
      - name: Install Git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/install-toolchain --node
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/quorate-tidy
          key: test-${{ github.sha }}
          restore-keys: test-
      - run: bash .ci/run

  build:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag names the project's version
        run: |
          echo "VERSION=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
          grep -F "project(quorate VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build the package
        run: |
          docker run --rm -v "$PWD:/quorate" -v "$(command -v micromamba):/usr/local/bin/micromamba" -w /quorate \
            debian:12 sh -c 'scripts/install-toolchain && scripts/package'
          mkdir dist
          cp "build/release/quorate_${VERSION}_$ARCHITECTURE.deb" dist/
      - name: Build the image
        run: |
          docker build -f docker/Dockerfile -t "quorate:$VERSION" .
          docker save "quorate:$VERSION" | gzip >"dist/quorate-image_${VERSION}_$ARCHITECTURE.tar.gz"
      - name: Check that the image serves clients
        run: |
          docker run --detach --name quorate "quorate:$VERSION"
          timeout 60 sh -c 'until docker exec quorate quorate-healthcheck; do sleep 1; done'
          test "$(docker exec quorate redis-cli set key value)" = OK
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: dist/

  release:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum quorate* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See docs/changes.md." quorate* SHA256SUMS
