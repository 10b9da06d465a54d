"""Waits for a first write and read, then writes and reads one key until UNTIL seconds have passed and the servers answer."""
import http.client, json, os, random, socket, sys, time
from typing import Any, Callable, TypeVar

T = TypeVar("T")


def log(**line: object) -> None:
    print(json.dumps(line), flush=True)


def request(host: str, port: int, method: str, path: str, body: Any = None, headers: dict[str, str] = {}, timeout: float = 3) -> str:
    server = http.client.HTTPConnection(host, port, timeout=timeout)
    try:
        server.request(method, path, json.dumps(body) if isinstance(body, (dict, list)) else body, headers)
        response = server.getresponse()
        text = response.read().decode()
    finally:
        server.close()
    if response.status >= 300:
        raise OSError(f"{response.status} {text[:200]}")
    return text


def retry(step: Callable[[], T]) -> T:
    while True:
        try:
            return step()
        except Exception as error:
            print("waiting:", repr(error)[:300], file=sys.stderr)
            time.sleep(0.5)


BEGIN = time.monotonic()


def run(hosts: list[T], put: Callable[[T, str], object], get: Callable[[T], object]) -> None:
    is_ready = False
    for n in range(100_000):
        try:
            value = f"{socket.gethostname()}-{n}"
            log(op="put", key="x", value=value)
            put(random.choice(hosts), value)
            log(**{"return": True})
            for _ in range(3 if is_ready else 1):
                time.sleep(0.2 if is_ready else 0)
                log(op="get", key="x")
                log(output=get(random.choice(hosts)))
            if not is_ready:
                print("first write and read", file=sys.stderr)
            is_ready = True
            if time.monotonic() - BEGIN >= float(os.environ["UNTIL"]):
                os._exit(0)
        except Exception as error:
            print("no answer:", repr(error)[:300], file=sys.stderr)
            time.sleep(0.5)
