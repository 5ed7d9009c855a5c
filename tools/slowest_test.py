import os
import subprocess
import sys
import unittest

from tools import slowest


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

    def test_a_program_that_is_no_test_logs_nothing(self):
        self.assertEqual(timed("print('hello')", TEST_TARGET="").stdout, "hello\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
