"""Reads .ci/parts.toml, the table of the tests and folders of the gate and of each part."""

import dataclasses
import tomllib
from collections.abc import Iterable
from pathlib import Path

PATH = Path(".ci/parts.toml")


class TableError(Exception):
    """A mistake in the table or the record, or a name that the table lacks."""


@dataclasses.dataclass
class Step:
    """One `bazelw test`, or one command. The table's heading explains the fields."""

    name: str
    tests: list[str] = dataclasses.field(default_factory=list)
    flags: list[str] = dataclasses.field(default_factory=list)
    rerun: bool = False
    apart: bool = False
    command: str = ""


@dataclasses.dataclass
class Row:
    """The gate, or a part."""

    name: str
    folders: list[str]
    steps: list[Step]

    def usual_steps(self) -> list[Step]:
        """Returns the steps that run tests on the usual build."""
        return [step for step in self.steps if step.tests and not step.rerun]


@dataclasses.dataclass
class Table:
    gate: Row
    parts: list[Row]
    groups: dict[str, list[str]]

    @property
    def rows(self) -> list[Row]:
        return [self.gate, *self.parts]

    def patterns(self) -> list[str]:
        return [pattern for row in self.rows for step in row.steps for pattern in step.tests]

    def step(self, name: str) -> Step:
        for row in self.rows:
            for step in row.steps:
                if step.name == name:
                    return step
        raise TableError(f"{PATH} has no step {name}")

    def part(self, name: str) -> Row:
        for part in self.parts:
            if part.name == name:
                return part
        raise TableError(f"{PATH} has no part {name}")

    def names(self) -> list[str]:
        """Returns what .ci/release takes as an argument."""
        steps = [step.name for part in self.parts for step in part.steps]
        return [*(part.name for part in self.parts), *steps, *self.groups]

    def choose(self, names: Iterable[str]) -> list[Row]:
        """Takes names of parts, steps and groups, and returns parts with only the named steps."""
        wanted = {member for name in names for member in self.groups.get(name, [name])}
        if unknown := sorted(wanted - set(self.names())):
            known = " ".join(self.names())
            raise TableError(f"there is no part or step {', '.join(unknown)}; choose from: {known}")
        chosen = []
        for part in self.parts:
            steps = [step for step in part.steps if wanted & {part.name, step.name}]
            if steps:
                chosen.append(dataclasses.replace(part, steps=steps))
        return chosen


def _step(name: str, fields: dict) -> Step:
    try:
        step = Step(name, **fields)
    except TypeError as error:
        raise TableError(f"{PATH}: step {name}: {error}") from None
    if bool(step.tests) == bool(step.command):
        raise TableError(f"{PATH}: step {name} must have either tests or a command")
    return step


def _row(name: str, fields: dict) -> Row:
    if set(fields) != {"folders", "steps"} or not all(fields.values()):
        raise TableError(f"{PATH}: {name} must have folders and steps, and nothing else")
    return Row(name, fields["folders"], [_step(*entry) for entry in fields["steps"].items()])


def read() -> Table:
    try:
        content = tomllib.loads(PATH.read_text(encoding="utf-8"))
    except tomllib.TOMLDecodeError as error:
        raise TableError(f"{PATH}: {error}") from None
    table = Table(
        gate=_row("gate", content.get("gate", {})),
        parts=[_row(*entry) for entry in content.get("parts", {}).items()],
        groups=content.get("groups", {}),
    )
    names = table.names() + [step.name for step in table.gate.steps]
    if repeated := sorted({name for name in names if names.count(name) > 1}):
        raise TableError(f"{PATH}: more than one part or step is called {', '.join(repeated)}")
    table.choose(table.groups)  # This refuses a group with an unknown member.
    return table
