"""Repeats activities at each of three members, and then compares the members. Exits with 1 if a promise of etcd is broken.

Usage: activities.py API 'ACTIVITY...', where API is the first part of the JSON gateway's paths, and an activity a method of `Member`.
"""
import base64, http.client, json, os, random, sys, threading, time
from typing import Any, Callable, Iterator, NoReturn

Json = dict[str, Any]
HOSTS = ["db1", "db2", "db3"]
ALL_KEYS = {"key": "AA==", "range_end": "AA=="}
ROOT = {"name": "root", "password": "secret"}
ERRORS = (OSError, http.client.HTTPException)
SECONDS = 12


def fail(message: str) -> NoReturn:
    print(message, file=sys.stderr, flush=True)
    os._exit(1)


def encode(text: object) -> str:
    return base64.b64encode(str(text).encode()).decode()


def entry() -> Json:
    return {"key": encode(random.choice("xyz")), "value": encode(random.randrange(10**6))}


def parse(text: bytes) -> Json:
    answer = json.loads(text) if text.rstrip().endswith(b"}") else {"error": text}
    if "error" in answer or "Error" in answer or "code" in answer:
        raise OSError(answer)
    return answer.get("result", answer)


class Member:
    """One thread's connection to a member."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.connection = http.client.HTTPConnection(host, 2379)
        self.headers: dict[str, str] = {}
        self.next_revision = 0

    def send(self, method: str, timeout: float | None, fields: Json) -> http.client.HTTPResponse:
        self.connection.timeout = 1
        self.connection.request("POST", f"/{sys.argv[1]}/{method}", json.dumps(fields).encode(), self.headers)
        self.connection.sock.settimeout(timeout)
        return self.connection.getresponse()

    def call(self, method: str, timeout: float = 1, **fields: Any) -> Json:
        return parse(self.send(method, timeout, fields).read())

    def attempt(self, activity: Callable[["Member"], Any]) -> Any:
        """Returns `None` after an error."""
        try:
            if "auth" in names and not self.headers:
                self.headers = {"Grpc-Metadata-Token": self.call("auth/authenticate", **ROOT)["token"]}
            return activity(self)
        except ERRORS as error:
            print(activity.__name__, self.host, repr(error), file=sys.stderr)
            self.connection.close()
            if "auth token" in str(error):
                self.headers = {}
            return None

    def repeat(self, activity: Callable[["Member"], None]) -> None:
        while time.monotonic() < end:
            self.attempt(activity)
            time.sleep(random.uniform(0, 0.8))

    def revision(self) -> int:
        return int(self.call("kv/range", key=encode("x"))["header"]["revision"])

    def contents(self) -> str:
        answer = self.call("kv/range", **ALL_KEYS)
        keys = [f"{it['key']}@{it['mod_revision']}" for it in answer.get("kvs", [])]
        return f"revision {answer['header']['revision']} with {keys}"

    def events(self, start: int) -> Iterator[int]:
        """Yields the revisions of a new watch's events, and ends if they are compacted."""
        for line in self.send("watch", None, {"create_request": {**ALL_KEYS, "start_revision": start}}):
            answer = parse(line)
            if "compact_revision" in answer:
                self.next_revision = int(answer["compact_revision"])
                break
            yield from (int(event["kv"]["mod_revision"]) for event in answer.get("events", []))
        self.connection.close()

    def is_renewed(self, lease: str) -> bool:
        return "TTL" in self.call("lease/keepalive", 0.5, ID=lease)

    # Activities

    def put(self) -> None:
        self.call("kv/put", **entry())

    def insert(self) -> None:
        self.call("kv/put", key=encode(random.randrange(10**6)))

    def delete(self) -> None:
        answer = self.call("kv/deleterange", key=entry()["key"])
        if "deleted" in answer:
            deletions.add(int(answer["header"]["revision"]))

    def compact(self) -> None:
        time.sleep(random.uniform(0, 2))
        self.call("kv/compaction", revision=self.revision())

    def defragment(self) -> None:
        time.sleep(random.uniform(0, 2))
        self.call("maintenance/defragment")

    def transact(self) -> None:
        """Writes in a transaction that also reads, at the revision of an earlier read."""
        read = {"key": encode("x"), "revision": self.revision()}
        time.sleep(random.uniform(0, 0.3))
        self.call("kv/txn", success=[{"request_range": read}, {"request_put": entry()}])

    def watch(self) -> None:
        """Demands every revision once, in order. Resumes where the last watch has ended."""
        for revision in self.events(self.next_revision):
            if revision < self.next_revision:
                fail(f"the watch at {self.host} goes back from {self.next_revision - 1} to {revision}")
            if 0 < self.next_revision < revision:
                kind = "deletion" if self.next_revision in deletions else "event"
                fail(f"the watch at {self.host} skips the {kind} of revision {self.next_revision}")
            self.next_revision = revision + 1

    def watch_future(self) -> None:
        for revision in self.events(10**6):
            fail(f"the watch of a future revision at {self.host} gets revision {revision}")

    def lock(self, seconds: int = 2) -> None:
        """Demands that the key of a lock exists at the revision at which the lock is granted."""
        lease = self.call("lease/grant", TTL=seconds)["ID"]
        done = threading.Event()

        def keep_alive(member: Member) -> None:
            while not done.wait(0.5):
                member.attempt(lambda it: it.is_renewed(lease))

        threading.Thread(target=keep_alive, args=[Member(self.host)], daemon=True).start()
        try:
            granted = self.call("lock/lock", 10, name=encode("lock"), lease=lease)
            if "kvs" not in self.call("kv/range", 10, key=granted["key"], revision=granted["header"]["revision"]):
                fail(f"{self.host} grants a lock whose lease had expired")
            time.sleep(0.5)
        finally:
            done.set()
        self.call("lease/revoke", 10, ID=lease)

    def lock_long(self) -> None:
        self.lock(60)

    def renew(self) -> None:
        """Keeps a lease of 3 s alive, and turns to another member after an error."""
        lease = self.call("lease/grant", TTL=3)["ID"]
        member = self
        renewed = None
        while (sent := time.monotonic()) < end:
            is_alive = member.attempt(lambda it: it.is_renewed(lease))
            if is_alive:
                renewed = sent
                time.sleep(0.5)
            elif is_alive is None:
                member = Member(random.choice(HOSTS))
            elif renewed and time.monotonic() - renewed < 2:
                fail(f"a lease of 3 s has ended {time.monotonic() - renewed:.1f} s after it was renewed")
            else:
                return

    def expire(self) -> None:
        lease = self.call("lease/grant", TTL=60)["ID"]
        granted = time.monotonic()
        while time.monotonic() < end:
            time.sleep(1)
            age = time.monotonic() - granted
            answer = self.attempt(lambda it: it.call("kv/lease/timetolive", ID=lease))
            if answer and 63 < age + int(answer["TTL"]) < 100:  # a member that has just stepped down answers with centuries
                fail(f"a lease of 60 s that nobody renews has {answer['TTL']} s left after {age:.0f} s")

    def grant(self) -> None:
        lease = self.call("lease/grant", TTL=60)["ID"]
        member = Member(random.choice(HOSTS))
        if not member.is_renewed(lease):
            fail(f"{member.host} does not know the lease that {self.host} has just granted")

    def register(self, lease: int = 0) -> None:
        """Writes a key that expires."""
        lease = self.call("lease/grant", TTL=2, ID=str(lease))["ID"]
        self.call("kv/put", key=encode(lease), lease=lease)

    def register_own_id(self) -> None:
        self.register(random.randrange(-(2**63), 2**63))


def enable_authentication(member: Member) -> None:
    member.call("auth/user/add", **ROOT)
    member.call("auth/role/add", name="root")
    member.call("auth/user/grant", user="root", role="root")
    member.call("auth/enable")


def compare(members: list[Member]) -> None:
    """Waits for equal answers, since leases may still expire."""
    differences = 0
    while True:
        time.sleep(1)
        contents = [member.attempt(Member.contents) for member in members]
        if None in contents:
            continue
        if len(set(contents)) == 1:
            if contents[0].startswith("revision 1 "):
                fail("nothing was written")
            return print("all members have", contents[0], file=sys.stderr)
        differences += 1
        if differences == 8:
            fail(f"the members differ: {contents}")


names = sys.argv[2].split()
deletions: set[int] = set()
threading.excepthook = lambda raised: fail(f"the client has a fault: {raised.exc_value!r}")
if "auth" in names:
    enable_authentication(Member(HOSTS[0]))
end = time.monotonic() + SECONDS
for host in HOSTS:
    for name in names:
        if name != "auth":
            threading.Thread(target=Member(host).repeat, args=[getattr(Member, name)], daemon=True).start()
time.sleep(SECONDS)
compare([Member(host) for host in HOSTS])
os._exit(0)
