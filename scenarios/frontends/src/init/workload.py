"""The workload and the audit of story.toml. Fill in submit() and audit()."""
import http.client
import json
import sys
import time
from urllib.parse import urlsplit

API = "http://app:8000"
IDS = [f"order-{number}" for number in range(100, 140)]


def submit(id):
    """Sends one piece of work. After a fault it is called again with the same id."""
    not_filled_in("submit")  # Delete this line, and adapt the request.
    request("PUT", f"{API}/orders/{id}", {"amount": 5})
    return id  # If the server assigns the id, return the one from its response.


def audit():
    """Checks that each id in the list `acknowledged` took effect exactly once."""
    not_filled_in("audit")  # Delete this line, and adapt the request.
    exactly_once(request("GET", f"{API}/orders"))


def exactly_once(done):
    """Compares a list of ids with the acknowledged ones."""
    done = [str(id) for id in done]
    lost = [id for id in acknowledged if done.count(id) < acknowledged.count(id)]
    assert not lost, f"acknowledged but lost: {lost}"
    repeated = sorted({id for id in done if done.count(id) > 1})
    assert not repeated, f"done more than once: {repeated}"


def request(method, url, body=None, headers=None):
    """Returns the response as JSON or text. A 5xx status is retried, and a 4xx status fails."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=2)
    try:
        path = parts.path + (f"?{parts.query}" if parts.query else "")
        data = None if body is None else json.dumps(body)
        connection.request(method, path, data, {"Content-Type": "application/json", **(headers or {})})
        response = connection.getresponse()
        text = response.read().decode()
    finally:
        connection.close()
    if response.status >= 300:
        is_temporary = response.status >= 500 or response.status in (408, 429)
        raise (OSError if is_temporary else RuntimeError)(f"{method} {url}: {response.status} {text}")
    try:
        return json.loads(text)
    except ValueError:
        return text


def retry(action):
    while True:
        try:
            return action()
        except (OSError, http.client.HTTPException) as error:
            print(f"retrying: {error}", flush=True)
            time.sleep(0.3)


def not_filled_in(function):
    print(f"1..0 # SKIP fill in {function}() in workload.py")  # This makes the run undecided.
    sys.exit()


if sys.argv[1] == "workload":
    for id in IDS:
        result = retry(lambda: submit(id))
        print(f"acknowledged {id if result is None else result}", flush=True)
        time.sleep(0.25)  # Spread the work over the storm.
else:
    acknowledged = [line.split(" ", 1)[1].strip() for line in sys.stdin if line.startswith("acknowledged ")]
    if not acknowledged:
        not_filled_in("submit")
    for attempts_left in reversed(range(7)):  # Give background jobs 30 seconds to finish.
        try:
            retry(audit)
            break
        except AssertionError:
            if not attempts_left:
                raise
            time.sleep(5)
