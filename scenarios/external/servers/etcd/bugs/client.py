"""A client of etcd's JSON gateway. Usage: client.py ROLE NAME HOST...

A `user` writes, deletes and reads keys, and prints each call and its answer. A `janitor` compacts and defragments. An `admin`
enables authentication and changes permissions.
"""
import base64, http.client, itertools, json, random, sys, time
from typing import Any, Callable, NamedTuple

ROOT = {"name": "root", "password": "secret"}
SECONDS = 16


class Request(NamedTuple):
    method: str
    fields: dict[str, Any]


class Refused(Exception):
    """The server has answered with an error."""


class Member:
    def __init__(self, host: str) -> None:
        self.connection = http.client.HTTPConnection(host, 2379, timeout=1)
        self.headers: dict[str, str] = {}

    def call(self, method: str, **fields: Any) -> dict[str, Any]:
        self.connection.request("POST", "/v3/" + method, json.dumps(fields), self.headers)
        response = self.connection.getresponse()
        body = response.read().decode()
        if response.status != 200:
            raise Refused(body)
        return json.loads(body)

    def attempt(self, work: Callable[["Member"], None]) -> bool:
        """Returns whether the work was done. If not, its outcome is unknown."""
        try:
            try:
                if self.connection.sock is None:
                    self.connection.connect()
                work(self)
                return True
            except Refused as error:
                print(error, file=sys.stderr)
                if "user name" in str(error) or "invalid auth token" in str(error):
                    self.headers = {}
                    self.headers = {"Authorization": self.call("auth/authenticate", **ROOT)["token"]}
        except (OSError, http.client.HTTPException, Refused):
            self.connection.close()
        return False


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def log(**line: Any) -> None:
    print(json.dumps(line), flush=True)


def access(member: Member, method: str, key: str, **fields: str) -> dict[str, Any]:
    """Calls a method for a key. The revision of the store never falls, and each put raises it."""
    global revision
    answer = member.call(method, key=encode(key), **fields)
    before, revision = revision, int(answer["header"]["revision"])
    if revision < before + (method == "kv/put"):
        sys.exit(f"{method} at {member.connection.host} has the revision {revision}, after {before}")
    return answer


def user(member: Member) -> None:
    key, operation = random.choice("uvwxyz"), random.choice(["put", "delete", "get", "get"])
    if operation == "put":
        value = f"{name}-{next(values)}"
        log(op="put", key=key, value=value)
        access(member, "kv/put", key, value=encode(value))
        log(type="ok")
    elif operation == "delete":
        log(op="delete", key=key)
        access(member, "kv/deleterange", key)
        log(type="ok")
    else:
        log(op="get", key=key)
        found = access(member, "kv/range", key).get("kvs")
        log(output=base64.b64decode(found[0]["value"]).decode() if found else None)


def janitor(member: Member) -> None:
    access(member, "kv/range", "x")
    member.call("kv/compaction", revision=revision, physical=True)
    member.call("maintenance/defragment")


def admin(member: Member) -> None:
    if not setup:
        permission = {"permType": random.randrange(3), "key": encode(random.choice("uvwxyz"))}
        member.call("auth/role/grant", name="guest", perm=permission)
        return
    try:
        member.call(setup[0].method, **setup[0].fields)
    except Refused as error:
        if "already" not in str(error):
            raise
    setup.pop(0)


role, name, *hosts = sys.argv[1:]
members, values, revision = [Member(host) for host in hosts], itertools.count(), 0
setup = [
    Request("auth/user/add", ROOT),
    Request("auth/role/add", {"name": "root"}),
    Request("auth/role/add", {"name": "guest"}),
    Request("auth/user/grant", {"user": "root", "role": "root"}),
    Request("auth/enable", {}),
]
work = {"user": user, "janitor": janitor, "admin": admin}[role]
pause = 0.1 if role == "user" else 0.3
end = time.monotonic() + SECONDS
while True:
    is_done = random.choice(members).attempt(work)
    # A user ends only with an answer, so the cluster must recover.
    if time.monotonic() > end and (is_done or role != "user"):
        break
    time.sleep(random.expovariate(1 / pause))
