import socket
from workload import run


def evaluate(host: str, code: str) -> str:
    with socket.create_connection((host, 3302), 3) as server:
        server.sendall(f"box.space.kv:{code}[2]\n".encode())
        answer = next(line for line in server.makefile() if line.startswith("- "))
    assert "error" not in answer, answer
    return answer[2:].strip()


run(["db"], lambda host, value: evaluate(host, f"put{{1, '{value}'}}"), lambda host: evaluate(host, "get(1)"))
