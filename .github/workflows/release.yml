# Makes and tests the files of a release. deploy/README.md describes the steps.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      CONCLAVE_RELEASE: /mnt/release
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the programs and libraries of earlier releases.
          fetch-depth: 0
          # The Dockerfile's build stage gets a copy of .git.
          persist-credentials: false
      - uses: dtolnay/rust-toolchain@1.100.0
        with:
          components: clippy
      - uses: mamba-org/setup-micromamba@v2
      # The checks make namespaces and start Docker engines, which needs root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask release
      - uses: actions/upload-artifact@v4
        with:
          name: conclave
          path: ${{ env.CONCLAVE_RELEASE }}/files
          if-no-files-found: error
