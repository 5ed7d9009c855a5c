"""Finds the name under which a user's file is imported, and the folders that it imports from."""

import ast
import functools
import sys
from pathlib import Path
from typing import NamedTuple

from starling_interpreter import libraries


class Location(NamedTuple):
    name: str  # of the module, such as "lab.method"
    root: str  # the folder in which that name is found
    fallback: str  # a folder that is searched after all libraries


@functools.cache
def locate(path: str) -> Location:
    """Returns a file's place in its package, or in its folder if it makes no use of a package.

    Such a file does not run `__init__.py`, which could change the results of stored runs.
    """
    file = Path(path)
    try:
        tree = ast.parse(file.read_bytes(), path)
    except (SyntaxError, ValueError, OSError):  # The import reports it.
        tree = ast.parse("")
    root = _package_root(file, tree)
    parts = file.relative_to(root).with_suffix("").parts
    if len(parts) > 1 and _needs_package(file, tree, parts[0]):
        return Location(".".join(parts).removesuffix(".__init__"), str(root), str(file.parent))
    return Location(file.stem, str(file.parent), str(root))


def _package_root(file: Path, tree: ast.Module) -> Path:
    # A namespace package has no __init__.py, and shows only in relative imports.
    levels = max((node.level for node in tree.body if isinstance(node, ast.ImportFrom)), default=0)
    root = file.parent
    while root.name.isidentifier() and (levels > 0 or (root / "__init__.py").is_file()):
        root = root.parent
        levels -= 1
    return root


def _is_library(name: str) -> bool:
    file = getattr(sys.modules.get(name), "__file__", None)
    return bool(file and libraries.include(file))


def _needs_package(file: Path, tree: ast.Module, package: str) -> bool:
    if file.stem == "__init__" or _is_library(file.stem):
        return True
    imported: list[str] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and node.id == "__package__":
            return True
        if isinstance(node, ast.ImportFrom):
            if node.level > 0:
                return True
            imported.append(node.module or "")
        elif isinstance(node, ast.Import):
            imported += [alias.name for alias in node.names]
    neighbour = file.with_name(package)
    if neighbour.is_dir() or neighbour.with_suffix(".py").exists() or _is_library(package):
        return False  # The name does not mean the file's own package.
    return any(name.partition(".")[0] == package for name in imported)
