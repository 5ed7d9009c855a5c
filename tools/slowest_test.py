import os
import subprocess
import sys
import tempfile
import unittest

from tools import slowest

CASES = """import subprocess, sys, unittest
BUSY = "import sys, time\\nwhile time.process_time() < 0.2: pass\\n"
BUSY += "print(flush=True)\\nsys.stdin.read()"
class Cases(unittest.TestCase):
    def test_busy(self):
        Cases.child = subprocess.Popen([sys.executable, "-c", BUSY], stdin=-1, stdout=-1)
        self.child.stdout.readline()
    def test_idle(self):
        self.child.communicate()
unittest.main()
"""


def log(user, system=0.0):
    return f"[  PASSED  ] 1 test.\n\nprocessor seconds: {user:.3f} + {system:.3f}\n"


def timed(code, **variables):
    return subprocess.run(
        ["tools/processor_time.sh", sys.executable, "-c", code],
        env=os.environ | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


class SlowestTest(unittest.TestCase):
    def test_adds_shards_and_parts(self):
        tests = {"//a:t": log(1, 0.5) + log(1), "//b:t": log(9), "//killed:t": ""}
        self.assertEqual(
            slowest.table({"tests": tests, "threads": {"//a:t": log(4)}}),
            [
                "    0.0 s  //killed:t (tests)",
                "    2.5 s  //a:t (tests)",
                "    4.0 s  //a:t (threads)",
                "    9.0 s  //b:t (tests)",
                "   11.5 s  all 3 targets of tests",
                "    4.0 s  all 1 targets of threads",
            ],
        )

    def test_shows_every_target_and_the_slowest_last(self):
        *lines, _ = slowest.table({"tests": {f"//a:t{n}": log(n) for n in range(30)}})
        self.assertEqual([line.split()[2] for line in lines], [f"//a:t{n}" for n in range(30)])

    def test_a_test_keeps_its_status_and_logs_its_time(self):
        ended = timed("import time\nwhile time.process_time() < 0.1: pass\nraise SystemExit(7)")
        self.assertEqual(ended.returncode, 7)
        self.assertGreaterEqual(slowest.seconds(ended.stdout), 0.09)

    def test_shows_the_slow_cases_of_both_languages(self):
        cases = (
            "[       OK ] A.B (2500 ms)\n[       OK ] A.C (3 ms)\nprocessor seconds of D.e: 4.00\n"
        )
        self.assertEqual(
            slowest.table({"tests": {"//a:t": cases}})[:-2],
            ["    2.5 s  //a:t A.B, wall time (tests)", "    4.0 s  //a:t D.e (tests)"],
        )

    def test_a_case_counts_a_child_that_still_runs(self):
        with tempfile.NamedTemporaryFile("w", suffix=".py") as script:
            print(CASES, file=script, flush=True)
            command = [sys.executable, "tools/case_times.py", script.name]
            ended = subprocess.run(command, capture_output=True, text=True, check=True)
        times = {name: time for time, name in slowest.seconds_of_cases(ended.stderr)}
        self.assertGreaterEqual(times["Cases.test_busy"], 0.18)
        self.assertLess(times["Cases.test_idle"], times["Cases.test_busy"])

    def test_a_program_that_is_no_test_logs_nothing(self):
        self.assertEqual(timed("print('hello')", TEST_TARGET="").stdout, "hello\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
