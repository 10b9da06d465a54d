"""The workload and the audit of story.toml. Fill in submit() and audit()."""
import http.client
import itertools
import json
import os
import re
import sys
import threading
import time
import traceback
from collections import Counter
from typing import Any, Callable, Iterable, Iterator, NoReturn, Optional
from urllib.parse import urlsplit

API = "http://app:8000"
SENDERS = 3  # Each sends one piece of work a second.
RESUME_WITHIN = 30  # The seconds in which new work must be done after the recovery.
FINISH_WITHIN = 100  # The same for work from the time of the faults, which may need a redelivery.


def submit(id: str) -> object:
    """Sends one piece of work. After a fault it is called again with the same id."""
    not_filled_in("submit")  # Delete this line, and adapt the request.
    reply = request("PUT", f"{API}/orders/{id}", {"amount": 5})
    not_mixed_up(id, reply)
    return id  # If the server assigns the id, return the one from its response.


def audit() -> None:
    """Checks that each id in the list `acknowledged` took effect exactly once."""
    not_filled_in("audit")  # Delete this line, and adapt the request.
    exactly_once(request("GET", f"{API}/orders"))


# You do not need to read or change the rest of this file.

GIVE_UP = 240  # Work is lost after this many seconds, which must be less than the story's `deadline`.
STOPPED = 69  # With these two exit codes, Stormglass tells failures apart by the state of the application.
LATE = 75
PROBE = "order-99"  # This work is sent after the faults, to see whether the service still runs.
UNAVAILABLE = (OSError, http.client.HTTPException)
acknowledged: list[str] = []


class Missing(AssertionError):
    def __init__(self, ids: list[str]) -> None:
        super().__init__(ids[:10])
        self.ids = ids


def exactly_once(done: Iterable[object]) -> None:
    """Compares a list of ids with the acknowledged ones."""
    counts = Counter(str(id) for id in done)
    if repeated := sorted(id for id in counts if counts[id] > 1):
        fail(f"done more than once: {repeated}")
    if missing := list(Counter(acknowledged) - counts):
        raise Missing(missing)


def not_mixed_up(id: str, reply: object) -> None:
    """Fails if a reply names other work, but not its own."""
    named = re.findall(r"order-\d+", str(reply))
    if named and id not in named:
        fail(f"got the reply to another request: {[id, named[0]]}")


def request(method: str, url: str, body: object = None, headers: Optional[dict[str, str]] = None) -> Any:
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


def say(line: str) -> None:
    os.write(1, f"{line}\n".encode())  # A single write keeps the lines of threads apart.


def fail(message: str, code: int = 1) -> NoReturn:
    os.write(2, f"AssertionError: {message}\n".encode())
    os._exit(code)


def not_filled_in(function: str) -> None:
    say(f"1..0 # SKIP fill in {function}() in workload.py")  # This makes the run undecided.
    os._exit(0)


def retry(action: Callable[[], None], until: float, errors: tuple = UNAVAILABLE) -> Optional[Exception]:
    """Repeats an action with growing pauses. Returns its last error if the time is up."""
    began = time.monotonic()
    last = ""
    while True:
        try:
            return action()
        except errors as error:
            if time.monotonic() >= until:
                return error
            if isinstance(error, UNAVAILABLE) and str(error) != last:
                say(f"retrying: {(last := str(error))}")
        time.sleep(max(0.3, min((time.monotonic() - began) / 8, until - time.monotonic())))


def send(id: str) -> None:
    result = submit(id)
    assigned = str(id if result is None else result)
    acknowledged.append(assigned)
    say(f"acknowledged {id}" + ("" if assigned == id else f" as {assigned}"))


def keep_sending(numbers: Iterator[int]) -> None:
    try:
        for number in numbers:
            id = f"order-{number}"
            say(f"sending {id}")
            retry(lambda: send(id), float("inf"))
            time.sleep(1)
    except Exception:
        traceback.print_exc()
        os._exit(1)


def run_audit(log: str) -> None:
    answered = dict(re.findall(r"^acknowledged (\S+)(?: as (.*))?$", log, re.M))
    acknowledged.extend(assigned or id for id, assigned in answered.items())
    pending = [id for id in re.findall(r"^sending (\S+)$", log, re.M) if id not in answered]
    began = time.monotonic()
    end = began + GIVE_UP
    late: list[str] = []

    def wait_for(check: Callable[[], None], limit: int, what: str, setting: str) -> Optional[Exception]:
        """Repeats a check until it passes, and notes if that is late. Returns its error if it never does."""
        errors = (AssertionError, *UNAVAILABLE)
        overdue = retry(check, min(end, began + limit), errors)
        error = overdue and retry(check, end, errors)
        if isinstance(error, UNAVAILABLE):
            fail("stopped: requests still fail long after the faults", STOPPED)
        if overdue:
            ids = overdue if isinstance(overdue, Missing) else []
            took = f"{time.monotonic() - began:.0f} s, not {limit} s"
            late.append(f"late: {what} took {took}; to allow that, raise {setting} or `recovery`: {ids}")
        return error

    earlier = len(acknowledged)

    def does_new_work() -> None:
        if len(acknowledged) == earlier:
            send(PROBE)
        try:
            audit()
        except AssertionError as error:
            if isinstance(error, Missing) and acknowledged[earlier] in error.ids:
                raise

    if error := wait_for(does_new_work, RESUME_WITHIN, "new work", "RESUME_WITHIN"):
        fail(f"stopped: new work is accepted but not done: {error}", STOPPED)
    for id in pending:
        if retry(lambda: send(id), end):
            fail(f"stopped: an interrupted request never succeeds: {[id]}", STOPPED)
    error = wait_for(audit, FINISH_WITHIN, "earlier work", "FINISH_WITHIN")
    if isinstance(error, Missing):
        fail(f"acknowledged but lost, still missing after {GIVE_UP} s: {error}")
    if error:
        raise error
    if late:
        fail(late[0], LATE)


if sys.argv[1] == "workload":
    counter = itertools.count(100)
    senders = [threading.Thread(target=keep_sending, args=[counter]) for _ in range(SENDERS)]
    for sender in senders:
        sender.start()
    senders[0].join()
else:
    run_audit(sys.stdin.read())
