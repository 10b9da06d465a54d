"""Inserts rows and requests checkpoints, and checks after each error that the acknowledged rows are there."""
import itertools, random, sys, time

import psycopg2
from psycopg2.errorcodes import DATA_CORRUPTED, INDEX_CORRUPTED

from database import connect

acknowledged: set[int] = set()
numbers = itertools.count()
end = time.monotonic() + 12
while True:
    cursor = connect()
    try:
        cursor.execute("create table if not exists entries (number int primary key, text char(1000))")
        cursor.execute("select number from entries")
        if lost := acknowledged - {row[0] for row in cursor}:
            sys.exit(f"acknowledged rows are lost: {sorted(lost)}")
        if time.monotonic() > end:
            break
        while time.monotonic() < end:
            batch = list(itertools.islice(numbers, random.randint(1, 10)))
            cursor.execute("insert into entries select unnest(%s), ''", (batch,))
            acknowledged.update(batch)
            if random.random() < 0.5:
                cursor.execute("checkpoint")
            time.sleep(0.1)
    except psycopg2.Error as error:
        if error.pgcode in (DATA_CORRUPTED, INDEX_CORRUPTED):
            raise
        print(error, file=sys.stderr)
        time.sleep(0.1)
    cursor.connection.close()
