"""Keeps each log below a prefix in etcd. A poll watches from a revision, and lists the keys if that is compacted."""
import base64, http.client, json, sys
from collections.abc import Iterator
from contextlib import closing


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def replies(path: str, body: dict) -> Iterator[dict]:
    with closing(http.client.HTTPConnection(sys.argv[1], 2379, timeout=0.6)) as server:
        server.request("POST", "/v3/" + path, json.dumps(body))
        for line in server.getresponse():
            reply = json.loads(line)
            result = reply.get("result", reply)
            if "header" not in result:  # Only a success has one.
                raise OSError(reply)
            yield result


def poll(log: int, revision: int) -> list[dict]:
    keys = {"key": encode(f"{log}/"), "range_end": encode(f"{log}0")}
    listed = next(replies("kv/range", keys | {"min_mod_revision": revision, "sort_target": "MOD"})).get("kvs", [])
    if listed:
        for reply in replies("watch", {"create_request": keys | {"start_revision": revision}}):
            if "events" in reply:
                return [event["kv"] for event in reply["events"]]
            if "compact_revision" in reply:
                break
    return listed


def perform(op: dict) -> object:
    if op["op"] == "send":
        put = {"key": encode("{key}/{value}".format(**op)), "value": encode(str(op["value"]))}
        return int(next(replies("kv/put", put))["header"]["revision"])
    return [[int(it["mod_revision"]), int(base64.b64decode(it["value"]))] for it in poll(op["key"], op["offset"] or 1)]


for line in sys.stdin:
    try:
        answer = {"output": perform(json.loads(line))}
    except (OSError, StopIteration, ValueError, http.client.HTTPException) as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
