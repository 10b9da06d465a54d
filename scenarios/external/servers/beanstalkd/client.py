import socket
from workload import run


def call(host: str, command: str, expected: str) -> str:
    with socket.create_connection((host, 11300), 3) as server:
        server.sendall(f"{command}\r\nquit\r\n".encode())
        words = server.makefile().read().split()
    assert words[0] == expected, words
    return words[-1]


run(["db"], lambda host, value: call(host, f"put 0 0 9 {len(value)}\r\n{value}", "INSERTED"), lambda host: call(host, "peek-ready", "FOUND"))
