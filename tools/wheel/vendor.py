"""Copies binaries into a wheel or a part, with the libraries that they need.

The libraries get names of their own, so that none is taken for another version in the process. So
do the symbols of protobuf, Abseil, glog and gflags: the loader merges some C++ symbols across the
whole process, and conda-forge's PyTorch brings other versions of these libraries.
"""

from __future__ import annotations

import functools
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

import symbol_versions

MPI_STAND_IN = "no_mpi.so"

# The process's own serve, so that OpenMP, the unwinder, streams and locales exist once.
_OF_PROCESS = ("libgomp.so.1", "libgcc_s.so.1", "libstdc++.so.6")
_PRIVATE_LIBRARIES = ["libabsl_*", "libgflags", "libglog", "libprotobuf", "libutf8_*"]
_PRIVATE_SYMBOL = re.compile(r"absl|gflags|google|utf8_range|^_ZN\d+fL[A-Z]")


class Vendor:
    """Takes libraries from `prefix` into `folder`, unless the folder `base` has them."""

    def __init__(
        self, prefix: Path, tools: list[Path], folder: Path, base: Path | None = None
    ) -> None:
        self._prefix, self._folder, self._base = prefix, folder, base
        self._path = os.pathsep.join([*map(str, tools), os.defpath])
        self.libraries: set[Path] = set()  # the files of `prefix` that were copied
        self.from_base: set[str] = set()

    def run(self, tool: str, *arguments: str | Path, text: str = "") -> str:
        command = [shutil.which(tool, path=self._path) or tool, *map(str, arguments)]
        variables = {"PATH": self._path}
        return subprocess.run(
            command, input=text, env=variables, stdout=subprocess.PIPE, text=True, check=True
        ).stdout

    def _symbols(self, *arguments: str | Path) -> list[tuple[str, str]]:
        """Returns the kinds and names of the dynamic symbols that may be private."""
        found = re.findall(r" (\w) ([^\s@]+)\S*$", self.run("nm", "-D", *arguments), re.M)
        return [(kind, name) for kind, name in found if _PRIVATE_SYMBOL.search(name)]

    @functools.cached_property
    def _private(self) -> set[str]:
        files = [
            file for name in _PRIVATE_LIBRARIES for file in self._prefix.glob(f"lib/{name}.so")
        ]
        return {name for _, name in self._symbols("--defined-only", *files)} if files else set()

    def _rename_symbols(self, target: Path) -> None:
        if not self._private:
            return
        # "u" is a variable of an inline function or template, which each of its users defines.
        names = {
            name for kind, name in self._symbols(target) if kind == "u" or name in self._private
        }
        if names:
            with tempfile.NamedTemporaryFile("w") as file:
                file.writelines(f"{name} {name}.starling\n" for name in sorted(names))
                file.flush()
                self.run("patchelf", "--rename-dynamic-symbols", file.name, target)

    def _own_name(self, name: str) -> str:
        """Returns the name under which the needed library `name` is found, after copying it."""
        library = self._prefix / "lib" / name
        if name.startswith("libmpi."):
            return MPI_STAND_IN
        if not library.exists():
            return name
        own = name.replace(".so", "-starling.so", 1)
        if self._base and (self._base / own).exists():
            self.from_base.add(own)
        elif library not in self.libraries:
            self.libraries.add(library)
            self.copy(library, self._folder / own)
        return own

    def copy(self, source: Path, target: Path, needs: Sequence[Path] = ()) -> None:
        """Copies a library or a program. `needs` are Starling's libraries that it refers to."""
        self.run("strip", "--strip-unneeded", "-o", target, source)
        target.chmod(0o755)
        # One kind of change at a time: patchelf 0.14 mixes up several.
        if ".so" in target.suffixes:
            self.run("patchelf", "--set-soname", target.name, target)
        self._rename_symbols(target)
        too_old = symbol_versions.drop_newer(target)
        changes = []
        for name in self.run("patchelf", "--print-needed", target).split():
            own = name if name in _OF_PROCESS and name not in too_old else self._own_name(name)
            changes += [] if own == name else ["--replace-needed", name, own]
        if changes:
            self.run("patchelf", *changes, target)
        # The process's runtime comes first, whether torch has loaded it or not. Our copy only
        # provides the symbols that an older one lacks.
        added = [name for name in sorted(too_old) if name in changes]
        added += [library.name for library in needs]
        for name in reversed(added):
            self.run("patchelf", "--add-needed", name, target)
        # RPATH, unlike RUNPATH, goes before LD_LIBRARY_PATH and keeps the folders of a conda
        # Python. A part has no path to the base, which is loaded before it.
        folders = [self._folder, *([] if self._base else [library.parent for library in needs])]
        paths = dict.fromkeys(f"$ORIGIN/{os.path.relpath(to, target.parent)}" for to in folders)
        self.run("patchelf", "--force-rpath", "--set-rpath", ":".join(paths), target)
