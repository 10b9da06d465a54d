from workload import request, run

run(["db"], lambda host, value: request(host, 8000, "PUT", "/x", value), lambda host: request(host, 8000, "GET", "/x"))
