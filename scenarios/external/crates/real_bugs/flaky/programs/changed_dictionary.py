# A check walks the running jobs while a worker adds some. After github.com/boxed/mutmut/issues/410.
import sys
import threading

jobs = {number: 0 for number in range(100)}


def add() -> None:
    for number in range(100, 2000):
        jobs[number] = number


threading.Thread(target=add).start()
for _ in range(20):
    late = [job for job, start in (jobs.copy() if sys.argv[1:] else jobs).items() if start < 0]
