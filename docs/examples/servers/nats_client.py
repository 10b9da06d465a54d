"""Publishes numbers to a JetStream stream with three replicas, and reads it message by message."""
import base64, json, os, re, socket, sys

NO_SUCH_MESSAGE = 10037
host, port = re.fullmatch(r"\[?(.+?)]?(?::(\d+))?", sys.argv[1]).groups()  # HOST or HOST:PORT
streams = {"set"}  # The story creates this one. Each key that `record` gives needs another.


def perform(op: dict) -> dict:
    def request(subject: str, body: object) -> dict:
        inbox, text = os.urandom(8).hex(), json.dumps(body)
        print(f"SUB {inbox} {inbox}\r\nPUB {subject} {inbox} {len(text)}\r\n{text}\r", file=server, flush=True)
        reply = json.loads(next(server.readline() for line in server if line.startswith("MSG " + inbox)))
        if reply.get("error", {}).get("err_code") not in (None, NO_SUCH_MESSAGE):
            raise OSError(reply["error"])
        return reply

    server = socket.create_connection((host, port or 4222), timeout=1).makefile("rw")
    server.write('CONNECT {"verbose":false}\r\n')
    name = f"set{op.get('key', '')}"
    if op["op"] == "create" or name not in streams:
        request(f"$JS.API.STREAM.CREATE.{name}", {"name": name, "num_replicas": 3})
        streams.add(name)
    if op["op"] == "read":
        last = request(f"$JS.API.STREAM.INFO.{name}", {})["state"]["last_seq"]
        found = [request(f"$JS.API.STREAM.MSG.GET.{name}", {"seq": n + 1}).get("message") for n in range(last)]
        return {"output": [int(base64.b64decode(message["data"])) for message in found if message]}
    if op["op"] == "add":
        request(name, op["value"])
    return {}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, StopIteration, ValueError) as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
