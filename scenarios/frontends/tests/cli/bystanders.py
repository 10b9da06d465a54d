"""A service whose worker stops when its queue loses power, next to a harmless bystander.

The arguments are the worker's behaviour and the bystander, or `queue`, or `load`.
"""
import os
import socket
import sys
import time
from contextlib import suppress
from threading import Event, Thread

has_bad_request = Event()


def spawn(function, *arguments) -> None:
    Thread(target=function, args=arguments).start()


def answer(client: socket.socket) -> None:
    while request := client.recv(99):
        time.sleep(0 if request == b"PING\n" else 0.5)
        client.sendall(b"OK\n")


def work(verb: bytes = b"TAKE jobs\n", timeout=None) -> None:
    with socket.create_connection(("queue", 7000), timeout) as queue:
        while True:
            queue.sendall(verb)
            queue.recv(99)


def hangs() -> None:
    work()


def hangs_elsewhere() -> None:
    work(b"POLL mail\n")


def raises() -> None:
    work(timeout=1)


def raises_elsewhere() -> None:
    work(timeout=1)


def quits() -> None:
    with suppress(OSError):
        work(timeout=1)


def exits() -> None:
    has_bad_request.wait()
    time.sleep(3)
    print("the journal is full", file=sys.stderr)
    os._exit(3)


def idle() -> None:
    queue = socket.create_connection(("queue", 7000))
    queue.sendall(b"PING\n")
    while queue.recv(99):
        pass


def handle(client: socket.socket) -> None:
    with client:
        if client.recv(99) == b"BAD":
            has_bad_request.set()
            if sys.argv[2] in ("thread", "pool"):
                raise ValueError("bad request")
        client.sendall(b"OK")


def serve(handler) -> None:
    while True:
        handler(listener.accept()[0])


if sys.argv[1] == "load":
    for request in [b"GOOD", b"BAD", b"GOOD"]:
        with socket.create_connection(("app", 7000)) as app:
            app.sendall(request)
            app.recv(99)
        time.sleep(10)
    sys.exit(69)
listener = socket.create_server(("0.0.0.0", 7000))
if sys.argv[1] == "queue":
    serve(lambda client: spawn(answer, client))
time.sleep(0.5)
spawn(globals()[sys.argv[1]])
if sys.argv[2] == "idle":
    spawn(idle)
for _ in range(2):
    spawn(serve, handle if sys.argv[2] == "pool" else lambda client: spawn(handle, client))
time.sleep(9999)
