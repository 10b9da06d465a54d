from workload import request, run

run(
    ["db1", "db2", "db3"],
    lambda host, value: request(host, 8500, "PUT", "/v1/kv/x", value),
    lambda host: request(host, 8500, "GET", "/v1/kv/x?raw&consistent"),
)
