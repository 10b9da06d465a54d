"""Runs the tests of one module of CPython's suite from an index on, and prints a line before and after each."""
import importlib
import os
import socket
import sys
import unittest


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


class Printer(unittest.TestResult):
    def startTest(self, test):
        self.result = "passed"
        say(f"@start {indexes[id(test)]} {test.id()}")

    def addError(self, test, error):
        self.result = f"failed: {error[1]!r:.200}"

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(test, error)

    def addSkip(self, test, reason):
        self.result = f"skipped: {reason}"

    def stopTest(self, test):
        say(f"@end {test.id()} {self.result}")


def say(line):
    # Tests fork, and replace the standard streams.
    if os.getpid() == pid:
        os.write(output, f"\n{line}\n".encode())


# The tests of VSOCK would leave the network namespace of a virtual machine, and can wait indefinitely for their connection.
vars(socket).pop("IOCTL_VM_SOCKETS_GET_LOCAL_CID", None)

pid, output = os.getpid(), os.dup(1)
module = importlib.import_module(f"test.test_{sys.argv[1]}")
tests = list(flatten(unittest.defaultTestLoader.loadTestsFromModule(module)))
indexes = {id(test): index for index, test in enumerate(tests)}
unittest.TestSuite(tests[int(sys.argv[2]):]).run(Printer())
say("@done")
