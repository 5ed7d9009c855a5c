"""Reads the cases of a test from its output: GoogleTest's, unittest's, or a script's.

A script reports a case that it leaves out with a line `SKIPPED: NAME: REASON`. unittest names its
skips only with `unittest.main(verbosity=2)`; otherwise they are counted, with the reason UNSTATED.
"""

import ast
import dataclasses
import re

UNSTATED = "no reason in the log; use unittest.main(verbosity=2)"

_GTEST_RESULT = re.compile(r"\[ +(OK|FAILED|SKIPPED) +\] (?!\d+ tests?, listed below)(.*)")
_GTEST_TIME = re.compile(r"(, where .*)? \(\d+ ms\)$")
_UNITTEST_SKIP = re.compile(r"(.*?)(?: \.\.\. )?skipped ('.*'|\".*\")")
_UNITTEST_NAME = re.compile(r" *\w+ \((?:__main__\.)?([\w.]+)\)(.*)")
_UNITTEST_END = re.compile(r"^Ran (\d+) tests? in .*\n\n(?:OK|FAILED)(.*)$", re.MULTILINE)


@dataclasses.dataclass
class Cases:
    passed: int = 0
    failed: int = 0
    skipped: list[tuple[str, str]] = dataclasses.field(default_factory=list)  # name, reason


def read(log: str) -> Cases | None:
    """Returns None for a program that does not report cases, and so is one case itself."""
    cases = Cases()
    reports = _read_gtest(log, cases) | _read_unittest(log, cases)
    scripted = re.findall(r"^SKIPPED: (.+?)(?:: (.*))?$", log, re.MULTILINE)
    if not reports and not scripted:
        return None
    cases.skipped += scripted
    return cases


def _read_gtest(log: str, cases: Cases) -> bool:
    reports = False
    in_summary = False  # which names the failed and skipped cases again
    reason: list[str] | None = None  # the lines since GTEST_SKIP

    def skip(name: str) -> None:
        nonlocal reason
        cases.skipped.append((name, " ".join(reason or []).strip()))
        reason = None

    for line in log.splitlines():
        if line.startswith(("[==========]", "[----------]", "[ RUN      ]")):
            reports = True
            in_summary = bool(re.search(r" ran\.( \(\d+ ms total\))?$", line))
            if reason is not None:
                skip("(set-up)")  # of a suite or the program, whose cases then look passed
        elif line.startswith("[ DISABLED ] "):
            cases.skipped.append((line.split()[-1], "disabled"))
        elif re.search(r":\d+: Skipped$", line):
            reason = reason or []
        elif (result := _GTEST_RESULT.search(line)) and not in_summary:
            reports = True
            if result[1] == "SKIPPED":
                skip(_GTEST_TIME.sub("", result[2]))
            elif result[1] == "OK":
                cases.passed += 1
            else:
                cases.failed += 1
        elif reason is not None:
            reason.append(line)
    # GoogleTest does not name the cases of a suite that is disabled as a whole.
    disabled = sum(map(int, re.findall(r"YOU HAVE (\d+) DISABLED TEST", log)))
    named = sum(why == "disabled" for _, why in cases.skipped)
    cases.skipped += [("(unnamed)", "disabled")] * (disabled - named)
    return reports


def _read_unittest(log: str, cases: Cases) -> bool:
    ends = _UNITTEST_END.findall(log)
    if not ends:
        return False
    skipped = []
    name = "(unnamed)"
    for line in log.splitlines():
        if begins := _UNITTEST_NAME.match(line):
            name = begins[1] + begins[2].split(" ... ")[0]
        if skip := _UNITTEST_SKIP.fullmatch(line):
            try:
                skipped.append((name, " ".join(ast.literal_eval(skip[2]).split())))
            except (SyntaxError, ValueError):
                continue  # the test's own output
    expected = 0
    for ran, details in ends:
        counts = {what: int(n) for what, n in re.findall(r"(\w[\w ]*)=(\d+)", details)}
        failed = sum(counts.get(what, 0) for what in ("failures", "errors", "unexpected successes"))
        excused = counts.get("expected failures", 0)
        cases.skipped += [("(unnamed)", "expected failure")] * excused
        cases.failed += failed
        # Subtests are among the failures and skips, but not among those that ran.
        cases.passed += max(0, int(ran) - failed - excused - counts.get("skipped", 0))
        expected += counts.get("skipped", 0)
    if expected:
        cases.skipped += skipped + [("(unnamed)", UNSTATED)] * (expected - len(skipped))
    return True
