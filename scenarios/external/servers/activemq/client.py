"""Sends persistent messages by STOMP, and looks at the first one."""
import socket
from workload import run


def call(host: str, frame: str) -> str:
    with socket.create_connection((host, 61613), 3) as server:
        server.sendall(f"CONNECT\n\n\0{frame}\0".encode())
        ends = (line for line in server.makefile() if "\0" in line or line.startswith("ERROR"))
        _, answer = next(ends), next(ends)
    assert not answer.startswith("ERROR")
    return answer.strip("\0\n")


run(
    ["db"],
    lambda host, value: call(host, f"SEND\ndestination:/queue/x\npersistent:true\nreceipt:1\n\n{value}"),
    lambda host: call(host, "SUBSCRIBE\ndestination:/queue/x\nack:client\n\n"),
)
