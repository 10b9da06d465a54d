import os
import unittest

BUG = os.environ["BUG"]
N = int(os.environ["VALUE"])


class Shop(unittest.TestCase):
    @classmethod
    def tearDownClass(cls) -> None:
        if BUG == "teardown":
            raise OSError(f"{N} rows are lost")

    def test_orders(self) -> None:
        """Every order is paid and shipped."""
        unpaid = [N] * (N % 3) if BUG in ("first", "teardown", "afterwards") else []
        unshipped = [N] if BUG == "second" else []
        self.assertEqual(unpaid, [])
        self.assertEqual(unshipped, [])

    def test_steps(self) -> None:
        for step in ["pay", "ship"]:
            with self.subTest(step=step):
                self.assertNotEqual(BUG, "subtests")


unittest.main(exit=BUG != "afterwards")
raise OSError(f"report {N} cannot be written")
