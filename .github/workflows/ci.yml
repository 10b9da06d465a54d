name: CI

on:
  push:
    branches: [main]
  pull_request:
  # A new Rust can break a commit that has passed.
  schedule:
    - cron: "17 4 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: [tidy, lint, api, packages, test, services, size, platforms]
        # A fixed version, so that a new lint does not fail an unrelated change.
        rust: ["1.95.0"]
        # Stormglass reads cargo's files and std's symbols, so the tests also run on the latest and the oldest Rust.
        include:
          - { part: test, rust: stable }
          - { part: services, rust: stable }
          - { part: test, rust: "1.90" }
    steps:
      - uses: actions/checkout@v5
      - run: rustup update ${{ matrix.rust }} --no-self-update && rustup default ${{ matrix.rust }}
      # Ubuntu restricts user namespaces. The tests of `confirm` need them, and a skipped test fails the job.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        if: matrix.part == 'test'
      - run: .ci/run ${{ matrix.part }}

  # Writes the digests and the finding with which the other platforms are compared.
  reference:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95.0
      - run: cargo xtask platforms host
      - uses: actions/upload-artifact@v6
        with:
          name: reference
          path: target/platforms/results/host/
          if-no-files-found: error

  platform:
    needs: reference
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95.0
      - uses: actions/download-artifact@v7
        with:
          name: reference
          path: target/reference
      # On Linux, the next step also tests linked processes and executables.
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq busybox-static etcd-server redis-server
        if: runner.os == 'Linux'
      - run: cargo xtask platforms host --against target/reference
      # The other built-in systems must compile there too.
      - run: cargo check --package stormglass

  action:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/install
      - run: stormglass check docs/examples/fine.jsonl --model kv
