import json
from workload import request, retry, run

retry(lambda: request("db", 8086, "POST", "/query?q=CREATE+DATABASE+d"))
run(
    ["db"],
    lambda host, value: request(host, 8086, "POST", "/write?db=d", f'x v="{value}" 1'),
    lambda host: json.loads(request(host, 8086, "GET", "/query?db=d&q=SELECT+v+FROM+x"))["results"][0]["series"][0]["values"][0][1],
)
