"""A script for gdb, which has stopped in the simulator just before a node runs. It steps to the node's own source code."""

import re

import gdb

# The sources of Rust, of dependencies, and of Stormglass itself.
FOREIGN = re.compile(r"/(rustc|rustlib|rust/deps|registry/src)/|(^|/)(sim|checker|scenarios/runner|scenarios/harness)/src/")

# gdb makes some thousand steps in a second.
MAX_STEPS = 50_000


def is_in_own_source() -> bool:
    place = gdb.selected_frame().find_sal()
    path = place.symtab.fullname() if place.symtab and place.line else ""
    return path.endswith(".rs") and not FOREIGN.search(path)


def step_to_source() -> bool:
    # The simulator names the thread after the node that runs on it.
    node = gdb.selected_thread().name
    for _ in range(MAX_STEPS):
        # Unlike `step`, this also enters functions without source lines, which may call the node's code.
        gdb.execute("stepi", to_string=True)
        if gdb.selected_thread() is None:
            return False
        if is_in_own_source() and gdb.selected_thread().name == node:
            return True
    return False


if gdb.selected_thread() is not None:
    can_be_quiet = "suppress-cli-notifications" in gdb.execute("complete set suppress", to_string=True)
    if can_be_quiet:
        gdb.execute("set suppress-cli-notifications on")
    try:
        has_arrived = step_to_source()
    finally:
        if can_be_quiet:
            gdb.execute("set suppress-cli-notifications off")
    if has_arrived:
        gdb.execute("frame")
    else:
        print("The run has moved on a little, but reached no source line of the node. Set a breakpoint with `break FILE:LINE`, and `continue`.")
