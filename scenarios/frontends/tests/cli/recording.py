"""An adapter whose cluster is a folder, which its address names. Its second argument selects a fault."""
import fcntl, json, os, sys, time
from pathlib import Path

store, fault = Path(sys.argv[1]), sys.argv[2]
Path("arguments").write_text(" ".join(sys.argv[3:]))


def row(key: int) -> Path:
    return store / str({"ignores-keys": 0, "ten-rows": key % 10}.get(fault, key))


def read(key: int) -> list[int]:
    path = row(key)
    return [int(word) for word in path.read_text().split()] if path.exists() and fault != "forgets" else []


def write(key: int, value: int) -> int:
    with row(key).open("a") as file:
        print(value, file=file)
    return value


def perform(op: dict) -> dict:
    if op["op"] == "txn":
        return {"txn": [[verb, key, read(key) if verb == "r" else write(key, value)] for verb, key, value in op["txn"]]}
    if "value" in op:
        write(op["key"], op["value"])
        return {"type": "fail"} if fault == "lies" and op["value"] % 2 else {}
    return {"output": read(op["key"]) if op["op"] == "read" else [None, *read(op["key"])][-1]}


for count, line in enumerate(sys.stdin):
    op = json.loads(line)
    if fault == "loses-a-key" and not Path("lost").exists() and next(Path().glob("history-*")).read_text().count('"phase":') > 1:
        Path("lost").touch()
        for path in store.glob("*002"):
            path.write_text("")
    if fault == "shared" and count == 40:
        for path in store.iterdir():
            path.write_text("987654321\n")
    if fault == "down" or fault == "no-final" and "final" in op or fault == "read-only" and "value" in op:
        answer = {"type": "fail", "error": "unavailable"}
    else:
        with open("lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            answer = perform(op)
    if fault == "hangs" and count == 20:
        Path("pid").write_text(f"{os.getpid()}\n")
        time.sleep(600)
    print("a line of the log")
    print("{oops" if fault == "babbles" else json.dumps(answer))
