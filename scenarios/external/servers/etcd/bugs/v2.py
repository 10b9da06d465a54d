"""Performs puts and gets with version 2 of the API. Arguments: the member, and the query of a read."""
import http.client, json, sys

NO_SUCH_KEY = 100


def perform(op: dict) -> dict:
    server = http.client.HTTPConnection(sys.argv[1], 2379, timeout=1)
    query = f"value={op['value']}" if op["op"] == "put" else sys.argv[2]
    server.request(op["op"].upper(), f"/v2/keys/{op['key']}?{query}")
    reply = json.load(server.getresponse())
    if "node" not in reply:
        return {"output": None} if reply.get("errorCode") == NO_SUCH_KEY else {"error": str(reply)}
    return {} if op["op"] == "put" else {"output": int(reply["node"]["value"])}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except OSError as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
