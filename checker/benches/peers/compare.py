#!/usr/bin/env python3
"""Measures `stormglass check` as a whole process, on histories of history.py.

    compare.py peers FOLDER SEED STORMGLASS PORCUPINE PORCUPINE_RS
    compare.py growth FOLDER SEED STORMGLASS

`peers` compares CPU times and verdicts with the programs of ../porcupine and porcupine_rs. `growth` compares time and
peak memory at 100,000 and at a million operations. The histories are kept in FOLDER.
"""
import os, resource, statistics, subprocess, sys

MODELS = {"cas": "cas-register", "append": "kv"}
# Each of these is measured without a wrong reply, and with a stale one.
PEERS = """cas ops=300 clients=5 values=5 unknown=0.1
cas ops=1000 clients=5 values=5 unknown=0.02
cas ops=1000 clients=5 values=5 unknown=0.2
cas ops=10000 clients=3 values=5 unknown=0.01
cas ops=2000 clients=30 values=5 unknown=0.02
cas ops=5000 clients=5 unknown=0.05
cas ops=3000 clients=5 values=100 unknown=0.05
cas ops=50000 clients=10 keys=500 values=5 unknown=0.05 age=20
append ops=20000 clients=5 keys=10
append ops=20000 clients=50 keys=100 unknown=0.02
append ops=2000 clients=5 values=3 unknown=0.02
append ops=10000 clients=3 keys=20 size=1000
queue ops=5000 clients=2
queue ops=1000 clients=5 unknown=0.02
queue ops=1000 clients=3 values=5 reads=0.55
queue ops=2000 clients=30 reads=0.6 unknown=0.02""".splitlines()
# Reads return a whole list or set, so these have a key for every hundred operations.
GROWTH = ["register", "cas", "append", "list", "set", "counter", "queue", "stack", "priority-queue", "versioned-kv", "lock",
          "bank", "list-append", "rw-register"]
SECONDS, MEMORY, SAMPLES = 4, 4 << 30, 7


def history(arguments):
    path = os.path.join(folder, "_".join(arguments.split() + [seed]) + ".jsonl")
    if not os.path.exists(path):
        generator = os.path.join(os.path.dirname(__file__), "history.py")
        with open(path + ".new", "w") as file:
            subprocess.run([sys.executable, generator, *arguments.split(), f"seed={seed}"], stdout=file, check=True)
        os.rename(path + ".new", path)
    return path


def run(command, seconds):
    """Returns the exit code, the CPU milliseconds and the peak megabytes of a command and its children."""
    child = os.posix_spawn(command[0], command, os.environ, file_actions=[(os.POSIX_SPAWN_OPEN, fd, os.devnull, os.O_WRONLY, 0) for fd in (1, 2)])
    resource.prlimit(child, resource.RLIMIT_CPU, (seconds, seconds))
    resource.prlimit(child, resource.RLIMIT_DATA, (MEMORY, MEMORY))
    _, status, usage = os.wait4(child, 0)
    return os.waitstatus_to_exitcode(status), 1000 * (usage.ru_utime + usage.ru_stime), usage.ru_maxrss / 1024


def side_by_side(commands):
    """Runs the commands in turns. Returns each one's exit code and median time; slow ones run once."""
    samples = [[run(command, SECONDS)] for command in commands]
    for _ in range(SAMPLES - 1):
        for command, own in zip(commands, samples):
            if own[0][1] < 500:
                own.append(run(command, SECONDS))
    return [(own[0][0], statistics.median(sample[1] for sample in own)) for own in samples]


def check(arguments):
    kind = arguments.split()[0]
    level = ["--level", "strict-serializable"] if kind in ("list-append", "rw-register") else []
    return [stormglass, "check", history(arguments), "--model", MODELS.get(kind, kind), *level]


def peers(porcupine, porcupine_rs):
    print("history\texit code\tStormglass, ms\tPorcupine, ms\tratio\tporcupine-rs, ms\tratio")
    for arguments in PEERS + [arguments + " bad=stale" for arguments in PEERS]:
        path = history(arguments)
        (code, own), *others = side_by_side([check(arguments), [porcupine, "once", path], [porcupine_rs, path]])
        cells = [arguments, str(code), f"{own:.1f}"]
        for other, time in others:
            if {code, other} == {0, 1}:
                sys.exit(f"the verdicts on {path} differ")
            stopped = "" if other in (0, 1) else "> "
            cells += [f"{stopped}{time:.1f}", f"{stopped}{time / own:.1f}"]
        print("\t".join(cells), flush=True)


def growth():
    print("history\texit codes\tms\tMB\ttime grows\tmemory grows")
    for kind in GROWTH:
        keys = lambda count: count // 100 if kind in ("list", "set") else 20 if kind in ("list-append", "rw-register") else 1
        commands = [check(f"{kind} ops={count} clients=5 keys={keys(count)}") for count in (100_000, 1_000_000)]
        small, large = (min((run(command, 120) for _ in range(2)), key=lambda it: it[1]) for command in commands)
        print(f"{kind}\t{small[0]} {large[0]}\t{large[1]:.0f}\t{large[2]:.0f}\t{large[1] / small[1]:.1f}\t{large[2] / small[2]:.1f}", flush=True)


mode, folder, seed, stormglass, *programs = sys.argv[1:]
os.makedirs(folder, exist_ok=True)
{"peers": peers, "growth": growth}[mode](*programs)
