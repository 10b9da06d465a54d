#!/bin/bash
# Runs one part on each machine. After an interruption, run it again to resume.
night=night-$(date +%Y%m%d) machines=(m1 m2 m3)
for i in "${!machines[@]}"; do
    shard=$((i + 1)) machine=${machines[$i]}
    (
        rsync -a target/release/stormglass "$machine:$night/"
        ssh -n "$machine" "cd $night && ./stormglass fuzz --from $night --seeds 100000 \
            --shard $shard/${#machines[@]} --json shard-$shard.json > log-$shard 2>&1"
        rsync -a --exclude=stormglass "$machine:$night/" "$night/"
    ) &
done
wait
target/release/stormglass merge "$night"/shard-*.json --json "$night/night.json"
