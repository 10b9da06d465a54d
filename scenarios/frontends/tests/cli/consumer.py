"""A queue, and a consumer that handles the loss of its connection in the way that its argument names."""
import socket
import sys
import threading
import time


def serve() -> None:
    listener = socket.create_server(("0.0.0.0", 7000))
    connections = []
    while True:
        connections.append(listener.accept())


def consume(mode: str) -> None:
    with socket.create_connection(("queue", 7000)) as queue:
        queue.sendall(b"SUBSCRIBE <b>orders\n")
        try:
            queue.recv(1)
        except OSError:
            if mode != "gives-up":
                raise


if sys.argv[1] == "queue":
    serve()
time.sleep(1)
threading.Thread(target=consume, args=[sys.argv[1]], name="consumer").start()
time.sleep(9999)
