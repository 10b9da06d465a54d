"""Passes each operation on to the server that leads."""

import io
import random
import socket
import sys

REFUSED = '{"type":"fail"}'
servers: dict[str, io.TextIOWrapper] = {}


def ask(host: str, line: str) -> str:
    failure = REFUSED
    try:
        if not (server := servers.pop(host, None)):
            with socket.create_connection((host, 7000), 0.2) as connection:
                connection.settimeout(1)
                server = connection.makefile("rw")
        failure = '{"error":"no answer"}'
        print(line, end="", file=server, flush=True)
        if (answer := server.readline()).endswith("\n"):
            servers[host] = server
            return answer.strip()
    except OSError:
        pass
    return failure


hosts = [socket.gethostbyname(name) for name in sys.argv[1].split(",")]
for line in sys.stdin:
    # A client must also meet a leader that has been deposed.
    if random.random() < 0.2:
        random.shuffle(hosts)
    for _ in hosts:
        answer = ask(hosts[0], line)
        if answer == REFUSED or "error" in answer:
            hosts.append(hosts.pop(0))
        if answer != REFUSED:
            break
    print(answer, flush=True)
