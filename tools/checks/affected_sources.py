"""Finds the C++ files in which clang-tidy may find something that it did not at a clean commit."""

import fnmatch
import os
import re
import subprocess
from pathlib import Path

from tools.checks import changed, digests

# These decide what clang-tidy finds in any file.
_SETTINGS = ["*.clang-tidy", "tools/clang_tidy.py", "third_party/debian-packages-lint.txt"]
_SETTINGS += ["third_party/bazel/flags.bazelrc"]
_INCLUDE = re.compile(r'^\s*(?:#\s*include|import)\s*"([^"]+)"', re.M)


def _includers() -> dict[str, set[str]]:
    """Returns for each file those that include it. A .proto file stands for its header."""
    includers: dict[str, set[str]] = {}
    for name in digests.source_files(Path.cwd(), ["*.cc", "*.cuh", "*.h", "*.proto"]):
        for included in _INCLUDE.findall(Path(name).read_text(encoding="utf-8")):
            source = included.replace(".pb.h", ".proto")
            for path in source, os.path.normpath(Path(name).parent / source):
                includers.setdefault(path, set()).add(name)
    return includers


def since(commit: str) -> set[str] | None:
    """Returns the changed files and all that include one, or None if any file may be affected."""
    try:
        waiting = changed.files_changed_since(commit)
    except subprocess.CalledProcessError:  # This checkout lacks the commit.
        return None
    if any(fnmatch.filter(waiting, pattern) for pattern in _SETTINGS):
        return None
    includers = _includers()
    affected = set()
    while waiting:
        name = waiting.pop()
        if name not in affected:
            affected.add(name)
            waiting += includers.get(name, ())
    return affected
