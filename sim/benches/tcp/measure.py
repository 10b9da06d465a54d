"""Compares the CPU time of a seed on several simulators. It also prints that of their common build."""

import argparse
import json
import os
import resource
import statistics
import subprocess
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
PROFILE = HERE.parents[2] / "scenarios/harness/src/testing/story_test/profile.toml"
PROFILES = {"default": [], "tutorial": ["--config", str(PROFILE)]}


class Row(NamedTuple):
    program: str
    runs_as: str
    target: str
    test: str = "passes"


ROWS = [
    Row("HTTP/2", "madsim", "madsim_http2"),
    Row("HTTP/2", "linked processes, 1 to 4 workers (default)", "linked_http2"),
    Row("HTTP/2", "linked processes, 1 worker", "linked_http2", "one_worker"),
    Row("HTTP/2", "native nodes", "native_http2"),
    Row("HTTP/2", "native nodes, with `native = true`", "native_http2", "declared"),
    Row("HTTP/2", "turmoil", "turmoil_http2"),
    Row("TCP", "madsim", "madsim"),
    Row("TCP", "linked processes, 1 to 4 workers (default)", "linked"),
    Row("TCP", "linked processes, 1 worker", "linked", "one_worker"),
    Row("TCP", "native nodes", "native"),
    Row("TCP", "native nodes, with `native = true`", "native", "declared"),
    Row("TCP", "turmoil", "turmoil"),
    Row("the README's store, corrected", "a linked process", "readme", "no_write_is_lost"),
    Row("the raft-rs tutorial", "machines", "raft_rs", "clients_see_one_copy"),
]


def run(command, variables):
    """Returns the output of a command, and the CPU seconds of all its processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    output = subprocess.check_output(command, cwd=HERE, env=os.environ | variables, text=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return output, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def build(tools, profile, folder):
    """Builds the tests of these tools, and returns their executables by target."""
    command = ["cargo", "test", "-q", "--no-run", "--message-format=json-render-diagnostics"]
    command += ["--features", ",".join(["http2", "raft", *tools]), "--target-dir", folder / profile, *PROFILES[profile]]
    output, seconds = run(command, {"RUSTFLAGS": "--cfg madsim"})
    print(f"\nprofile {profile}: built in {seconds:.0f} s\n", flush=True)
    messages = map(json.loads, output.splitlines())
    return {it["target"]["name"]: it["executable"] for it in messages if it.get("executable")}


def compare(executables, seeds, rounds):
    """Prints the median time of a seed, including the start. The tests take turns, so that load affects all."""
    variables = dict.fromkeys(["STORMGLASS_SEEDS", "MADSIM_TEST_NUM", "SEEDS"], str(seeds))
    times = {row: [] for row in ROWS if row.target in executables}
    # madsim uses one core, whereas Stormglass would start a worker on each.
    on_one_core = ["taskset", "-c", str(max(os.sched_getaffinity(0)))]
    for _ in range(rounds):
        for row, samples in times.items():
            _, seconds = run([*on_one_core, executables[row.target], row.test], variables)
            samples.append(1000 * seconds / seeds)
    peers = {row.program: statistics.median(times[row]) for row in times if row.runs_as == "madsim"}
    print("| program | runs on | ms per seed | range | times madsim |\n| --- | --- | ---: | ---: | ---: |")
    for row, samples in times.items():
        median = statistics.median(samples)
        ratio = f"{median / peers[row.program]:.2f}" if row.program in peers else ""
        print(f"| {row.program} | {row.runs_as} | {median:.1f} | {min(samples):.1f} to {max(samples):.1f} | {ratio} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="a folder for the builds")
    tools = ["stormglass", "madsim", "turmoil"]
    parser.add_argument("--tools", nargs="+", choices=tools, default=tools)
    parser.add_argument("--profiles", nargs="+", choices=PROFILES, default=["tutorial"])
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for profile in options.profiles:
        compare(build(options.tools, profile, options.folder.resolve()), options.seeds, options.rounds)


if __name__ == "__main__":
    main()
