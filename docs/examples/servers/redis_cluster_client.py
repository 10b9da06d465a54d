"""Performs puts and gets on Redis Cluster, and follows its redirections."""
import json, re, socket, sys

ADDRESS = re.compile(r"\[?(.+?)]?(?::(\d+))?")  # HOST or HOST:PORT


def perform(op: dict) -> dict:
    command = "SET k{key} {value}" if op["op"] == "put" else "GET k{key}"
    address, is_asking = sys.argv[1], False
    for _ in range(4):
        host, port = ADDRESS.fullmatch(address).groups()
        with socket.create_connection((host, port or 6379), timeout=0.5) as server, server.makefile() as lines:
            server.sendall(("ASKING\n" * is_asking + command.format(**op) + "\n").encode())
            if is_asking:
                lines.readline()
            match lines.readline().split():
                case ["+OK"]:
                    return {}
                case ["$-1"]:
                    return {"output": None}
                case [length] if length.startswith("$") and (value := lines.readline()).endswith("\n"):
                    return {"output": int(value)}
                case ["-MOVED" | "-ASK" as redirection, _, address]:
                    is_asking = redirection == "-ASK"
                case ["-CLUSTERDOWN" | "-LOADING", *_] as words:
                    return {"type": "fail", "error": " ".join(words)}
                case words:
                    return {"error": " ".join(words) or "no reply"}
    return {"type": "fail", "error": "too many redirections"}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, ValueError) as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
