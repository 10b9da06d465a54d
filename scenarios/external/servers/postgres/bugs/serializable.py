"""Appends to lists and reads them in serializable transactions, and checks that their dependencies have no cycle."""
import graphlib, itertools, random, sys
from typing import NamedTuple

from psycopg2.extensions import TransactionRollbackError
from psycopg2.errors import UniqueViolation

from database import Cursor, concurrently, connect


class Step(NamedTuple):
    key: int
    # The list after the step.
    elements: list[int]
    appends: bool


committed: list[list[Step]] = []
elements = itertools.count()


def step(cursor: Cursor) -> Step:
    # Old keys retire, so that the lists stay short.
    key, appends = len(committed) // 2 + random.randrange(4), random.random() < 0.5
    if appends:
        cursor.execute(
            "insert into lists values (%s, %s) on conflict (key) do update set list = lists.list || excluded.list returning list",
            (key, [next(elements)]),
        )
    else:
        cursor.execute("select list from lists where key = %s", (key,))
    row = cursor.fetchone()
    return Step(key, row[0] if row else [], appends)


def session(cursor: Cursor) -> None:
    for _ in range(100):
        try:
            cursor.execute("begin isolation level serializable")
            steps = [step(cursor) for _ in range(random.randint(1, 4))]
            cursor.execute("commit")
            committed.append(steps)
        except (TransactionRollbackError, UniqueViolation):
            cursor.execute("rollback")


def check() -> None:
    # By key and length, the transaction that has written each version of a list.
    writers: dict[int, dict[int, int]] = {}
    for number, steps in enumerate(committed):
        for key, seen, _ in filter(lambda step: step.appends, steps):
            if writers.setdefault(key, {}).setdefault(len(seen), number) != number:
                sys.exit(f"an update of {key} is lost")
    order: graphlib.TopologicalSorter[int] = graphlib.TopologicalSorter()
    for number, steps in enumerate(committed):
        for key, seen, appends in steps:
            versions = writers.get(key, {})
            if (earlier := versions.get(len(seen) - appends, number)) != number:
                order.add(number, earlier)
            if (later := versions.get(len(seen) + 1, number)) != number:
                order.add(later, number)
    try:
        order.prepare()
    except graphlib.CycleError as error:
        sys.exit("\n".join(["each of these must precede the next:", *(str(committed[it]) for it in error.args[1])]))


connect().execute("drop table if exists lists; create table lists (key int primary key, list int[])")
concurrently(*[session] * 6)
check()
