"""Stores each value as a new blob, keeps its id in a local file, and deletes the blob that it replaces."""
import http.client, json, pathlib, random, sys


def call(method: str, host: str, path: str, body: str | None = None) -> tuple[int, str]:
    server = http.client.HTTPConnection(host, timeout=0.7)
    server.request(method, "/" + path, body)
    reply = server.getresponse()
    return reply.status, reply.read().decode(errors="replace")


def master(path: str) -> dict:
    status, body = call("GET", random.choice(sys.argv[1].split(",")) + ":9333", path)
    if status != 200:
        raise OSError(body)
    return json.loads(body)


def replicas(blob: str) -> list[str]:
    return [place["url"] for place in master("dir/lookup?volumeId=" + blob.split(",")[0])["locations"]]


def get(blob: str, final: bool) -> dict:
    replies = {host: call("GET", host, blob) for host in replicas(blob)}
    values = {body if status == 200 else None for status, body in replies.values()}
    if None in values:
        print(blob, {host: (status, body[:80]) for host, (status, body) in replies.items()}, file=sys.stderr)
        if not final:  # The volume may have moved since the lookup.
            return {"type": "fail"}
    return {"output": values.pop() if len(values) == 1 else "the replicas differ"}


def perform(op: dict) -> dict:
    entry = pathlib.Path(f"key{op['key']}")
    old = entry.read_text() if entry.exists() else ""
    if op["op"] == "get":
        return get(old, "final" in op) if old else {"output": None}
    new = ""
    if op["op"] == "put":
        place = master("dir/assign")
        new = place["fid"]
        status, body = call("PUT", place["url"], new + "?fsync=true", op["value"])
        if status != 201:
            raise OSError(body)
    entry.write_text(new)
    try:
        if old:
            call("DELETE", replicas(old)[0], old)
    except (OSError, http.client.HTTPException):
        pass  # The old blob is only garbage.
    return {}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        answer = {"type": "fail", "error": repr(error)}
    print(json.dumps(answer), flush=True)
