#!/bin/bash
#SBATCH --job-name=stormglass
#SBATCH --array=1-4
#SBATCH --cpus-per-task=4
#SBATCH --time=04:00:00
#SBATCH --requeue
#SBATCH --open-mode=append

# Submit this script from a folder that all compute nodes share:
#   night=night-$(date +%Y%m%d)
#   mkdir "$night" && cp target/release/stormglass campaign.sbatch "$night" && cd "$night"
#   job=$(sbatch --parsable campaign.sbatch)
#   sbatch --dependency="afterany:$job" --output=night.txt --wrap './stormglass merge shard-*.json --json night.json'
# `scontrol requeue JOB_3` resumes part 3 where it stopped.

export STORMGLASS_SHARDS=4               # the last number of --array
exec ./stormglass fuzz --from "$(basename "$PWD")" --seeds 100000 --jobs "$SLURM_CPUS_PER_TASK" \
    --json "shard-$SLURM_ARRAY_TASK_ID.json" --exit-zero
