"""A small key/value store and its adapter. MODE names a way in which it differs from the plain, correct one."""

import json
import os
import socket
import sys
import threading
from typing import TextIO

MODE = os.environ.get("MODE", "")


def load() -> dict[str, object]:
    lines = open("log").read().split("\n")[:-1] if os.path.exists("log") else []
    entries = [line.split(" ", 1) for line in lines if line.endswith(";")]
    if MODE == "forgets-deletes":
        entries = [entry for entry in entries if entry[1] != "null;"]
    return {key: json.loads(value[:-1]) for key, value in entries}


def serve(peer: TextIO, data: dict[str, object], log: int, lock: threading.Lock, has_restarted: bool) -> None:
    for line in peer:
        op = json.loads(line)
        key, reply = str(op.get("key")), "{}"
        with lock:
            if op["op"] == "compact":
                reply = '{"error":"not supported"}'
            elif op["op"] in ("get", "read"):
                reply = "?" if MODE == "garbles" and has_restarted else json.dumps({"output": data.get(key)})
            else:
                data[key] = op.get("value")
                os.write(log, f"\n{key} {json.dumps(data[key])};\n".encode())
                if MODE != "never-syncs":
                    os.fsync(log)
        print(reply, file=peer, flush=True)


def server() -> None:
    has_restarted = os.path.exists("log")
    data, log, lock = load(), os.open("log", os.O_WRONLY | os.O_APPEND | os.O_CREAT), threading.Lock()
    os.fsync(log)
    listener = socket.create_server(("", 7000))
    while True:
        peer = listener.accept()[0].makefile("rw")
        threading.Thread(target=serve, args=(peer, data, log, lock, has_restarted)).start()


def adapter(host: str) -> None:
    peer = socket.create_connection((host, 7000)).makefile("rw")
    for line in sys.stdin:
        print(line.strip(), file=peer, flush=True)
        if not (reply := peer.readline()):
            raise ConnectionError("the server has closed the connection")
        print(json.dumps(json.loads(reply)), flush=True)


if len(sys.argv) > 1:
    adapter(sys.argv[1])
else:
    server()
