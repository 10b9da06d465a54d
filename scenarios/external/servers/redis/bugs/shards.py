"""Asks random nodes of a cluster for its shards, none of which may list a range of slots twice."""
import random, sys, time
from resp import Connection

answers = 0
while answers < 40:
    time.sleep(0.25)
    host = f"db{random.randint(1, 6)}"
    try:
        shards: list[list] = Connection(host).call("CLUSTER", "SHARDS")
    except OSError:
        continue
    answers += 1
    for _, bounds, *_ in shards:
        if len(set(bounds[::2])) < len(bounds[::2]):
            sys.exit(f"{host} repeats slots: {bounds}")
