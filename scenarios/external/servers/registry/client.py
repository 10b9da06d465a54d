"""Uploads blobs, and downloads the last one."""
import hashlib
from urllib.request import Request, urlopen
from workload import request, run

digests: list[str] = []


def put(host: str, value: str) -> None:
    digests.append("sha256:" + hashlib.sha256(value.encode()).hexdigest())
    upload = urlopen(f"http://{host}:5000/v2/x/blobs/uploads/", b"", 3).headers["Location"]
    urlopen(Request(f"{upload}&digest={digests[-1]}", value.encode(), {"Content-Type": "application/octet-stream"}, method="PUT"), timeout=3)


run(["db"], put, lambda host: request(host, 5000, "GET", f"/v2/x/blobs/{digests[-1]}"))
