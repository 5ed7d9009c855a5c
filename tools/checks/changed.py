"""Prints the tests that `.ci/run --changed` runs besides the quick ones and those of the tree.

    python3 -m tools.checks.changed [BASE]

A file has changed if the work tree differs from the commit at which it has branched off BASE.
"""

import os
import subprocess
import sys
from pathlib import Path

from tools.checks import table, targets

_DEFAULT_BASES = ["origin/HEAD", "origin/main", "@{upstream}"]
# `.ci/run --changed` runs these steps of the gate in any case.
_ALWAYS_RUN = ["quick-tests", "tree"]


def _git(*arguments: str) -> str:
    return os.fsdecode(subprocess.check_output(["git", *arguments], stderr=subprocess.DEVNULL))


def _merge_base(revision: str) -> str | None:
    try:
        return _git("merge-base", "HEAD", revision).strip()
    except subprocess.CalledProcessError:
        return None


def files_changed_since(commit: str, *pathspecs: str) -> list[str]:
    """Returns new and deleted files too, and a moved file under both of its names."""
    names = _git("diff", "--name-only", "--no-renames", "-z", commit, "--", *pathspecs)
    names += _git("ls-files", "--others", "--exclude-standard", "-z", "--", *pathspecs)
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


def tests_since(commit: str, rows: table.Table, tests: targets.Tests) -> set[str]:
    """Returns the tests in each changed file's folder, or else those of the file's parts."""
    steps = [step for row in rows.rows for step in row.usual_steps()]
    by_step = {step.name: tests.chosen_by(step.tests) for step in steps}
    in_table = set().union(*by_step.values())
    chosen: set[str] = set()
    without_tests = set()
    for file in files_changed_since(commit):
        in_folder = {label for label in in_table if label.startswith(f"//{Path(file).parent}:")}
        chosen |= in_folder
        if not in_folder:
            without_tests.add(file)
    for part in rows.parts:
        if without_tests.intersection(files_changed_since(commit, *part.folders)):
            chosen.update(*(by_step[step.name] for step in part.usual_steps()))
    return chosen.difference(*(by_step.get(name, ()) for name in _ALWAYS_RUN))


def main(revision: str = "") -> None:
    rows = table.read()
    commit = base_commit(revision)
    count = len(files_changed_since(commit))
    print(f"Files that have changed since {commit[:8]}: {count}", file=sys.stderr)
    for test in sorted(tests_since(commit, rows, targets.from_bazel(rows.patterns()))):
        print(test)


if __name__ == "__main__":
    main(*sys.argv[1:])
