"""Compares the CPU time of checks with a model program in Go with that of Porcupine.

Usage: measure.py FOLDER PORCUPINE_CLONE STORMGLASS...
FOLDER must not exist yet, and gets the histories and the compiled models.
"""
import json, random, resource, statistics, subprocess, sys
from pathlib import Path
from typing import NamedTuple

CLIENTS = 5
RUNS = 5


class Case(NamedTuple):
    name: str
    write: str
    read: str
    length: int
    timeouts: int
    without_effect: int  # How many of the writes that time out are never applied.
    is_stale: bool


CASES = [
    Case("stream", "append", "tail", 500, 0, 0, False),
    Case("stream-stale", "append", "tail", 500, 0, 0, True),
    Case("revisions-stale", "put", "range", 2000, 5, 3, True),
    Case("revisions-stale-unapplied", "put", "range", 2000, 5, 5, True),
    Case("revisions", "put", "range", 20000, 0, 0, False),
]


def history(case: Case) -> list[dict]:
    """Simulates clients that never pause. Each operation takes effect at a random instant of its interval."""
    dice = random.Random(1)
    clocks = [0] * CLIENTS
    lines: list[dict] = []
    for number in range(case.length):
        client = clocks.index(min(clocks))
        call = clocks[client] + 1
        clocks[client] = call + dice.randrange(100, 2000)
        line = {"client": client, "op": dice.choice([case.write, case.read]), "call": call, "return": clocks[client]}
        if line["op"] == case.write:
            line["value"] = number
        if case.write == "put":
            line["key"] = dice.choice("abcde")
        lines.append(line)
    lost = dice.sample([line for line in lines if line["op"] == case.write], case.timeouts)
    unapplied = (lost[::2] + lost[1::2])[: case.without_effect]
    stale = next(line for line in lines[case.length * 4 // 5 :] if line["op"] == case.read)
    states: list[dict] = [{}]
    for line in sorted(lines, key=lambda line: dice.uniform(line["call"], line["return"])):
        if line["op"] == case.write and line not in unapplied:
            states.append({**states[-1], line.get("key"): line["value"]})
        revision = len(states) - (11 if case.is_stale and line is stale else 1)
        line["output"] = {"revision": revision}
        if line["op"] == "range":
            line["output"]["data"] = {key: value for key, value in states[revision].items() if key >= line["key"]}
    for line in lost:
        del line["return"], line["output"]
    return lines


def cpu_seconds(command: list[str], text: str, expected: int) -> float:
    """Returns the CPU time of a command and its children, or NaN if it has another verdict."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    code = subprocess.run(command, input=text, text=True, capture_output=True).returncode
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime if code == expected else float("nan")


def main(folder: Path, porcupine: Path, *checkers: Path) -> None:
    folder.mkdir()
    for name in "program", "peer":
        sources = [Path(__file__).resolve().with_name(file) for file in ("models.go", f"{name}.go")]
        subprocess.run(["go", "build", "-o", folder / name, *sources], cwd=porcupine, check=True)
    commands = {"porcupine": [str(folder / "peer")]}
    for checker in checkers:
        for mode in "", " tuned":
            # Without `exec`, the shell would be killed before it has collected the program's CPU time.
            commands[checker.name + mode] = [str(checker), "check", "-", "--model-program", f"exec '{folder}/program'{mode}"]
    for case in CASES:
        text = "".join(json.dumps(line) + "\n" for line in history(case))
        (folder / f"{case.name}.jsonl").write_text(text)
        runs = [{name: cpu_seconds(words, text, case.is_stale) for name, words in commands.items()} for _ in range(RUNS)]
        print(case.name, *(f"{name}: {statistics.median(run[name] for run in runs):.3f} s" for name in commands), sep=" | ")


main(*(Path(argument).resolve() for argument in sys.argv[1:]))
