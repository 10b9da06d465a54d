name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [tidy, lint, api, packages, test, services]
    steps:
      - uses: actions/checkout@v4
      # A fixed version, so that a new lint does not fail an unrelated change.
      - run: rustup default 1.95.0
      # Ubuntu restricts user namespaces. The tests of `confirm` need them, and a skipped test fails the job.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        if: matrix.part == 'test'
      - run: .ci/run ${{ matrix.part }}
