"""Reads what the installed GoogleTest and unittest print for planted skips and failures."""

import subprocess
import sys
import unittest

from tools.tally_cases import UNSTATED, Cases, read

PYTHON = '''
import unittest

class Planted(unittest.TestCase):
    def test_passes(self): pass
    def test_fails(self): self.fail()
    def test_skips(self):
        """A docstring takes the place of the name."""
        self.skipTest("it's in two\\nlines")
    def test_skips_after_output(self):
        print("noise", flush=True)
        self.skipTest("loudly")
    def test_skips_a_subtest(self):
        with self.subTest(part=1): self.skipTest("in part")
    @unittest.expectedFailure
    def test_is_excused(self): self.fail()

class SkippedClass(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise unittest.SkipTest("as a whole")
    def test_never(self): pass

unittest.main()
'''


def output(*command):
    # Without Bazel's variables, which are meant for this test.
    return subprocess.run(
        command, env={}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ).stdout


def gtest(pattern):
    return read(output("tools/tally_planted", "--gtest_filter=" + pattern))


class TallyCasesTest(unittest.TestCase):
    def test_gtest(self):
        self.assertEqual(
            gtest("Planted.*"),
            Cases(1, 1, [("Planted.Skips", "in two lines"), ("Planted.DISABLED_Case", "disabled")]),
        )

    def test_gtest_suite_that_is_disabled(self):
        self.assertEqual([why for _, why in gtest("DISABLED_Suite.*").skipped], ["disabled"])

    def test_gtest_suite_that_skips(self):
        self.assertIn("as a whole", [why for _, why in gtest("SkippedSuite.*").skipped])

    def test_gtest_without_cases(self):
        self.assertEqual(gtest("Nothing"), Cases())

    def test_unittest(self):
        cases = read(output(sys.executable, "-c", PYTHON, "-v"))
        self.assertEqual(cases.failed, 1)
        self.assertCountEqual(
            cases.skipped,
            [
                ("Planted.test_skips", "it's in two lines"),
                ("Planted.test_skips_after_output", "loudly"),
                ("Planted.test_skips_a_subtest (part=1)", "in part"),
                ("SkippedClass", "as a whole"),
                ("(unnamed)", "expected failure"),
            ],
        )

    def test_unittest_that_does_not_name_its_skips(self):
        self.assertEqual(
            read(output(sys.executable, "-c", PYTHON, "Planted.test_passes", "Planted.test_skips")),
            Cases(1, 0, [("(unnamed)", UNSTATED)]),
        )

    def test_script(self):
        self.assertIsNone(read("all is well\n"))
        self.assertEqual(read("SKIPPED: //a:b: no time\n"), Cases(0, 0, [("//a:b", "no time")]))


if __name__ == "__main__":
    unittest.main()
