"""Performs operations on Nomad variables. Reads go through the Raft log, since a plain GET may be stale."""
import http.client, json, sys

server = http.client.HTTPConnection(sys.argv[1], 4646, timeout=1.5)


def call(method: str, path: str, value: str | None = None) -> tuple[bool, dict]:
    server.request(method, "/v1/var/" + path, value and json.dumps({"Items": {"v": value}}))
    reply = server.getresponse()
    body = reply.read()
    if reply.status not in (200, 204, 409):
        raise OSError(body.decode())
    return reply.status != 409, json.loads(body or "{}")


def perform(op: dict) -> dict:
    key = f"k{op['key']}"
    if op["op"] in ("put", "delete"):
        done, _ = call(op["op"].upper(), key, op.get("value"))
        return {} if done else {"error": "conflict"}
    # No variable has the index 1, and the conflict contains the current value.
    _, current = call("PUT", key + "?cas=1", "never")
    value = (current.get("Items") or {}).get("v")
    if op["op"] == "get":
        return {"output": value}
    if value != op["from"]:
        return {"ok": False}
    done, _ = call("PUT", f"{key}?cas={current['ModifyIndex']}", op["value"])
    return {"ok": True} if done else {"type": "fail"}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        server.close()
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
