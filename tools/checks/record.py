"""Reads and writes .ci/passed.txt, the commit of each part's last pass, and says what is due."""

import dataclasses
import re
import subprocess
from pathlib import Path

from tools.checks.table import Row, TableError

PATH = Path(".ci/passed.txt")
MOST_LINES = 500
MOST_RELEASES = 1
# Each release has a file COMMIT.fields.txt here.
_RELEASES = Path("tests/releases/stored")
_COMMIT = re.compile(r"[0-9a-f]{7,40}")
_HEADING = "# The commit of each part's last pass. .ci/release writes this file; commit it.\n"


@dataclasses.dataclass
class Standing:
    """What has happened since a part's last pass."""

    commit: str | None
    is_known: bool = False  # to this clone
    changed_lines: int = 0
    later_releases: int = 0

    @property
    def is_due(self) -> bool:
        is_old = self.later_releases > MOST_RELEASES
        return not self.is_known or is_old or self.changed_lines > MOST_LINES

    @property
    def is_current(self) -> bool:
        """Says whether the pass is good enough for a release."""
        return not self.is_due and self.changed_lines == 0

    def __str__(self) -> str:
        if self.commit is None:
            return "has no recorded pass"
        if not self.is_known:
            return f"passed on {self.commit}, which this clone lacks"
        text = f"passed on {self.commit}; changed lines since: {self.changed_lines}"
        if self.later_releases > MOST_RELEASES:
            text += f"; releases since: {self.later_releases}"
        return text


def _git_lines(*arguments: str) -> list[str]:
    return subprocess.check_output(["git", *arguments], text=True, errors="replace").splitlines()


def read() -> dict[str, str]:
    commits = {}
    lines = PATH.read_text(encoding="utf-8").splitlines() if PATH.exists() else []
    for number, line in enumerate(lines, 1):
        words = line.partition("#")[0].split()
        if not words:
            continue
        if len(words) != 2 or not _COMMIT.fullmatch(words[1]):
            raise TableError(f"{PATH}:{number}: expected PART COMMIT")
        commits[words[0]] = words[1]
    return commits


def write(part: str, commit: str) -> None:
    commits = read() | {part: commit}
    lines = [f"{name:<14} {commits[name]}\n" for name in sorted(commits)]
    PATH.write_text(_HEADING + "".join(lines), encoding="utf-8")


def head() -> str:
    return _git_lines("rev-parse", "--short=8", "HEAD")[0]


def _is_known(commit: str) -> bool:
    command = ["git", "cat-file", "-e", commit + "^{commit}"]
    return subprocess.run(command, capture_output=True).returncode == 0


def _changed_lines(commit: str, folders: list[str]) -> int:
    """Counts added and deleted lines. A binary, moved or empty file counts as one."""
    total = 0
    for line in _git_lines("diff", "--numstat", "--find-renames", commit, "--", *folders):
        counts = line.split("\t")[:2]
        total += max(1, sum(int(count) for count in counts if count.isdigit()))
    return total


def _later_releases(commit: str) -> int:
    releases = tuple(file.name.partition(".")[0] for file in _RELEASES.glob("*.fields.txt"))
    return sum(later.startswith(releases) for later in _git_lines("rev-list", f"{commit}..HEAD"))


def standing(part: Row) -> Standing:
    commit = read().get(part.name)
    if commit is None or not _is_known(commit):
        return Standing(commit)
    return Standing(
        commit,
        is_known=True,
        changed_lines=_changed_lines(commit, part.folders),
        later_releases=_later_releases(commit),
    )


def differing_files(part: Row, commit: str) -> list[str]:
    """Returns the tracked files that keep a pass in the work tree from counting for the commit.

    These are all that differ, apart from the record and from pages outside the part's folders.
    """
    diff = ["diff", "--name-only", "--no-renames", commit, "--"]
    names = set(_git_lines(*diff, ".", ":!*.md")) | set(_git_lines(*diff, *part.folders))
    return sorted(names - {str(PATH)})
