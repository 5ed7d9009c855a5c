"""Answers the questions of .ci/run, .ci/release and the nightly workflow about the parts.

python3 -m tools.checks.parts COMMAND [ARGUMENT...]
"""

import argparse
import json
import os
import sys

from tools.checks import record, table

_ON_PYPI = "//python/release_tests:"


def shell_words(step: table.Step) -> list[str]:
    """Returns the call of the functions of .ci/parts.sh that runs the step."""
    wrappers = ["apart"] if step.apart else []
    if step.command:
        return [*wrappers, "run_check", step.name, *step.command.split()]
    if any(pattern.startswith(_ON_PYPI) for pattern in step.tests):
        return [*wrappers, "run_tests_on_pypi", step.name, *step.flags, "--", *step.tests]
    return [*wrappers, "run_tests", step.name, *step.flags, "--", *step.tests]


def _named_or_all(names: list[str]) -> list[table.Row]:
    rows = table.read()
    return rows.choose(names) if names else rows.parts


def _print_step(options: argparse.Namespace) -> int:
    print(*shell_words(table.read().step(options.step)), sep="\n")
    return 0


def _print_plan(options: argparse.Namespace) -> int:
    parts = _named_or_all(options.names)
    if options.due:
        parts = [part for part in parts if record.standing(part).is_due]
    elif not options.names and os.environ.get("STARLING_NO_REUSE") != "1":
        parts = [part for part in parts if not record.standing(part).is_current]
    for part in parts:
        print(part.name, *(step.name for step in part.steps))
    return 0


def _print_status(options: argparse.Namespace) -> int:
    standings = {part.name: record.standing(part) for part in _named_or_all(options.names)}
    for name, standing in standings.items():
        verdict = "current" if standing.is_current else "due" if standing.is_due else "changed"
        print(f"{name:<14} {verdict:<8} {standing}")
    return 0 if all(standing.is_current for standing in standings.values()) else 1


def _print_due(_: argparse.Namespace) -> int:
    due = [part.name for part in table.read().parts if record.standing(part).is_due]
    if due:
        print(f"These parts are due, and `.ci/release --due` runs them: {' '.join(due)}")
    else:
        print("No part of .ci/release is due.")
    return 0


def _print_matrix(_: argparse.Namespace) -> int:
    print(json.dumps([part.name for part in table.read().parts]))
    return 0


def _tell_not_recorded(part: table.Row, reason: str) -> None:
    print(f"A pass of {part.name} is not recorded, because {reason}.", file=sys.stderr)


def _is_as_committed(part: table.Row, commit: str) -> bool:
    differing = record.differing_files(part, commit)
    if differing:
        _tell_not_recorded(part, f"these files differ from {commit}: {' '.join(differing)}")
    return not differing


def _print_commit(options: argparse.Namespace) -> int:
    part = table.read().part(options.part)
    commit = record.head()
    if omitted := [step.name for step in part.steps if step.name not in options.steps]:
        _tell_not_recorded(part, f"these steps do not run: {' '.join(omitted)}")
    elif _is_as_committed(part, commit):
        print(commit)
    return 0


def _record(options: argparse.Namespace) -> int:
    part = table.read().part(options.part)
    if _is_as_committed(part, options.commit):
        record.write(part.name, options.commit)
        print(f"{part.name} has passed on {options.commit}; commit {record.PATH}")
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)

    step = commands.add_parser("step", help="prints the words that run a step, one per line")
    step.add_argument("step")
    step.set_defaults(run=_print_step)

    plan = commands.add_parser("plan", help="prints a line per part to run: PART STEP...")
    plan.add_argument("--due", action="store_true")
    plan.add_argument("names", nargs="*")
    plan.set_defaults(run=_print_plan)

    status = commands.add_parser("status", help="fails unless the parts' passes are current")
    status.add_argument("names", nargs="*")
    status.set_defaults(run=_print_status)

    commit = commands.add_parser("commit", help="prints HEAD, if these steps' pass counts for it")
    commit.add_argument("part")
    commit.add_argument("steps", nargs="*")
    commit.set_defaults(run=_print_commit)

    passed = commands.add_parser("record", help="records a pass, unless files have changed")
    passed.add_argument("part")
    passed.add_argument("commit")
    passed.set_defaults(run=_record)

    commands.add_parser("due", help="names the due parts").set_defaults(run=_print_due)
    commands.add_parser("matrix", help="prints all parts as JSON").set_defaults(run=_print_matrix)
    return parser


def main(arguments: list[str]) -> int:
    options = _parser().parse_args(arguments)
    try:
        return options.run(options)
    except table.TableError as error:
        print(error, file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
