"""A queue, a worker that takes a job before it has done it, and an audit."""
import json, socket, struct, sys, time


def ask(request):
    # The frame is binary, and the value comes long after its beginning.
    with socket.create_connection(("queue", 7)) as connection:
        connection.sendall(bytes(300) + struct.pack(">I", len(request)) + request.encode())
        return connection.recv(999).decode()


if sys.argv[1] == "queue":
    jobs = ["order-1", "order-10", "order-100"]
    unpaid = list(jobs)
    server = socket.create_server(("", 7))
    print("ready", flush=True)
    while True:
        with server.accept()[0] as connection:
            verb, _, order = connection.recv(999)[304:].decode().partition(" ")
            if verb == "paid":
                unpaid.remove(order)
            elif verb == "take" and jobs:
                connection.sendall(jobs.pop(0).encode())
            elif verb == "list":
                connection.sendall(json.dumps(unpaid).encode())
elif sys.argv[1] == "worker":
    time.sleep(1)
    while order := ask("take"):
        ask(f"lock {order}")
        print(json.dumps({"level": "info", "msg": "charging", "order": order}), flush=True)
        time.sleep(0.1)
        print("calling <b>the bank</b>", flush=True)
        time.sleep(1)
        ask(f"paid {order}")
    time.sleep(999)
elif unpaid := json.loads(ask("list")):
    print("____ test_paid ____")
    print(f"E   assert ({{'order-1': 'paid', ...}} and {unpaid} == []")
    print("==== warnings summary ====" + "\nno cache in /usr/lib/python3" * 30)
    sys.exit("FAILED t.py::test_paid - assert...")
