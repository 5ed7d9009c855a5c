"""Finds the tests that Bazel's target patterns mean, with a few queries for the whole table."""

import dataclasses
import subprocess
from collections.abc import Iterable


def query(expression: str) -> set[str]:
    command = ["./bazelw", "query", "--noshow_progress", "--ui_event_filters=-info", expression]
    return set(subprocess.check_output(command, text=True).split())


def tagged(tag: str) -> str:
    return f'attr(tags, "[\\[ ]{tag}[,\\]]", tests(//...))'


@dataclasses.dataclass
class Tests:
    """The workspace's tests, by their labels."""

    labels: set[str]
    manual: set[str] = dataclasses.field(default_factory=set)
    suites: dict[str, set[str]] = dataclasses.field(default_factory=dict)

    def matching(self, pattern: str) -> set[str]:
        """As in `bazel test`, a wildcard matches no test that is tagged manual."""
        if pattern.endswith("/..."):
            folder = pattern.removesuffix("/...")
            prefixes: tuple[str, ...] = (folder + "/", folder + ":")
        elif pattern.endswith(":all"):
            prefixes = (pattern.removesuffix("all"),)
        else:
            return self.suites.get(pattern, self.labels & {pattern})
        return {label for label in self.labels - self.manual if label.startswith(prefixes)}

    def chosen_by(self, patterns: Iterable[str]) -> set[str]:
        chosen: set[str] = set()
        for pattern in patterns:
            if pattern.startswith("-"):
                chosen -= self.matching(pattern.removeprefix("-"))
            else:
                chosen |= self.matching(pattern)
        return chosen


def from_bazel(patterns: Iterable[str]) -> Tests:
    """Returns all tests, and the members of those suites that the patterns name."""
    named = {pattern.removeprefix("-") for pattern in patterns}
    suites = query("kind(test_suite, //...)") & named
    return Tests(
        labels=query("tests(//...)"),
        manual=query(tagged("manual")),
        suites={suite: query(f"tests({suite})") for suite in suites},
    )
