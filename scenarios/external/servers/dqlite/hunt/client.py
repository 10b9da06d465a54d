"""An adapter for dqlite's demo. Reads may be stale by design, so only the final ones are performed."""
import http.client, json, sys

server = http.client.HTTPConnection(sys.argv[1], 8001, timeout=1)


def perform(op: dict) -> dict:
    if op["op"] == "get" and not op.get("final"):
        return {"type": "fail"}
    server.request(op["op"].upper(), f"/{op['key']}", str(op.get("value", "")))
    response = server.getresponse()
    text = response.read().decode()
    if response.status != 200:
        return {"output": None} if "no rows" in text else {"error": text}
    return {"output": int(text)} if op["op"] == "get" else {}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        server.close()
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
