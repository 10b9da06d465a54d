import json
import os
from collections.abc import Iterator

import pytest

BUG = os.environ["BUG"]
N = int(os.environ["VALUE"])
assert BUG != "import", f"no table {N}"


@pytest.fixture
def database() -> Iterator[None]:
    assert BUG != "setup", f"no port {N}"
    yield
    assert BUG != "teardown", f"{N} rows are lost"


def load_cache() -> None:
    json.loads(" " * N)


def test_orders(database: None) -> None:
    paid = N if BUG in ("first", "teardown", "stopped") else 0
    shipped = N if BUG == "second" else 0
    print(f"ValueError: {N} is only logged")
    assert paid == 0
    assert shipped == 0
    if BUG == "cause":
        try:
            load_cache()
        except ValueError as error:
            raise RuntimeError("the worker failed") from error
    if BUG == "group":
        raise ExceptionGroup("steps", [KeyError(N), ValueError(f"order {N} is lost")])


class TestShop:
    @pytest.mark.parametrize("status", [200, 404])
    def test_status(self, status: int) -> None:
        if BUG == "stopped":
            pytest.exit("the database is gone")
        assert BUG != "subtests" or [status] * (N % 3) == []
