"""Performs puts and gets on Redis Cluster, and follows its redirections."""
import json, socket, sys


def perform(op: dict) -> dict:
    command = "SET k{key} {value}" if op["op"] == "put" else "GET k{key}"
    host, is_asking = sys.argv[1], False
    for _ in range(4):
        with socket.create_connection((host, 6379), timeout=0.5) as server, server.makefile() as lines:
            server.sendall(("ASKING\n" * is_asking + command.format(**op) + "\n").encode())
            if is_asking:
                lines.readline()
            match lines.readline().split():
                case ["+OK"]:
                    return {}
                case ["$-1"]:
                    return {"output": None}
                case [length] if length.startswith("$"):
                    return {"output": int(lines.readline())}
                case ["-MOVED" | "-ASK" as redirection, _, address]:
                    host, is_asking = address.split(":")[0], redirection == "-ASK"
                case ["-CLUSTERDOWN" | "-LOADING", *_]:
                    break
                case words:
                    return {"error": " ".join(words) or "no reply"}
    return {"type": "fail"}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, ValueError) as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
