"""Prints the tests that .ci/changed-tests.txt assigns to the changed files, as Bazel's patterns.

    python3 -m tools.checks.changed [BASE]

A file has changed if the work tree differs from the commit at which it has branched off BASE.
"""

import fnmatch
import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

TABLE = Path(".ci/changed-tests.txt")
_DEFAULT_BASES = ["origin/HEAD", "origin/main", "@{upstream}"]


class Rule(NamedTuple):
    """A line of the table: shell patterns for files, and the tests of these files."""

    files: list[str]
    tests: list[str]


def read_table(path: Path) -> list[Rule]:
    rules = []
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").splitlines(), 1):
        text = line.partition("#")[0]
        if not text.strip():
            continue
        columns = [column.split() for column in text.split("|")]
        if len(columns) != 2 or not all(columns):
            sys.exit(f"{path}:{number}: expected FILES | TESTS")
        rules.append(Rule(*columns))
    return rules


def subpackages_without_rule(files: Iterable[str], rules: list[Rule]) -> list[str]:
    """Returns the subpackages of `starling` that no rule names. They have no Bazel package."""
    patterns = {pattern for rule in rules for pattern in rule.files}
    inits = fnmatch.filter(files, "python/starling/*/__init__.py")
    folders = [str(Path(init).parent) for init in inits]
    return sorted(folder for folder in folders if f"{folder}/*" not in patterns)


def _git(*arguments: str) -> str:
    return os.fsdecode(subprocess.check_output(["git", *arguments], stderr=subprocess.DEVNULL))


def _merge_base(revision: str) -> str | None:
    try:
        return _git("merge-base", "HEAD", revision).strip()
    except subprocess.CalledProcessError:
        return None


def files_changed_since(commit: str) -> list[str]:
    """Returns new and deleted files too, and a moved file under both of its names."""
    names = _git("diff", "--name-only", "--no-renames", "-z", commit, "--")
    names += _git("ls-files", "--others", "--exclude-standard", "-z")
    return sorted(set(filter(None, names.split("\0"))))


def base_commit(revision: str) -> str:
    """Returns the commit to compare with. Without any change it is the last commit's parent."""
    if revision:
        commit = _merge_base(revision)
        if commit is None:
            sys.exit(f"{revision} names no commit that shares history with HEAD")
        return commit
    commit = next(filter(None, map(_merge_base, [*_DEFAULT_BASES, "HEAD"])))
    if files_changed_since(commit):
        return commit
    return _merge_base("HEAD~") or commit


def tests_of(file: str, rules: list[Rule]) -> list[str]:
    """Returns the tests of the first rule that matches, or else those of the file's package."""
    for rule in rules:
        if any(fnmatch.fnmatchcase(file, pattern) for pattern in rule.files):
            return rule.tests
    for folder in Path(file).parents[:-1]:
        if (folder / "BUILD").is_file():
            return [f"//{folder}:all"]
    return []


def main(revision: str = "") -> None:
    rules = read_table(TABLE)
    commit = base_commit(revision)
    files = files_changed_since(commit)
    print(f"Files that have changed since {commit[:8]}: {len(files)}", file=sys.stderr)
    for test in sorted({test for file in files for test in tests_of(file, rules)}):
        print(test)


if __name__ == "__main__":
    main(*sys.argv[1:])
