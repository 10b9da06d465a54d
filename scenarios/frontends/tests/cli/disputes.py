"""A store that forgets its data at a restart, in the way that its argument names; without an argument, its adapter."""
import json, os, socket, sys, time


def adapter():
    for line in sys.stdin:
        try:
            with socket.create_connection(("db", 7000)) as server:
                # Each value is divided among several segments.
                server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for start in range(0, len(line), 7):
                    server.sendall(line[start:start + 7].encode())
                    time.sleep(0.001)
                answer = server.makefile().readline().strip()
        except OSError:
            answer = '{"type":"fail"}'
        print(answer or '{"error":"no answer"}', flush=True)


def forget(how):
    print("WARN discards <img src=x> \x1b]0;title", flush=True)
    if how == "deletes":
        os.remove("log")
    elif how == "replaces":
        open("new", "w").close()
        os.rename("new", "log")
    elif how == "overwrites":
        os.write(os.open("log", os.O_WRONLY), bytes(os.path.getsize("log")))
    elif how == "hangs":
        print("listening", flush=True)
        time.sleep(9999)
    else:
        os.truncate("log", 0)


def serve(how):
    listener, lists = socket.create_server(("0.0.0.0", 7000)), {}
    if os.path.exists("log"):
        forget(how)
    log = os.open("log", os.O_WRONLY | os.O_CREAT)
    if how == "unlinks":
        forget("replaces")
    os.fsync(os.open(".", os.O_RDONLY))

    def append(key, value):
        lists.setdefault(key, []).append(value)
        stored = value ^ 0x55555555 if how == "encrypts" else value
        # Each value lies across the boundary of two blocks.
        os.pwrite(log, stored.to_bytes(4, "little"), (os.fstat(log).st_size // 4096 + 1) * 4096 - 2)
        if how != "skips-syncs":
            os.fsync(log)

    print("listening", flush=True)
    while True:
        with listener.accept()[0] as peer:
            op, answer = json.loads(peer.makefile().readline()), {}
            if op["op"] == "read":
                answer["output"] = lists.get(0, [])
            elif op["op"] != "txn":
                for _ in range(2 if how == "repeats" else 1):
                    append(0, op["value"])
            else:
                for step in answer.setdefault("txn", op["txn"]):
                    if step[0] == "append":
                        append(step[1], step[2])
                    else:
                        step[2] = list(lists.get(step[1], []))
            peer.sendall(json.dumps(answer).encode() + b"\n")


serve(sys.argv[1]) if sys.argv[1:] else adapter()
