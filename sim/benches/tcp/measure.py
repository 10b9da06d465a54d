"""Measures the CPU time of the first build and of a seed, with and without the profile of the tutorials."""

import argparse
import json
import os
import resource
import statistics
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
PROFILE = HERE.parents[2] / "scenarios/harness/src/testing/story_test/profile.toml"
PROFILES = {"default": [], "tutorial": ["--config", str(PROFILE)]}
# The test programs of each tool, with their tests.
TESTS = {
    "stormglass": {"linked": ["passes"], "native": ["passes", "declared"]},
    "madsim": {"madsim": ["passes"]},
    "turmoil": {"turmoil": ["passes"]},
}
ROUNDS = 3


def run(command, variables):
    """Returns the output of a command, and the CPU seconds of all its processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    output = subprocess.check_output(command, cwd=HERE, env=os.environ | variables, text=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return output, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def build(tool, profile, folder):
    """Builds the tests of a tool, and returns their programs by name."""
    command = ["cargo", "test", "-q", "--no-run", "--message-format=json-render-diagnostics", "--features", tool]
    command += ["--target-dir", folder / f"{tool}-{profile}", *PROFILES[profile]]
    output, seconds = run(command, {"RUSTFLAGS": "--cfg madsim" if tool == "madsim" else ""})
    print(f"{profile} {tool}: built in {seconds:.0f} s", flush=True)
    messages = map(json.loads, output.splitlines())
    return {it["target"]["name"]: it["executable"] for it in messages if it.get("executable")}


def compare(commands, seeds):
    """Prints the median time of a seed, including the start. The tests take turns, so that load affects all."""
    variables = dict.fromkeys(["STORMGLASS_SEEDS", "MADSIM_TEST_NUM", "SEEDS"], str(seeds))
    times = {name: [] for name in commands}
    for _ in range(ROUNDS):
        for name, command in commands.items():
            _, seconds = run(command, variables)
            times[name].append(1000 * seconds / seeds)
    for name, samples in times.items():
        print(f"{name}: {statistics.median(samples):.1f} ms per seed ({min(samples):.1f} to {max(samples):.1f})")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="an empty folder for the builds")
    parser.add_argument("--tools", nargs="+", choices=TESTS, default=TESTS)
    parser.add_argument("--profiles", nargs="+", choices=PROFILES, default=PROFILES)
    parser.add_argument("--seeds", type=int, default=100)
    options = parser.parse_args()
    commands = {}
    for profile in options.profiles:
        for tool in options.tools:
            for name, program in build(tool, profile, options.folder.resolve()).items():
                commands |= {f"{profile} {name} {test}": [program, test] for test in TESTS[tool][name]}
    compare(commands, options.seeds)


if __name__ == "__main__":
    main()
