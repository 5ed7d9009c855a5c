"""Packs sources: all of them as the sdist, and what the optional parts need for the wheel."""

from __future__ import annotations

import hashlib
import io
import subprocess
import tarfile
from pathlib import Path

import metadata
from environment import BuildError

# Bazel reads the BUILD files of the whole program, even to compile a part of it.
_FOLDERS = "cluster comm core data experiments models optim python third_party tools topology"
_NAMED = [".bazelrc", "BUILD", "WORKSPACE", "experiments/configs/quickstart*.textproto"]
_NAMED += ["pyproject.toml"]
_OF_BUILD = ["BUILD", "*.BUILD", "*.bzl", "*.cc", "*.cu", "*.cuh", "*.h", "*.proto"]
_OF_BUILDER = ["third_party/**/*.py", "third_party/bazel/*.*", "third_party/conda/*.*"]
_OF_BUILDER += ["tools/wheel/*.py"]


def _add(archive: tarfile.TarFile, name: str, data: bytes, is_program: bool = False) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(data), 0o755 if is_program else 0o644
    entry.mtime = 1_577_836_800  # 2020, for every file, so that equal sources pack equally.
    archive.addfile(entry, io.BytesIO(data))


def _add_file(archive: tarfile.TarFile, name: str, path: Path) -> None:
    _add(archive, name, path.read_bytes(), is_program=bool(path.stat().st_mode & 0o100))


def pack_for_parts(root: Path, native: Path) -> None:
    """Writes sources.tar.gz, and its digest as sources.id, under which built parts are cached."""
    # By pattern: there may be no git, and whatever else lies in the checkout may be private.
    patterns = [f"{folder}/**/{name}" for folder in _FOLDERS.split() for name in _OF_BUILD]
    found = {path for pattern in _NAMED + _OF_BUILDER + patterns for path in root.glob(pattern)}
    digest = hashlib.sha256()
    with tarfile.open(native / "sources.tar.gz", "w:gz") as archive:
        for path in sorted(path for path in found if not path.stem.endswith("_test")):
            name = str(path.relative_to(root))
            _add_file(archive, name, path)
            digest.update(name.encode() + hashlib.sha256(path.read_bytes()).digest())
    (native / "sources.id").write_text(digest.hexdigest()[:16])


def pack_sdist(root: Path, folder: Path) -> str:
    """Packs the files that git tracks, and returns the archive's name."""
    if not (root / ".git").exists():
        raise BuildError(f"an sdist is made from a clone, and {root} is none")
    name = metadata.file_stem()
    listed = subprocess.check_output(["git", "ls-files", "-z"], cwd=root, text=True)
    # So that runs of an installation from the sdist record the commit.
    status = subprocess.check_output([root / "third_party/bazel/workspace_status.sh"], cwd=root)
    with tarfile.open(folder / f"{name}.tar.gz", "w:gz") as archive:
        for path in listed.split("\0"):
            if (root / path).is_file():
                _add_file(archive, f"{name}/{path}", root / path)
        _add(archive, f"{name}/PKG-INFO", metadata.core_metadata().encode())
        _add(archive, f"{name}/SOURCE-STATUS", status)
    return f"{name}.tar.gz"
