# A nightly campaign of the test binary `store`, in four parts. All parts must use the same build.
# If Stormglass is a path dependency, change the job `build` as follows, and upload mine/program.tar:
#    defaults: { run: { working-directory: mine } }
#    steps:
#      - uses: actions/checkout@v5
#        with: { path: mine }
#      - uses: actions/checkout@v5
#        with: { repository: OWNER/stormglass, path: stormglass }
name: nightly seeds
on:
  schedule: [{ cron: "0 3 * * *" }]
  workflow_dispatch:
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: dtolnay/rust-toolchain@stable
      - run: cp "$(cargo test --test store --no-run --message-format json | jq -r 'select(.profile.test) | .executable')" store
      - run: tar -cf program.tar store
      - uses: actions/upload-artifact@v6
        with: { name: program, path: program.tar }
  fuzz:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: { shard: [1, 2, 3, 4] }
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with: { name: program }
      # The same text for all parts, and other seeds every night. With `exec`, a cancelled job keeps its result.
      - run: tar -xf program.tar && exec ./store stormglass fuzz --seeds 100000 --corpus stormglass-corpus --from run-${{ github.run_id }} --shard ${{ matrix.shard }}/4 --json shard.json
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: shard-${{ matrix.shard }}
          path: |
            shard.json
            findings/
  together:
    needs: fuzz
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v7
      - uses: actions/cache/restore@v5
        with: { path: last.json, key: "night-${{ github.run_id }}", restore-keys: night- }
      - run: tar -xf program/program.tar && ./store stormglass merge shard-*/shard.json --compare last.json --json night.json
      - if: always()
        run: mv night.json last.json
      - if: always()
        uses: actions/cache/save@v5
        with: { path: last.json, key: "night-${{ github.run_id }}" }
