"""Updates rows while their index is rebuilt concurrently, and checks the index with amcheck."""
import random, threading

from database import Cursor, concurrently, connect

ROWS = 5000
is_done = threading.Event()


def update(cursor: Cursor) -> None:
    while not is_done.is_set():
        # A few rows are popular.
        row = ROWS - min(int(random.paretovariate(1)), ROWS) + 1
        cursor.execute("update accounts set balance = balance + 1 where id = %s", (row,))


def rebuild(cursor: Cursor) -> None:
    try:
        for _ in range(10):
            cursor.execute("reindex index concurrently accounts_pkey")
            cursor.execute("select bt_index_check('accounts_pkey', heapallindexed => true)")
    finally:
        is_done.set()


connect().execute(f"""
    create extension if not exists amcheck;
    drop table if exists accounts;
    create table accounts (id int primary key, balance int, address char(500));
    insert into accounts select generate_series(1, {ROWS}), 0, ''
""")
concurrently(rebuild, *[update] * 4)
