"""Connections to the server at PGHOST."""
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable

import psycopg2
from psycopg2.extensions import cursor as Cursor


def connect() -> Cursor:
    """Waits until the server accepts a connection. Each statement is a transaction, unless one has begun."""
    while True:
        try:
            connection = psycopg2.connect(user="postgres", connect_timeout=2, keepalives_idle=1, keepalives_interval=1)
            connection.autocommit = True
            return connection.cursor()
        except psycopg2.OperationalError:
            time.sleep(0.2)


def concurrently(*sessions: Callable[[Cursor], None]) -> None:
    """Runs each function in a thread, with a connection of its own."""
    with ThreadPoolExecutor(len(sessions)) as pool:
        list(pool.map(lambda session: session(connect()), sessions))
