"""Performs puts and gets. Arguments: the server, and the query of a read."""
import http.client, json, sys


def perform(op: dict) -> dict:
    server = http.client.HTTPConnection(sys.argv[1], 8500, timeout=0.5)
    if op["op"] == "put":
        server.request("PUT", f"/v1/kv/{op['key']}", b"%d" % op["value"])
        return {} if server.getresponse().read().strip() == b"true" else {"error": "refused"}
    server.request("GET", f"/v1/kv/{op['key']}?{sys.argv[2]}")
    reply = server.getresponse()
    if reply.status == 404:
        return {"output": None}
    return {"output": int(reply.read())} if reply.status == 200 else {"error": reply.reason}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except OSError as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
