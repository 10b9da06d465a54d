"""Changes keys of several types at `db`, and checks that `replica` has the same ones in the end."""
import itertools, random, sys, time
from typing import Any

from resp import Connection

numbers = itertools.count()


def command() -> list[object]:
    number, key = next(numbers), random.randrange(3)
    return random.choice([
        ["SET", f"text{key}", "x" * random.randrange(4000)],
        ["SET", f"text{key}", number, "PX", random.randint(1, 500)],
        ["APPEND", f"text{key}", number],
        ["INCR", f"count{key}"],
        ["RPUSH", f"list{key}", number],
        ["LMOVE", f"list{key}", "list0", "LEFT", "RIGHT"],
        ["SADD", f"set{key}", number],
        ["SPOP", f"set{key}"],
        ["DEL", f"list{key}"],
    ])


def content(host: str) -> dict[str, Any]:
    server, found = Connection(host), {}
    for key in range(3):
        found[f"text{key}"] = server.call("GET", f"text{key}")
        found[f"count{key}"] = server.call("GET", f"count{key}")
        found[f"list{key}"] = server.call("LRANGE", f"list{key}", 0, -1)
        found[f"set{key}"] = sorted(server.call("SMEMBERS", f"set{key}"))
    return found


end = time.monotonic() + 12
while time.monotonic() < end:
    try:
        server = Connection("db")
        while time.monotonic() < end:
            if random.random() < 0.2:
                for words in ["MULTI"], command(), command(), ["EXEC"]:
                    server.call(*words)
            else:
                server.call(*command())
            time.sleep(random.expovariate(20))
    except OSError:
        time.sleep(0.1)

problem = ""
for _ in range(90):
    time.sleep(1)
    try:
        primary, replica = content("db"), content("replica")
        problem = "\n".join(f"{key}: {primary[key]} and {replica[key]}" for key in primary if primary[key] != replica[key])
    except OSError as error:
        problem = repr(error)
    if not problem:
        sys.exit()
sys.exit(f"after 90 s the primary and its replica differ:\n{problem}")
