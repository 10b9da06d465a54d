import json, sys
for line in sys.stdin:
    q = json.loads(line)
    if q["type"] == "init":
        answer = {"protocol": 2, "state": 0}
    elif q["op"] == "raise":
        answer = {"states": [max(q["state"], q["value"])]}
    else:  # A read. It has no "output" if its outcome is unknown.
        answer = {"states": [q["state"]] if q.get("output", q["state"]) == q["state"] else []}
    print(json.dumps(answer), flush=True)
