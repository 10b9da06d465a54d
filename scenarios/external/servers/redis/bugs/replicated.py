"""Adds elements of 100 bytes to a set at the primary, waits for the replica, and reads the set there."""
import json, sys
from resp import Connection


def perform(op: dict) -> dict:
    if op["op"] == "read":
        elements = [text.rstrip(".") for text in Connection("replica").call("SMEMBERS", "set")]
        return {"output": [int(text) if text.isdigit() else text for text in elements]}
    primary = Connection("primary")
    primary.call("SADD", "set", str(op["value"]).ljust(100, "."))
    return {} if primary.call("WAIT", 1, 500) else {"error": "not replicated"}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except OSError as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
