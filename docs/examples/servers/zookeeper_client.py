"""Keeps a set as the children of a znode, at one server. After an error it ends."""
import json, sys
from kazoo.client import KazooClient

server = KazooClient(sys.argv[1])
server.start()
for line in sys.stdin:
    op: dict = json.loads(line)
    path = f"/set{op.get('key', '')}"  # Only `record` gives a key.
    if op["op"] == "add":
        server.create(f"{path}/{op['value']}", makepath=True)
        print("{}", flush=True)
    else:
        server.sync(path)
        names = server.get_children(path) if server.exists(path) else []
        print(json.dumps({"output": [int(name) for name in names]}), flush=True)
