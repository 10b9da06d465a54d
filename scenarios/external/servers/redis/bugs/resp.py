"""A connection in the protocol of Redis."""
import socket
from typing import Any


class Refused(OSError):
    """The server has answered with an error."""


class Connection:
    def __init__(self, host: str, timeout: float = 1) -> None:
        with socket.create_connection((host, 6379), timeout) as connection:
            self.stream = connection.makefile("rwb")

    def call(self, *words: object) -> Any:
        parts = [f"${len(str(word))}\r\n{word}\r\n" for word in words]
        self.stream.write(f"*{len(parts)}\r\n{''.join(parts)}".encode())
        self.stream.flush()
        return self.reply()

    def reply(self) -> Any:
        line = self.stream.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("closed")
        kind, rest = line[0], line[1:-2]
        if kind == "-":
            raise Refused(rest)
        if kind in "+:":
            return rest if kind == "+" else int(rest)
        if rest == "-1":
            return None
        if kind == "*":
            return [self.reply() for _ in range(int(rest))]
        text = self.stream.read(int(rest) + 2)
        if len(text) < int(rest) + 2:
            raise ConnectionError("closed")
        return text[:-2].decode(errors="replace")
