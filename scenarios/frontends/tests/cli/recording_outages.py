"""An adapter of a map in a folder. Arguments: its address, a Python condition for an outage, and its symptom."""
import fcntl, json, sys, time
from pathlib import Path

address, condition, symptom = sys.argv[1:]
for count, line in enumerate(sys.stdin):
    op = json.loads(line)
    path, write, history = Path(str(op["key"])), "value" in op, Path("h").read_text()
    values = path.read_text().split() if path.exists() else []
    recovered = '"recovered"' in history
    if eval(condition):
        if symptom == "closes":
            sys.exit("connection reset")
        time.sleep(600 if symptom == "hangs" else 0)
        print('{"type": "fail", "error": "refused"}')
        continue
    with path.open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        if write:
            print(op["value"], file=file)
        file.seek(0)
        answer = {} if write else {"output": [None, *map(int, file.read().split())][-1]}
    print(json.dumps(answer))
