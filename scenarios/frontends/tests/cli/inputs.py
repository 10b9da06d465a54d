"""An adapter that keeps a store or logs in its own memory. Its argument names a sabotage."""
import json, sys

bug, data = sys.argv[1], {}


def perform(op, key=None, value=None, offset=None, to=None, final=False, **rest):
    if op == "get":
        return {"output": data.get(key)}
    if op == "put":
        data[key] = value[:4096] if bug == "truncates" else value
    elif op == "append":
        data[key] = data.get(key, "") + value * (2 if bug == "appends-twice" else 1)
    elif op == "delete" and bug != "no-delete":
        data.pop(key, None)
    elif op == "clear" and bug != "no-clear":
        data.clear()
    elif op == "cas":
        swaps = data.get(key) == rest["from"] or bug == "blind-cas"
        data.update({key: value} if swaps else {})
        return {"ok": swaps}
    elif op == "scan":
        to += {"short-scan": -1, "long-scan": 1}.get(bug, 0)
        return {"output": [entry for entry in data.items() if rest["from"] <= entry[0] < to]}
    elif op == "send":
        log = data.setdefault(key, [])
        log.append([3 * len(log), value])
        return {"output": str(log[-1][0]) if bug == "quotes" else log[-1][0]}
    elif op == "poll":
        hidden = {("skips", False): 3, ("loses-head", True): 0}.get((bug, final))
        return {"output": [pair for pair in data.get(key, []) if offset <= pair[0] != hidden][:2]}
    return {}


for number, line in enumerate(sys.stdin, 1):
    answer = {"type": "fail"} if number % 31 == 0 else perform(**json.loads(line))
    print(json.dumps({"error": "no reply"} if number % 23 == 0 else answer), flush=True)
