#!/usr/bin/env python3
"""Runs the programs in suites/ and writes their output to captured/: capture.py [SUITE...]

Each bug runs twice, the second
time with another value and with its lines moved. It needs pytest, Go, Java, Node, the crate anyhow in cargo's cache,
and NODE_PATH set to a node_modules folder with Jest and Mocha.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple


class Suite(NamedTuple):
    command: str
    bugs: str


HERE = Path(__file__).resolve().parent
PYTEST = "python3 -m pytest with_pytest.py"
GO_TEST = "cd go && go test -vet=off -timeout 1s"
JS_BUGS = "first second throws cause subtests teardown import"
SUITES = {
    "python": Suite(
        "python3 errors.py",
        "plain two-lines cache ledger wrapped-pay wrapped-ship handler-pay handler-ship group-pay group-both nested "
        "retry-stale retry-lost",
    ),
    "pytest": Suite(f"{PYTEST} -q", "first second subtests setup teardown import cause group stopped"),
    "pytest-short": Suite(f"{PYTEST} --tb=short", "first second cause"),
    "pytest-unnamed": Suite(f"{PYTEST} -q --tb=no -rf", "teardown"),
    "unittest": Suite("python3 with_unittest.py", "first second subtests teardown afterwards"),
    "go": Suite("cd go && go build -race -o shop ./app && ./shop", "plain stdlib module race-pay race-ship"),
    "go-test": Suite(GO_TEST, "first second both subtests parent hang-pay hang-ship panic background exit"),
    "go-verbose": Suite(f"{GO_TEST} -v", "subtests parent"),
    "go-race": Suite(f"{GO_TEST} -race -run Later", "race"),
    "go-build": Suite(f"{GO_TEST} . ./broken", "first"),
    "rust": Suite(
        "cargo run -q", "first equal-pay equal-ship unwrap-pay unwrap-ship unwrap-refund cause-file cause-number"
    ),
    "rust-backtrace": Suite("RUST_BACKTRACE=1 cargo run -q", "unwrap-pay unwrap-refund"),
    "cargo-nocapture": Suite("cargo test -- --nocapture --test-threads 1 2>&1", "first second"),
    "cargo-test": Suite("cargo test -- --test-threads 1", "first second equal-pay equal-ship cause-file abort"),
    "node": Suite("node errors.js", "plain stdlib module wrapped-pay wrapped-ship group retry"),
    "node-tap": Suite("node --test --test-reporter tap shop.test.js", JS_BUGS),
    "node-spec": Suite("node --test --test-reporter spec shop.test.js", JS_BUGS),
    "jest": Suite("$NODE_PATH/.bin/jest --config '{\"transform\":{}}'", JS_BUGS),
    "mocha": Suite("$NODE_PATH/.bin/mocha shop.test.js", JS_BUGS),
    "java": Suite("test -e Shop.class || javac Shop.java; java Shop", "plain wrapped-pay wrapped-ship retry"),
}
MANIFEST = """package = { name = "shop", edition = "2021" }
bin = [{ name = "shop", path = "rust/shop.rs" }]
dependencies.anyhow = "1"
"""


def capture(suite: Suite, value: int, moved: int, folder: str) -> str:
    """Returns a heading for each bug, followed by its lines, each after the number of its stream."""
    shutil.copytree(HERE / "suites", folder, dirs_exist_ok=True)
    for path in Path(folder).rglob("*.*"):
        if path.is_file():
            path.write_text("\n" * moved + path.read_text())
    Path(folder, "Cargo.toml").write_text(MANIFEST)
    modules = os.environ["NODE_PATH"]
    text = ""
    for bug in suite.bugs.split():
        env = os.environ | {"BUG": bug, "VALUE": str(value), "CARGO_NET_OFFLINE": "true", "RUST_BACKTRACE": "0"}
        ran = subprocess.run(suite.command, shell=True, cwd=folder, env=env, capture_output=True, text=True)
        out, err = (
            it.replace(os.path.relpath(modules, folder), "node_modules")
            .replace(modules, "/shop/node_modules")
            .replace(folder, "/shop")
            .replace(f"{Path.home()}/", "~/")
            for it in (ran.stdout, ran.stderr)
        )
        text += f"$ {bug} {moved} {ran.returncode}\n"
        for stream, lines in enumerate([out, err], 1):
            text += "".join(f"{stream}|{line}\n" for line in lines.splitlines())
    return text


for name in sys.argv[1:] or SUITES:
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        both = capture(SUITES[name], 17, 0, first) + capture(SUITES[name], 4204, 7, second)
    (HERE / "captured" / f"{name}.txt").write_text(both)
