#!/bin/bash
# Uses more parts than machines, so that faster machines take more of the work. All need the same build.
night=night-$(date +%Y%m%d)
mkdir -p "$night" && cd "$night"
seq 12 | parallel -S m1,m2,m3 --jobs 1 --retries 3 --workdir ... --cleanup \
    --return shard-{}.json --return findings-{} \
    "stormglass fuzz --from $night --seeds 100000 --shard {}/12 --findings findings-{} --json shard-{}.json --exit-zero"
stormglass merge shard-*.json --json night.json
