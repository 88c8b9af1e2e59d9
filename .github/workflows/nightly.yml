# Runs every part of `scripts/test --long` each night, side by side and with new seeds.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: |
          names=$(bash scripts/test --parts | jq -Rnc '[inputs]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  long:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests create network namespaces and boot a container, and ThreadSanitizer needs setarch.
      options: --privileged --init
    env:
      PART: ${{ matrix.part }}
    steps:
      - name: Install Git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/install-toolchain --node
      - uses: actions/cache@v4
        with:
          path: ~/.cache/ccache
          key: ${{ matrix.part }}-${{ github.sha }}
          restore-keys: |
            ${{ matrix.part }}-
            test-
      - run: scripts/test --long "$PART"
