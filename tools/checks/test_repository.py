"""A small temporary Git repository with a table of parts, for the tests of this folder."""

import contextlib
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from tools.checks import table

TABLE = """
[gate]
folders = [".ci"]
steps.quick-tests.tests = ["//tests:quick"]

[parts.core]
folders = ["core"]
steps.core-tests.tests = ["//core/..."]
steps.core-script.command = "core/script --flag"

[parts.data]
folders = ["data"]
steps.data-tests.tests = ["//data:all"]
steps.asan.tests = ["//..."]
steps.asan.rerun = true

[groups]
both = ["core", "data"]
"""


def git(*arguments: str | Path) -> str:
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    ended = subprocess.run(["git", *identity, *arguments], check=True, capture_output=True)
    return ended.stdout.decode().strip()


def commit() -> str:
    git("add", "--all")
    git("commit", "--allow-empty", "--message=files")
    return git("rev-parse", "--short=8", "HEAD")


def write(name: str | Path, text: str = "") -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def edit_table(old: str, new: str) -> None:
    text = table.PATH.read_text()
    assert old in text, old
    write(table.PATH, text.replace(old, new))


@unittest.skipUnless(shutil.which("git"), "needs git")
class Repository(unittest.TestCase):
    """Each case runs in the repository, which has one commit."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.folder)))
        os.environ.pop("STARLING_NO_REUSE", None)
        git("init", "--initial-branch=main", self.folder / "first")
        self.enterContext(contextlib.chdir(self.folder / "first"))
        for name in "core/BUILD", "core/a.cc", "data/BUILD", "page.md":
            write(name, name)
        write(".gitignore", "*.log\n")
        write(table.PATH, TABLE)
        self.first_commit = commit()

    def enter_clone(self, *flags: str) -> None:
        git("clone", *flags, Path.cwd().as_uri(), "../second")
        os.chdir("../second")
