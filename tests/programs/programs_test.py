"""A test of a shared program runs the cases of its own files, and no others."""

import os
import subprocess
import sys
import unittest

PROGRAMS = sys.argv[1:]
RING, TORUS = "topology/ring/ring_test.cc", "topology/torus/torus_test.cc"


def listing(program, files, *flags):
    return subprocess.run(
        [f"tests/programs/{program}", "--gtest_list_tests", "--gtest_output=", *flags],
        env=os.environ | {"STARLING_TEST_FILES": ":".join(files)},
        capture_output=True,
        text=True,
    )


def cases(files, *flags):
    found, suite = set(), ""
    for line in listing("topology", files, *flags).stdout.splitlines():
        if line.startswith(" "):
            found.add(suite + line.split()[0])
        else:
            suite = line.split()[0]
    return found


class ProgramsTest(unittest.TestCase):
    def test_every_case_belongs_to_a_file(self):
        # A suite that a library instantiates would run once for every test of the program.
        for program in PROGRAMS:
            with self.subTest(program):
                ended = listing(program, ["no_test.cc"])
                self.assertEqual((ended.returncode, ended.stdout), (1, ""))
                self.assertIn("have no case in this program", ended.stderr)

    def test_two_files_share_a_suite_but_no_case(self):
        ring, torus = cases([RING]), cases([TORUS])
        for own in ring, torus:
            self.assertTrue(any("TopologyConformance" in name for name in own))
        self.assertFalse(ring & torus)
        self.assertEqual(cases([RING, TORUS]), ring | torus)

    def test_a_filter_selects_among_the_own_cases(self):
        ring = cases([RING])
        suite = {name for name in ring if "Conformance" in name}
        self.assertEqual(cases([RING], "--gtest_filter=*.*"), ring)
        self.assertEqual(cases([RING], "--gtest_filter=*Conformance*"), suite)
        self.assertEqual(cases([RING], "--gtest_filter=-*Conformance*"), ring - suite)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
