"""A member that proposes random numbers, and prints a hash of those that it has applied: server.py SELF OTHER,OTHER"""
import random, sys, time
from pysyncobj import SyncObj, SyncObjConf, replicated

LEADER = 2


class Chain(SyncObj):
    def __init__(self, conf: SyncObjConf) -> None:
        super().__init__(sys.argv[1], sys.argv[2].split(","), conf)
        self.count, self.hash = 0, 0

    @replicated
    def add(self, number: int) -> None:
        self.count, self.hash = self.count + 1, (self.hash * 31 + number) % 2**32
        print(f"after {self.count} commands the hash is {self.hash:x}", flush=True)


def announce(old: int, new: int) -> None:
    if new == LEADER:
        print(f"leads term {chain.raftCurrentTerm}", flush=True)


chain = Chain(SyncObjConf(
    autoTick=False, journalFile="journal", fullDumpFile="dump", useFork=False, connectionRetryTime=0.5,
    logCompactionMinEntries=16, onStateChanged=announce,
))
while True:
    until = time.monotonic() + 0.4
    while time.monotonic() < until:
        chain.doTick(0.05)
    chain.add(random.getrandbits(32))
