"""Appends numbers to a list in bursts, and checks after each restart that the durable ones are there.

Usage: log.py SECONDS. A number is durable once the server has run for that long after its acknowledgement.
"""
import itertools, random, sys, time

from resp import Connection, Refused

delay = float(sys.argv[1])
durable: set[int] = set()
numbers = itertools.count()


def burst(server: Connection) -> None:
    written = []
    for number in itertools.islice(numbers, random.randint(1, 10)):
        if random.random() < 0.1:
            try:
                server.call("BGREWRITEAOF")
            except Refused:
                pass  # One is in progress.
        server.call("RPUSH", "log", number)
        written.append(number)
        if not delay:
            durable.add(number)
        time.sleep(random.expovariate(50))
    time.sleep(delay)
    server.call("PING")
    durable.update(written)


end = time.monotonic() + 12 + 8 * delay
while True:
    try:
        server = Connection("db")
        if lost := durable - set(map(int, server.call("LRANGE", "log", 0, -1))):
            sys.exit(f"durable writes are lost: {sorted(lost)}")
        if time.monotonic() > end:
            break
        while time.monotonic() < end:
            burst(server)
            time.sleep(random.expovariate(1 / (0.2 + delay)))
    except OSError:
        time.sleep(0.1)
