"""Stores the output of checks outside Bazel that have passed, under a digest of their inputs."""

from __future__ import annotations

import os
from pathlib import Path


def folder() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "starling-checks")


def load(digest: str) -> str | None:
    """Returns the output of a check that has passed on these inputs, unless reuse is turned off."""
    file = folder() / "passed" / digest
    if os.environ.get("STARLING_NO_REUSE") == "1" or not file.exists():
        return None
    return file.read_text(encoding="utf-8")


def store(digest: str, output: str = "") -> None:
    file = folder() / "passed" / digest
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_suffix(f".{os.getpid()}")
    partial.write_text(output, encoding="utf-8")
    partial.replace(file)
