"""Keeps a set as objects in a bucket. With the argument `setup`, it forms the cluster and creates the bucket."""
import hashlib, hmac, http.client, json, re, socket, sys, time
from typing import Any

KEY, SECRET = "GK" + "0" * 24, "0" * 64


def request(host: str, method: str, path: str, body: str, headers: dict[str, str]) -> str:
    server = http.client.HTTPConnection(host, timeout=2)
    server.request(method, path, body, headers)
    response = server.getresponse()
    text = response.read().decode()
    if response.status >= 300:
        raise OSError(f"{response.status} {text[:300]}")
    return text


def admin(call: str, body: object = None, host: str = "db1") -> Any:
    return json.loads(request(host + ":3903", "POST" if body else "GET", "/v2/" + call, json.dumps(body) if body else "", {"Authorization": "Bearer test"}))


def s3(method: str, path: str, body: str = "") -> str:
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": sys.argv[1], "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    scope, names = now[:8] + "/garage/s3/aws4_request", ";".join(headers)
    canonical = "\n".join([method, path, "", *map(":".join, headers.items()), "", names, "UNSIGNED-PAYLOAD"])
    signature = ("AWS4" + SECRET).encode()
    for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
        signature = hmac.digest(signature, part.encode(), "sha256")
    headers["Authorization"] = f"AWS4-HMAC-SHA256 Credential={KEY}/{scope},SignedHeaders={names},Signature={signature.hex()}"
    return request(sys.argv[1] + ":3900", method, path, body, headers)


def setup() -> None:
    ids = {host: admin("GetClusterStatus", host=host)["nodes"][0]["id"] for host in ("db1", "db2", "db3")}
    for host in ids:
        admin("ConnectClusterNodes", [f"{id}@{socket.gethostbyname(other)}:3901" for other, id in ids.items() if other != host], host)
    admin("UpdateClusterLayout", {"roles": [{"id": id, "zone": host, "capacity": 10**9, "tags": []} for host, id in ids.items()]})
    admin("ApplyClusterLayout", {"version": 1})
    time.sleep(65)  # Each node saves its list of peers once a minute.
    admin("ImportKey", {"accessKeyId": KEY, "secretAccessKey": SECRET})
    bucket = admin("CreateBucket", {"globalAlias": "set"})["id"]
    admin("AllowBucketKey", {"bucketId": bucket, "accessKeyId": KEY, "permissions": {"read": True, "write": True}})


def perform(op: dict) -> dict:
    if op["op"] == "add":
        s3("PUT", f"/set/{op['value']}", str(op["value"]).ljust(4000))  # Too large to be stored with the metadata.
        return {}
    return {"output": [int(s3("GET", "/set/" + name)) for name in re.findall(r"<Key>(\d+)", s3("GET", "/set"))]}


if sys.argv[1] == "setup":
    sys.exit(setup())
for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
