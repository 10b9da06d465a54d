"""Passes each operation to one server, and after a refusal to the next. Usage: adapter.py NUMBER HOST,HOST,..."""
import json, socket, sys
from typing import Any, TextIO

BURST = 24
first, hosts = int(sys.argv[1]), sys.argv[2].split(",")
connections: dict[str, TextIO] = {}


def connect(host: str) -> TextIO:
    return socket.create_connection((host, 7000), timeout=0.6).makefile("rw")


def ask(host: str, op: dict[str, Any]) -> dict[str, Any]:
    try:
        stream = connections.pop(host, None) or connect(host)
    except OSError:
        return {"type": "fail"}
    try:
        print(json.dumps(op), file=stream, flush=True)
        answer = json.loads(stream.readline())
    except (OSError, ValueError) as error:
        return {"error": repr(error)}
    connections[host] = stream
    return answer


def burst(host: str) -> dict[str, Any]:
    """Sends many reads at once. Each becomes an entry of the log, but none changes the list."""
    try:
        for stream in [connect(host) for _ in range(BURST)]:
            print('{"op":"read"}', file=stream, flush=True)
    except OSError as error:
        return {"error": repr(error)}
    return {}


for op in map(json.loads, sys.stdin):
    for turn in range(len(hosts)):
        host = hosts[(first + turn) % len(hosts)]
        answer = burst(host) if op["op"] == "burst" else ask(host, op)
        if answer.get("type") != "fail":
            break
    print(json.dumps(answer), flush=True)
