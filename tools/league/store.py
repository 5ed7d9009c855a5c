"""The files of results, one per row."""

import dataclasses
import json
import os
import re
from pathlib import Path
from typing import Any

from tools.league import definition
from tools.league.definition import Division, Row


def replace(path: Path, text: str) -> None:
    """Writes a file whole or not at all."""
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(f".{path.name}.{os.getpid()}")
    partial.write_text(text, encoding="utf-8")
    partial.replace(path)


@dataclasses.dataclass(frozen=True)
class Store:
    folder: Path

    def path(self, division: Division, row: Row) -> Path:
        return self.folder / division.task.name / f"{row.name}.json"

    def read(self, division: Division, row: Row) -> dict[str, Any] | None:
        """Returns a row's result, unless it has none or was defined differently then."""
        path = self.path(division, row)
        if not path.exists():
            return None
        try:
            result = json.loads(path.read_text(encoding="utf-8"))
            then = result["definition"]
        except (ValueError, KeyError, TypeError) as error:
            raise SystemExit(
                f"{path} is no result of a row ({error!r}). Restore it, or delete it "
                "to train the row again."
            ) from None
        return result if then == definition.identity(division, row) else None

    def trained(self, division: Division) -> dict[str, dict[str, Any]]:
        return {row.name: result for row in division.rows if (result := self.read(division, row))}

    def write(self, division: Division, row: Row, result: dict[str, Any]) -> None:
        # A list of numbers stands on one line.
        text = re.sub(
            r"\[\s+((?:(?:[-+.\de]+|null),?\s+)+)\]",
            lambda found: f"[{' '.join(found[1].split())}]",
            json.dumps(result, indent=1, allow_nan=False),
        )
        replace(self.path(division, row), text + "\n")
