# A tag makes a draft release with an archive and a wheel for each platform. Publishing it is a step by hand.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          # The packages need the glibc with which they are built, so Linux builds in an older system.
          - { runner: ubuntu-24.04, container: "rust:1.95.0-bookworm" }
          - { runner: ubuntu-24.04-arm, container: "rust:1.95.0-bookworm" }
          - { runner: macos-15 }
          - { runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 120
    env:
      # The command then runs on a Windows without the Visual C++ runtime.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -Ctarget-feature=+crt-static
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95.0
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/dist/
          if-no-files-found: error

  try:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: dist
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - name: Run the demo from both packages
        run: |
          if [ "$RUNNER_OS" = Windows ]; then python -m zipfile -e dist/*.zip .; else tar xzf dist/*.tar.gz; fi
          mv stormglass-* archive
          archive/stormglass demo
          python -m pip install --no-index dist/*.whl
          stormglass demo
      - name: Run the Redis example from both packages
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update -qq
          sudo apt-get install -y -qq redis-server
          python -m venv venv
          venv/bin/pip install --no-index dist/*.whl
          # Some seeds with power losses fail, and which ones depends on the build of Redis.
          sed -i 's/, "power-losses"//' {venv/share/stormglass,archive}/docs/examples/servers/redis.toml
          # The example's client runs on the system's Python.
          export PATH="/usr/bin:$PATH"
          venv/bin/stormglass run venv/share/stormglass/docs/examples/servers/redis.toml --seed 1
          archive/stormglass run archive/docs/examples/servers/redis.toml --seed 1

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - run: docker build --tag stormglass .
      - run: docker run --rm stormglass demo

  draft:
    needs: [try, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          path: ${{ runner.temp }}/dist
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes-file CHANGELOG.md "$RUNNER_TEMP"/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
