"""Charges each unpaid order, and then marks it as paid."""
import time
from web import call

while True:
    try:
        for order in call("api:8000", "GET", "/unpaid"):
            print("charging", order)
            call("payments-mock:9000", "POST", "/charges", {"order": order})
            call("api:8000", "PUT", f"/paid/{order}")
    except OSError as error:
        print("will retry:", error)
    time.sleep(0.5)
