"""A store with a log, or without an argument its adapter. The variable BUG names what either does wrong."""
import json, os, socket, sys, time

BUG = os.environ.get("BUG")


def send(line: str) -> str:
    try:
        with socket.create_connection(("db", 7000)) as server:
            server.sendall(line.encode())
            return server.makefile().readline().strip() or '{"error":"no answer"}'
    except OSError:
        return '{"error":"no connection"}'


def adapter() -> None:
    latest_puts: dict[int, str] = {}
    for line in sys.stdin:
        op, answer = json.loads(line), send(line)
        if op["op"] == "put":
            if BUG == "repeats-puts" and op["key"] in latest_puts:
                send(latest_puts[op["key"]])
            latest_puts[op["key"]] = line
        print(answer, flush=True)


def sync(log: int) -> None:
    while True:
        try:
            return os.fsync(log)
        except OSError:
            time.sleep(0.1)


def serve() -> None:
    log, values = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND), {}
    # The recovery stops at the first record that is damaged.
    for record in os.read(log, 1 << 20).split(b"\0")[0].split(b"\n")[:-1]:
        values.update([json.loads(record)])
    listener = socket.create_server(("0.0.0.0", 7000))
    print("listening", flush=True)
    while True:
        with listener.accept()[0] as peer:
            op = json.loads(peer.makefile().readline())
            if op["op"] == "put":
                os.write(log, json.dumps([op["key"], op["value"]]).ljust(4095).encode() + b"\n")
                sync(log)
                values[op["key"]] = op["value"]
            answer = {"output": values.get(op["key"])} if op["op"] == "get" else {}
            peer.sendall(json.dumps(answer).encode() + b"\n")


serve() if sys.argv[1:] else adapter()
