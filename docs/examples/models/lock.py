"""A model of named locks whose fencing tokens must increase."""
import json, sys


def step(state: dict, op: dict) -> dict:
    if op.get("output") is False:  # A refused request changes nothing.
        return {"states": [state]}
    if op["op"] == "release":
        if state["holder"] != op["client"]:
            return {"states": [], "reason": "the client does not hold the lock"}
        return {"states": [{**state, "holder": None}]}
    # If the outcome is unknown, assume the lowest possible token.
    fence = op["output_fields"]["fence"] if "output" in op else state["fence"] + 1
    if fence <= state["fence"]:
        return {"states": [], "reason": f"the token must be above {state['fence']}"}
    if state["holder"] is not None:
        return {"states": [], "reason": f"client {state['holder']} holds the lock"}
    return {"states": [{"holder": op["client"], "fence": fence}]}


for line in sys.stdin:
    q = json.loads(line)
    if q["type"] == "init":
        answer = {"protocol": 2, "state": {"holder": None, "fence": 0}, "independent": True, "clients": True}
    else:
        answer = step(q["state"], q)
    print(json.dumps(answer), flush=True)
