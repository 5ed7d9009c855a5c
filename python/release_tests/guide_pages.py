"""Reads the commands, scripts and diffs that the manual prints."""

import pathlib
import re
import shlex
import subprocess
import sys

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"


def fenced(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)


def commands(page: str, pattern: str) -> list[list[str]]:
    """Returns the words of each indented line that begins with the pattern."""
    prose = re.sub(r"(?s)```.*?```", "", (DOCS / page).read_text())
    lines = re.findall(rf"^    ((?:{pattern}).*)", prose, re.MULTILINE)
    return [shlex.split(line, comments=True) for line in lines]


def patched(script: str, diff: str) -> str:
    """Applies a diff of the manual, whose hunks are separated by blank lines."""
    for hunk in diff.split("\n\n"):
        old, new = (
            "".join(line[1:] + "\n" for line in hunk.splitlines() if line[0] in signs)
            for signs in ("- ", "+ ")
        )
        assert script.count(old) == 1, old
        script = script.replace(old, new)
    return script


def with_fixed_choice(script: str) -> str:
    """Replaces method="auto", whose choice depends on timing, so that runs compare bitwise."""
    assert script.count('method="auto"') == 1
    return script.replace('method="auto"', 'method="methods/slow_link"')


def starling(*words: str) -> str:
    command = [sys.executable, "-m", "starling", *words]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
