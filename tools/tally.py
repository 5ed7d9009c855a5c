"""Counts the test cases that .ci/run ran, and judges those that were skipped.

  tally.py keep DIR NAME        copies the logs of a `bazel test` to DIR, before another replaces them
  tally.py count DIR ALLOWED    prints what was skipped, failed and was reused, then `N passed, N failed`
  tally.py accuracy FILE MIN    fails unless a run's summary.json reports at least that accuracy
  tally.py commit FILE COMMIT   fails unless a run's manifest.json records that commit

DIR holds NAME.json (build events) and NAME.exit (exit status) per `bazel test`, and NAME.log (output)
and NAME.check (exit status) per other command. A skip that the file ALLOWED does not list has failed.
"""

import collections
import fnmatch
import glob
import json
import os
import sys
import urllib.parse

from tools import tally_cases
from tools.checks import cached

BAZEL_TESTS_FAILED = 3  # Bazel's exit status when everything built and some tests failed.


def read_text(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def read_events(path):
    """Returns {target: "passed" | "failed" | "skipped"}, {target: paths of its logs}, and the
    targets whose results came from a cache."""
    results = {}
    logs = collections.defaultdict(list)
    tests = set()
    executed = set()
    try:
        events = [json.loads(line) for line in read_text(path).splitlines() if line.strip()]
    except (OSError, ValueError):
        return results, logs, set()  # Bazel did not come that far; its exit status says so.
    for event in events:
        name, identity = next(iter(event["id"].items()))
        label = identity.get("label") if isinstance(identity, dict) else None
        if name == "targetConfigured":
            if "_test rule" in event.get("configured", {}).get("targetKind", ""):
                tests.add(label)
        elif name == "targetCompleted" and label in tests:
            if event.get("aborted", {}).get("reason") == "SKIPPED":
                results[label] = "skipped"
            elif not event.get("completed", {}).get("success"):
                results[label] = "failed"
        elif name == "testResult":
            result = event.get("testResult", {})
            from_disk = result.get("executionInfo", {}).get("cachedRemotely")
            if not result.get("cachedLocally") and not from_disk:
                executed.add(label)
            for output in result.get("testActionOutput", []):
                if output["name"] == "test.log":
                    logs[label].append(urllib.parse.unquote(output["uri"].removeprefix("file://")))
        elif name == "testSummary" and "testSummary" in event:
            passed = event["testSummary"]["overallStatus"] == "PASSED"
            results[label] = "passed" if passed else "failed"
    return results, logs, set(logs) - executed


def keep(folder, name):
    _, logs, _ = read_events(os.path.join(folder, name + ".json"))
    texts = {label: "\n".join(map(read_text, paths)) for label, paths in logs.items()}
    with open(os.path.join(folder, name + ".logs"), "w", encoding="utf-8") as file:
        json.dump(texts, file)


def read_allowed(path):
    """Returns the patterns (case, reason) that apply on this machine."""
    allowed = []
    for number, line in enumerate(read_text(path).splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = [field.strip() for field in line.split("|")]
        if len(fields) not in (2, 3) or not all(fields):
            sys.exit("%s:%d: expected CASE | REASON, or CASE | REASON | FILES" % (path, number))
        if len(fields) == 2 or not glob.glob(os.path.expandvars(fields[2])):
            allowed.append((fields[0], fields[1]))
    return allowed


class Tally:
    def __init__(self, allowed):
        self.allowed = allowed
        self.passed = 0
        self.failed = 0
        self.results = 0  # of test targets and other checks
        self.reused = 0
        self.excused = collections.Counter()  # by line of the list
        self.complaints = []

    def fail(self, what, cases=1):
        self.failed += cases
        self.complaints.append("FAILED: " + what)

    def skip(self, case, reason):
        for entry in self.allowed:
            if fnmatch.fnmatchcase(case, entry[0]) and fnmatch.fnmatchcase(reason, entry[1]):
                self.excused[entry] += 1
                return
        self.fail("%s was skipped, which is not allowed: %s" % (case, reason))

    def add(self, program, where, passed, log):
        """Adds the cases of a test target or command."""
        cases = tally_cases.read(log) or tally_cases.Cases(passed=int(passed))
        self.passed += cases.passed
        if cases.failed or not passed:
            self.fail(program + where, max(1, cases.failed))
        elif not cases.passed and not cases.skipped:
            self.fail("%s%s ran no case" % (program, where))
        for case, reason in cases.skipped:
            self.skip("%s %s" % (program, case), reason)

    def add_check(self, stem, status):
        log = read_text(stem + ".log")
        self.results += 1
        self.reused += log.endswith(cached.REUSED + "\n")
        self.add(os.path.basename(stem), "", status == 0, log)

    def add_bazel(self, stem, status):
        name = os.path.basename(stem)
        results, _, reused = read_events(stem + ".json")
        self.results += len(results)
        self.reused += len(reused)
        logs = json.loads(read_text(stem + ".logs")) if os.path.exists(stem + ".logs") else {}
        for label, outcome in sorted(results.items()):
            if outcome == "skipped":
                self.skip(label, "incompatible with this build")
            elif outcome == "passed" and label not in logs:
                self.fail("%s (%s) left no log" % (label, name))
            else:
                self.add(label, " (%s)" % name, outcome == "passed", logs.get(label, ""))
        if status not in (0, BAZEL_TESTS_FAILED) or status and "failed" not in results.values():
            self.fail("the build of %s (Bazel's exit status %d)" % (name, status))
        elif "passed" not in results.values() and "failed" not in results.values():
            self.fail("%s ran no test" % name)


def count(folder, allowed):
    """Returns the lines to print, of which the last is the total, and whether all is well."""
    tally = Tally(read_allowed(allowed))
    for entry in sorted(os.listdir(folder)):
        path = os.path.join(folder, entry)
        stem, kind = os.path.splitext(path)
        if kind == ".exit":
            tally.add_bazel(stem, int(read_text(path)))
        elif kind == ".check":
            tally.add_check(stem, int(read_text(path)))
    lines = ["%5d skipped: %s | %s" % (n, *entry) for entry, n in sorted(tally.excused.items())]
    if lines:
        lines.append("%5d skipped in all, as %s allows" % (tally.excused.total(), allowed))
    lines += tally.complaints
    lines.append("%d of %d results were reused" % (tally.reused, tally.results))
    lines.append("%d passed, %d failed" % (tally.passed, tally.failed))
    return lines, tally.failed == 0 and tally.passed > 0


def accuracy(path, minimum):
    with open(path, encoding="utf-8") as file:
        reached = json.load(file)["eval_accuracy"]
    good = reached >= minimum
    print("eval_accuracy %.4f, at least %.4f wanted: %s" % (
        reached, minimum, "good" if good else "NOT reached"))
    return good


def records_commit(path: str, expected: str) -> bool:
    recorded = json.loads(read_text(path))["starling"]["commit"]
    print("the run records commit %s, and %s is checked out" % (recorded, expected))
    return recorded == expected


def main(arguments):
    if arguments[0] == "commit":
        return records_commit(arguments[1], arguments[2])
    if arguments[0] == "accuracy":
        return accuracy(arguments[1], float(arguments[2]))
    if arguments[0] == "keep":
        keep(arguments[1], arguments[2])
        return True
    lines, good = count(arguments[1], arguments[2])
    print("\n".join(lines))
    return good


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
