"""Digests of the inputs that Bazel does not see: the source tree, Debian's packages and data."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A larger file, or folder of data, is identified by sizes and modification times.
_MOST_BYTES = 1 << 28
_DPKG_FIELDS = "Package Version db:Status-Status Essential Provides Pre-Depends Depends".split()


def of_texts(texts: Iterable[str]) -> str:
    return hashlib.sha256(repr(list(texts)).encode()).hexdigest()[:32]


def of_file(path: Path) -> str:
    """Returns a digest of the contents alone, which is the same for every copy."""
    if path.stat().st_size > _MOST_BYTES:
        return _size_and_time(path)
    return hashlib.sha256(path.read_bytes()).hexdigest()


def _size_and_time(path: Path) -> str:
    status = path.stat()
    return f"{status.st_size} {status.st_mtime_ns}"


def source_files(root: Path, pathspecs: Iterable[str] = ()) -> list[str]:
    """Returns the work tree's files, committed or not, apart from those that Git ignores."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"]
    listed = subprocess.check_output([*command, *pathspecs], cwd=root, stderr=subprocess.PIPE)
    names = set(os.fsdecode(listed).split("\0"))
    return sorted(name for name in names if (root / name).is_file())


def of_sources(root: Path, pathspecs: Iterable[str] = ()) -> str:
    """Returns a digest of the names, modes and contents of the files that Git's pathspecs match."""
    return of_texts(
        f"{name} {os.access(root / name, os.X_OK)} {of_file(root / name)}"
        for name in source_files(root, pathspecs)
    )


def of_data(folder: Path) -> str:
    paths = [
        Path(parent, name)
        for parent, _, names in os.walk(folder, followlinks=True)
        for name in names
    ]
    files = sorted(path for path in paths if path.is_file() and os.access(path, os.R_OK))
    is_large = sum(file.stat().st_size for file in files) > _MOST_BYTES
    identify = _size_and_time if is_large else of_file
    return of_texts(f"{file.relative_to(folder)} {identify(file)}" for file in files)


def of_packages(lists: Iterable[Path]) -> str:
    """Returns a digest of the installed versions of the listed packages and their dependencies."""
    names = [name for file in lists for name in re.sub("#.*", "", file.read_text()).split()]
    columns = "\t".join(f"${{{field}}}" for field in _DPKG_FIELDS)
    try:
        table = subprocess.check_output(["dpkg-query", "--show", f"--showformat={columns}\n"])
    except FileNotFoundError:
        return "none"  # The locked environment's path names its versions.
    return of_texts(installed_versions(names, table.decode()))


def installed_versions(names: Iterable[str], table: str) -> list[str]:
    """Returns NAME=VERSION for these packages, the essential ones, and all that they depend on.

    Args:
        names: Packages, which need not be installed.
        table: A line per package with the `_DPKG_FIELDS`, separated by tabs.
    """
    waiting = set(names)
    providers: dict[str, list[tuple[str, list[str]]]] = {}
    for line in table.splitlines():
        name, version, status, essential, provides, *depends = line.split("\t")
        if status != "installed":
            continue
        if essential == "yes":
            waiting.add(name)
        package = (f"{name}={version}", _package_names(",".join(depends)))
        for provided in [name, *_package_names(provides)]:
            providers.setdefault(provided, []).append(package)
    versions = set()
    while waiting:
        for version, dependencies in providers.pop(waiting.pop(), []):
            versions.add(version)
            waiting.update(dependencies)
    return sorted(versions)


def _package_names(relations: str) -> list[str]:
    """Returns the names in a field like `libc6 (>= 2.36), python3:any | pypy3`."""
    return re.findall(r"(?:^|[,|])\s*([a-z0-9][a-z0-9+.-]*)", relations)
