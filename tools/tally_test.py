import json
import os
import tempfile
import unittest

from tools import tally
from tools.checks import cached


def configured(label, kind="cc_test rule"):
    return {"id": {"targetConfigured": {"label": label}}, "configured": {"targetKind": kind}}


def completed(label, success=True):
    return {"id": {"targetCompleted": {"label": label}}, "completed": {"success": success}}


def skipped(label):
    return {"id": {"targetCompleted": {"label": label}}, "aborted": {"reason": "SKIPPED"}}


def summary(label, status):
    return {"id": {"testSummary": {"label": label}}, "testSummary": {"overallStatus": status}}


GTEST_SKIP = """[ RUN      ] A.Runs
[       OK ] A.Runs (0 ms)
[ RUN      ] A.Skips
a_test.cc:7: Skipped
no GPU here
[  SKIPPED ] A.Skips (0 ms)
"""


class TallyTest(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))

    def write(self, name, text):
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    def ran(self, label, status="PASSED", log="", **details):
        """Returns the events of a test that was built and run."""
        output = {"name": "test.log", "uri": "file://" + self.write(label[-1] + ".txt", log)}
        result = {"id": {"testResult": {"label": label}},
                  "testResult": {"testActionOutput": [output], **details}}
        return [configured(label), completed(label), result, summary(label, status)]

    def bazel(self, name, status, *events):
        self.write(name + ".exit", "%d\n" % status)
        self.write(name + ".json", "".join(json.dumps(e) + "\n" for e in events))
        tally.keep(self.folder, name)

    def check(self, name, status, log=""):
        self.write(name + ".check", "%d\n" % status)
        self.write(name + ".log", log)

    def count(self, allowed=""):
        lines, good = tally.count(self.folder, self.write("allowed", allowed))
        self.reuse = lines.pop(-2)
        return lines, good

    def test_reused_results_are_counted_with_their_cases(self):
        log = "Ran 5 tests in 1s\n\nOK\n"
        self.bazel("tests", 0, *self.ran("//a:a"), *self.ran("//a:b", cachedLocally=True),
                   *self.ran("//a:c", log=log, executionInfo={"cachedRemotely": True}))
        self.check("quickstart", 0)
        self.check("lint-test", 0, log + cached.REUSED + "\n")
        self.assertEqual(self.count(), (["13 passed, 0 failed"], True))
        self.assertEqual(self.reuse, "3 of 5 results were reused")

    def test_commit(self):
        for recorded in "abc", "def", None:
            path = self.write("manifest.json", json.dumps({"starling": {"commit": recorded}}))
            self.assertEqual(tally.records_commit(path, "abc"), recorded == "abc")

    def test_counts_what_passed_in_all_runs_and_checks(self):
        self.bazel("tests", 0, *self.ran("//a:t", log="Ran 5 tests in 1s\n\nOK\n"))
        self.bazel("threads", 0, *self.ran("//a:t"))
        self.check("quickstart", 0)
        self.assertEqual(self.count(), (["7 passed, 0 failed"], True))

    def test_names_what_failed_or_was_skipped(self):
        self.bazel("tests", 3, *self.ran("//a:t"), *self.ran("//a:f", "TIMEOUT"),
                   configured("//a:s"), skipped("//a:s"))
        self.check("quickstart", 1)
        self.assertEqual(self.count(), ([
            "FAILED: quickstart", "FAILED: //a:f (tests)",
            "FAILED: //a:s was skipped, which is not allowed: incompatible with this build",
            "1 passed, 3 failed"], False))

    def test_a_skipped_case_fails_unless_name_and_reason_are_listed(self):
        self.bazel("tests", 0, *self.ran("//a:t", log=GTEST_SKIP))
        for allowed in "", "# * | *", "//a:t A.Other | no GPU*", "//a:t * | no time":
            self.assertEqual(self.count(allowed), ([
                "FAILED: //a:t A.Skips was skipped, which is not allowed: no GPU here",
                "1 passed, 1 failed"], False))
        lines, good = self.count("//a:t A.* | no GPU*")
        self.assertEqual((lines[0], lines[-1], good),
                         ("    1 skipped: //a:t A.* | no GPU*", "1 passed, 0 failed", True))

    def test_a_skip_for_missing_files_fails_where_they_exist(self):
        self.bazel("tests", 0, *self.ran("//a:t", log=GTEST_SKIP))
        os.environ["TALLY_DATA"] = self.folder
        self.assertTrue(self.count("* | * | $TALLY_DATA/cifar*")[1])
        self.write("cifar10", "")
        self.assertFalse(self.count("* | * | $TALLY_DATA/cifar*")[1])

    def test_a_script_that_skips_fails(self):
        self.check("script", 0, "SKIPPED: second half: no time\n")
        self.assertEqual(self.count(), ([
            "FAILED: script second half was skipped, which is not allowed: no time",
            "0 passed, 1 failed"], False))

    def test_a_mistake_in_the_list_is_named(self):
        with self.assertRaisesRegex(SystemExit, "allowed:2: expected CASE"):
            self.count("# why\n//a:t\n")

    def test_a_test_without_cases_or_log_fails(self):
        self.bazel("tests", 0, *self.ran("//a:t", log="Ran 0 tests in 0s\n\nOK\n"),
                   summary("//a:u", "PASSED"))
        self.assertEqual(self.count(), ([
            "FAILED: //a:t (tests) ran no case", "FAILED: //a:u (tests) left no log",
            "0 passed, 2 failed"], False))

    def test_a_test_that_does_not_build_fails_and_a_library_shows_in_the_exit_status(self):
        self.bazel(
            "tests", 1, configured("//a:t"), configured("//a:l", "cc_library rule"),
            completed("//a:t", success=False), completed("//a:l", success=False))
        self.assertEqual(self.count(), ([
            "FAILED: //a:t (tests)", "FAILED: the build of tests (Bazel's exit status 1)",
            "0 passed, 2 failed"], False))

    def test_no_test_at_all_is_a_failure(self):
        self.bazel("tests", 0)
        self.assertEqual(self.count(), (["FAILED: tests ran no test", "0 passed, 1 failed"], False))

    def test_bazel_that_wrote_no_events_is_a_failure(self):
        self.write("tests.exit", "37\n")
        lines, good = self.count()
        self.assertEqual((lines[-1], good), ("0 passed, 1 failed", False))

    def test_nothing_run_is_no_success(self):
        self.assertEqual(self.count(), (["0 passed, 0 failed"], False))

    def test_accuracy(self):
        self.write("summary.json", '{"eval_accuracy": 0.88}')
        path = os.path.join(self.folder, "summary.json")
        self.assertTrue(tally.accuracy(path, 0.88))
        self.assertFalse(tally.accuracy(path, 0.881))
        self.write("summary.json", '{"eval_accuracy": NaN}')
        self.assertFalse(tally.accuracy(path, 0.5))


if __name__ == "__main__":
    unittest.main()
