"""Compares `stormglass exec` with a native loop at equal CPU time, and prints a table.

Each program is flaky, and correct if it gets an argument. Needs gcc, g++, go, rustc, a JDK and node.
"""

import argparse
import ctypes
import json
import os
import resource
import subprocess
import sys
import tempfile
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
# A native run that takes this many seconds is in a deadlock.
HANG = 30
COMPILERS = {
    ".c": ["gcc", "-g", "-O1", "-pthread"],
    ".cpp": ["g++", "-g", "-O1", "-pthread"],
    ".go": ["go", "build"],
    ".rs": ["rustc", "-g", "--edition=2021"],
}


def build(source: Path) -> list[str]:
    """Builds a program in the current folder, and returns its command."""
    Path(source.name).write_bytes(source.read_bytes())
    if source.suffix in COMPILERS:
        subprocess.run([*COMPILERS[source.suffix], "-o", source.stem, source.name], check=True)
        return [f"./{source.stem}"]
    if source.suffix == ".java":
        subprocess.run(["javac", source.name], check=True)
        return ["java", source.stem]
    return [sys.executable if source.suffix == ".py" else "node", source.name]


def processor_time() -> float:
    """Returns the seconds of all descendants, orphans included."""
    try:
        while True:
            os.wait()
    except ChildProcessError:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime


def under_seeds(stormglass: str, command: list[str], seeds: int) -> str:
    options = ["--json", "--from=1", f"--seeds={seeds}", "--jobs=1", "--shrink-time=0"]
    ran = subprocess.run([stormglass, "exec", *options, "--", *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    if ran.returncode not in (0, 1, 2):
        return f"exit code {ran.returncode}"
    return f"{len(json.loads(ran.stdout)['failures'])} of {seeds}"


def in_a_loop(command: list[str], seconds: float) -> str:
    end = processor_time() + seconds
    runs = failures = 0
    while processor_time() < end:
        runs += 1
        try:
            failures += subprocess.run(command, capture_output=True, timeout=HANG).returncode != 0
        except subprocess.TimeoutExpired:
            return f"a hang in run {runs}"
    return f"{failures} of {runs}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stormglass", default="stormglass", help="the command, or its absolute path")
    parser.add_argument("programs", nargs="*", type=Path, default=sorted(Path(__file__).with_name("programs").iterdir()))
    options = parser.parse_args()
    sources = [source.resolve() for source in options.programs]
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    print("| program | seconds | `exec` | loop | correct version under `exec` |\n| --- | ---: | ---: | ---: | ---: |")
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        for source in sources:
            command = build(source)
            seeds = 100 if source.suffix in COMPILERS else 30
            start = processor_time()
            found = under_seeds(options.stormglass, command, seeds)
            seconds = processor_time() - start
            correct = under_seeds(options.stormglass, [*command, "correct"], seeds // 2)
            print(f"| `{source.name}` | {seconds:.1f} | {found} | {in_a_loop(command, seconds)} | {correct} |", flush=True)


if __name__ == "__main__":
    main()
