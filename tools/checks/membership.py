"""Fails unless .ci/parts.toml gives every test and every folder a place.

    python3 -m tools.checks.membership

A test cannot call Bazel, so .ci/run calls this.
"""

import dataclasses
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tools.checks import digests, record, table, targets

_SAMPLED = "tests(//...) ^ rdeps(tests(//...), //core:test_sample + //tools:test_sample)"
_EVERYTHING = "//..."


@dataclasses.dataclass
class Kinds:
    """The tests for which a rule of their own holds."""

    proofs: set[str]  # They are measurements, which run on demand.
    for_gpus: set[str]  # They exist only in a build with CUDA.
    sampled: set[str]  # The gate runs only a sample of their loops.


def _tests_of(steps: list[table.Step], tests: targets.Tests) -> set[str]:
    return {label for step in steps for label in tests.chosen_by(step.tests)}


def misplaced_tests(rows: table.Table, tests: targets.Tests, kinds: Kinds) -> Iterator[str]:
    in_gate = _tests_of(rows.gate.steps, tests)
    in_reruns = _tests_of([step for part in rows.parts for step in part.steps if step.rerun], tests)
    by_part = {part.name: _tests_of(part.usual_steps(), tests) for part in rows.parts}
    for label in sorted(tests.labels - kinds.proofs - (kinds.for_gpus & in_reruns)):
        parts = [name for name, labels in by_part.items() if label in labels]
        if len(parts) > 1:
            yield f"{label} is in more than one part: {', '.join(parts)}"
        elif not parts and label not in in_gate:
            yield f"{label} is neither in the gate nor in a part"
        elif not parts and label in kinds.sampled:
            yield f"{label} samples its loops in the gate, and no part runs them in full"


def wrong_patterns(rows: table.Table, tests: targets.Tests) -> Iterator[str]:
    for step in [step for row in rows.rows for step in row.steps]:
        if _EVERYTHING in step.tests and not step.rerun:
            yield f"{step.name}: {_EVERYTHING} would hide every test that has no place"
        for pattern in step.tests:
            if not tests.matching(pattern.removeprefix("-")):
                yield f"{step.name}: {pattern} matches no test"


def wrong_folders(rows: table.Table) -> Iterator[str]:
    """Files at the top of the repository, and those that Git does not track, need no row."""
    tracked = os.fsdecode(subprocess.check_output(["git", "ls-files", "-z", "--", "*/*"]))
    without_row = {name for name in tracked.split("\0") if Path(name).is_file()}
    for row in rows.rows:
        without_row -= set(digests.source_files(Path.cwd(), row.folders))
        for folder in row.folders:
            if not digests.source_files(Path.cwd(), [folder.removeprefix(":!")]):
                yield f"{row.name}: {folder} matches no file"
    without_row.discard(str(record.PATH))
    for folder in sorted({os.path.dirname(name) for name in without_row}):
        yield f"{folder} has files that are in no row's folders"


def wrong_records(rows: table.Table) -> Iterator[str]:
    for name in sorted(record.read().keys() - {part.name for part in rows.parts}):
        yield f"there is no part {name}, which {record.PATH} names"


def main() -> int:
    rows = table.read()
    tests = targets.from_bazel(rows.patterns())
    kinds = Kinds(
        proofs=targets.query(targets.tagged("proof")) & tests.manual,
        for_gpus=targets.query(targets.tagged("gpu")) & tests.manual,
        sampled=targets.query(_SAMPLED),
    )
    problems = [
        *misplaced_tests(rows, tests, kinds),
        *wrong_patterns(rows, tests),
        *wrong_folders(rows),
        *wrong_records(rows),
    ]
    for problem in problems:
        print(f"FAILED: {table.PATH}: {problem}")
    if not problems:
        print(f"Each of {len(tests.labels - kinds.proofs)} test targets has its place.")
    return 1 if problems else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except table.TableError as error:
        sys.exit(f"FAILED: {error}")
