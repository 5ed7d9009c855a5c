"""The gap of a row, and the order of the table."""

import unittest

from tests.peers.breadth.table import Cost, Result, Row, markdown


def result(feature, seconds, baseline_seconds):
    usual = Cost(9, 1), Cost(1, 1)
    larger = Cost(seconds, 30), Cost(baseline_seconds, 20)
    return Result(Row(feature, "NumPy", 1000, "rows", None), 1000, [usual, larger])


class TableTest(unittest.TestCase):
    def test_the_gap_is_that_of_the_larger_size_without_the_start(self):
        self.assertAlmostEqual(result("a", 1.2, 0.5).gap, 2)
        self.assertEqual(result("a", 0.1, 0.001).gap, 0)

    def test_the_worst_row_comes_first(self):
        results = [result("even", 0.1, 0.1), result("slow", 5, 1), result("short", 0.1, 0.01)]
        lines = markdown(results).splitlines()[2:]
        self.assertEqual([line.split(" | ")[1] for line in lines], ["slow", "short", "even"])
        self.assertEqual(
            lines[0], "| 4.8 | slow | NumPy | 1,000 rows | 9 / 1 | 1 / 1 | 5 / 1 | 30 / 20 |"
        )


if __name__ == "__main__":
    unittest.main()
