"""Keeps a set in Redis Cluster. Argument: the replicas to wait for."""
import json, random, sys
from resp import Connection

# One key for each third of the slots.
SLOTS = {"b": 3300, "c": 7365, "a": 15495}
primaries: dict[str, Connection] = {}


def find_primary(slot: int) -> str:
    ranges = Connection(f"db{random.randint(1, 6)}", 0.3).call("CLUSTER", "SLOTS")
    return next(primary[0] for first, last, primary, *_ in ranges if first <= slot <= last)


def primary(key: str) -> Connection:
    if key not in primaries:
        primaries[key] = Connection(find_primary(SLOTS[key]), 0.5)
    return primaries[key]


def perform(op: dict) -> dict:
    if op["op"] == "read":
        return {"output": [int(value) for key in SLOTS for value in primary(key).call("SMEMBERS", key)]}
    key = random.choice(list(SLOTS))
    primary(key).call("SADD", key, op["value"])
    return {} if primary(key).call("WAIT", sys.argv[1], 300) >= int(sys.argv[1]) else {"error": "not replicated"}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, StopIteration) as error:
        primaries.clear()
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
