import math
import unittest

from tools.papers.verdict import Claim, Comparison, NoNumber, interval, t_quantile, verdict

TESTED = Comparison("", ("method",), ("reference",))
CLAIM = Claim("", TESTED, Comparison("", ("control",), ("reference",)), high=1.1)


def judge(method, control=(2, 4, 8), reference=(1, 2, 4), claim=CLAIM):
    return verdict(claim, {"method": method, "control": control, "reference": reference}, True)


class VerdictTest(unittest.TestCase):
    def test_quantiles_are_those_of_the_tables(self):
        for freedom, quantile in {1: 12.706, 2: 4.303, 3: 3.182, 4: 2.776, 9: 2.262}.items():
            self.assertAlmostEqual(t_quantile(freedom), quantile, places=3)

    def test_differences_are_paired_by_seed(self):
        found = interval(TESTED, {"method": [11, 102, 1003], "reference": [10, 100, 1000]}, False)
        self.assertEqual(found.mean, 2)
        self.assertAlmostEqual(found.high - 2, 4.303 / math.sqrt(3), places=3)
        self.assertAlmostEqual(2 - found.low, found.high - 2)

    def test_ratios_have_a_geometric_mean_and_need_positive_numbers(self):
        found = interval(TESTED, {"method": [1, 2, 4], "reference": [1, 1, 1]}, True)
        self.assertAlmostEqual(found.mean, 2)
        self.assertAlmostEqual(found.low * found.high, 4)
        with self.assertRaisesRegex(NoNumber, "^a ratio needs positive numbers of method$"):
            judge([1, 0, 4])

    def test_arms_of_a_side_are_added(self):
        numbers = {"a": [9, 9], "b": [5, 5], "c": [7, 7], "d": [4, 4]}
        self.assertEqual(interval(Comparison("", ("a", "b"), ("c", "d")), numbers, False).mean, 3)

    def test_the_whole_interval_decides(self):
        self.assertEqual(judge([1.01, 2, 4.02]), "yes")
        self.assertEqual(judge([1.3, 2.61, 5.2]), "no")
        self.assertEqual(judge([0.8, 2, 4.8]), "undecided")  # although its mean passes

    def test_a_criterion_may_have_two_ends(self):
        equal = Claim("", TESTED, CLAIM.control, low=0.9, high=1.1)
        self.assertEqual(judge([1, 2, 4], claim=equal), "yes")
        self.assertEqual(judge([0.5, 1, 2], claim=equal), "no")

    def test_there_is_no_verdict_unless_the_control_clearly_fails(self):
        for method in ([1, 2, 4], [2, 4, 8]):
            for control in ([1, 2, 4], [1, 2.4, 6]):
                self.assertEqual(judge(method, control), "no verdict: the control does not fail")

    def test_there_is_no_verdict_from_two_seeds(self):
        self.assertEqual(judge([1, 2], [2, 4], [1, 2]), "no verdict: fewer than 3 seeds")

    def test_a_diverged_run_is_never_left_out(self):
        self.assertEqual(judge([1, None, 4]), "no")
        self.assertEqual(judge([1, 2, 4], control=[1, None, 4]), "yes")
        self.assertEqual(
            judge([1, 2, 4], reference=[1, None, 4]), "no verdict: a reference diverged"
        )

    def test_a_missing_arm_is_named(self):
        with self.assertRaisesRegex(NoNumber, "^the sweep has no arm control$"):
            verdict(CLAIM, {"method": [1, 2, 4], "reference": [1, 2, 4]}, True)


if __name__ == "__main__":
    unittest.main(verbosity=2)
