from workload import request, run


def put(host: str, value: str) -> None:
    request(host, 8123, "POST", "/", "CREATE TABLE IF NOT EXISTS t (v String) ENGINE = MergeTree ORDER BY v")
    request(host, 8123, "POST", "/", f"INSERT INTO t VALUES ('{value}')")


run(["db"], put, lambda host: request(host, 8123, "POST", "/", "SELECT max(v) FROM t").strip())
