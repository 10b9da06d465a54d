"""Compares how often seeds find some races, on Stormglass with its default settings and on shuttle."""

import argparse
import json
import math
import os
import re
import resource
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
PROFILE = HERE.parents[2] / "scenarios/harness/src/testing/story_test/profile.toml"
PROFILES = {"default": [], "tutorial": ["--config", str(PROFILE)]}
RACES = ["rwlock", "watch", "notify", "parking_lot", "atomics", "threads", "once"]


def build(profile: str, folder: Path) -> dict[str, str]:
    """Builds the tests, and returns their executables by target."""
    command = ["cargo", "test", "-q", "--no-run", "--message-format=json-render-diagnostics"]
    command += ["--target-dir", str(folder / profile), *PROFILES[profile]]
    messages = map(json.loads, subprocess.check_output(command, cwd=HERE, text=True).splitlines())
    return {it["target"]["name"]: it["executable"] for it in messages if it.get("executable")}


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str], seeds: int) -> str:
    """Returns two cells: the failing seeds with their 95 % Wilson interval, and the failures per CPU second."""
    before = cpu_seconds()
    variables = os.environ | {"SEEDS": str(seeds), "RUST_BACKTRACE": "0"}
    with tempfile.TemporaryDirectory() as folder:
        output = subprocess.run(command, cwd=folder, env=variables, text=True, capture_output=True).stdout
    count = re.search(r"(?:^result: .*?|^|\.\.\. )(\d+) failed", output, re.MULTILINE)
    if not count:
        raise SystemExit(f"{command} has counted no failures:\n{output}")
    failed = int(count[1])
    middle = (failed + 1.92) / (seeds + 3.84)
    margin = 1.96 * math.sqrt(failed * (seeds - failed) / seeds + 0.96) / (seeds + 3.84)
    rate = f"{100 * failed / seeds:.0f} % ({100 * (middle - margin):.0f} to {100 * (middle + margin):.0f})"
    return f"{rate} | {failed / (cpu_seconds() - before):.0f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="a folder for the builds")
    parser.add_argument("--profiles", nargs="+", choices=PROFILES, default=list(PROFILES))
    parser.add_argument("--seeds", type=int, default=300)
    options = parser.parse_args()
    for profile in options.profiles:
        tests = build(profile, options.folder.resolve())
        print(f"\nprofile {profile}\n\n| race | Stormglass | per CPU second | shuttle | per CPU second |")
        print("| --- | ---: | ---: | ---: | ---: |")
        for race in RACES:
            fuzz = ["stormglass", "fuzz", f"linked/racy/{race}", "--from", "0", "--seeds", str(options.seeds), "-j1"]
            commands = [[tests["linked"], *fuzz], [tests["shuttle"], "--exact", f"racy::{race}", "--nocapture"]]
            print(f"| {race} | {' | '.join(measure(command, options.seeds) for command in commands)} |", flush=True)


if __name__ == "__main__":
    main()
