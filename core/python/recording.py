"""Reports each module of the user's as Python loads it, however it is imported."""

import os
import sys
from collections.abc import Callable
from importlib.machinery import SourceFileLoader
from types import CodeType, FrameType

from starling_interpreter import libraries


class Recorder:
    """Passes the name, path and text of modules to `report`. `folders` are the user's."""

    def __init__(self, folders: list[str], report: Callable[[bytes, bytes, bytes], None]) -> None:
        self._folders = folders
        self._report = report
        self._packages: set[str] = set()

    def install(self) -> None:
        cached_code = SourceFileLoader.get_code

        def get_code(loader: SourceFileLoader, fullname: str) -> CodeType | None:
            path = os.fspath(loader.path)
            if not self._is_users(fullname, path):
                return cached_code(loader, fullname)
            # Cached bytecode misses an edit that keeps the file's size and second.
            text = loader.get_data(path)
            self._packages.add(fullname.partition(".")[0])
            name = _file_name(fullname, path)
            self._report(os.fsencode(name), os.fsencode(os.path.realpath(path)), text)
            return loader.source_to_code(text, path)

        SourceFileLoader.get_code = get_code  # type: ignore[assignment]

    def _is_users(self, module: str, path: str) -> bool:
        package = module.partition(".")[0]
        if not self._folders or package == "starling" or libraries.include(path):
            return False
        # Libraries generate modules in temporary folders, which are none of these.
        folder = path.removesuffix(os.sep + _file_name(module, path))
        return folder in self._folders or package in self._packages or _importer() in self._packages


def _file_name(module: str, path: str) -> str:
    """Returns where an import of `module` looks for the file, such as "lab/rules.py"."""
    file = os.path.basename(path)
    parts = module.split(".")
    if not all(part.isidentifier() for part in parts):
        return file
    packages = parts if file == "__init__.py" else parts[:-1]
    return "/".join([*packages, file])


def _importer() -> str:
    """Returns the top-level package whose code has asked for the current import."""
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package not in (__package__, "importlib", "pkgutil", "pydoc", "hydra"):
            return package
        frame = frame.f_back
    return ""
