"""Ends with the error that BUG names."""

import asyncio
import json
import logging
import os
import sys
from collections.abc import Callable

N = int(os.environ["VALUE"])


def pay() -> None:
    raise KeyError(f"currency-{N}")


def ship() -> None:
    raise ValueError(f"order {N} is lost\nask the warehouse")


def load_cache() -> None:
    json.loads(" " * N)


def load_ledger() -> None:
    json.loads(" " * N)


def wrapped(step: Callable[[], None]) -> None:
    try:
        step()
    except Exception as error:
        raise RuntimeError("the worker failed") from error


def handler(step: Callable[[], None]) -> None:
    try:
        load_cache()
    except ValueError:
        step()


def group(*steps: Callable[[], None]) -> None:
    async def task(step: Callable[[], None]) -> None:
        step()

    async def run() -> None:
        async with asyncio.TaskGroup() as tasks:
            for step in steps:
                tasks.create_task(task(step))

    asyncio.run(run())


def nested() -> None:
    errors = []
    for step in [lambda: group(pay, pay), lambda: wrapped(ship), load_cache]:
        try:
            step()
        except Exception as error:
            errors.append(error)
    raise ExceptionGroup("all steps", errors)


def retry(message: str) -> None:
    try:
        pay()
    except KeyError:
        logging.exception("trying again")
    sys.exit(message)


{
    "plain": pay,
    "two-lines": ship,
    "cache": load_cache,
    "ledger": load_ledger,
    "wrapped-pay": lambda: wrapped(pay),
    "wrapped-ship": lambda: wrapped(ship),
    "handler-pay": lambda: handler(pay),
    "handler-ship": lambda: handler(ship),
    "group-pay": lambda: group(*[pay] * (N % 3)),
    "group-both": lambda: group(pay, ship),
    "nested": lambda: wrapped(nested),
    "retry-stale": lambda: retry(f"error: entry {N} is stale"),
    "retry-lost": lambda: retry(f"order {N} is lost"),
}[os.environ["BUG"]]()
