"""A mock of a payment provider. It ignores a charge whose idempotency key it has seen."""
import time
from web import serve

charges = {}


def handle(method, path, body):
    if method == "GET":
        return list(charges.values())
    key = body.get("key", len(charges))
    if key not in charges:
        charges[key] = body["order"]
        print("charged", body["order"])
    time.sleep(0.1)


serve(9000, handle)
