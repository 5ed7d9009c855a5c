"""Tells the files of installed libraries from those of the user's own program."""

import functools
import os
import sys

_STANDARD = os.path.dirname(os.__file__) + os.sep


@functools.cache
def _installed_in(folder: str) -> frozenset[str]:
    """Returns the names of the files and folders that installers have put into `folder`."""
    names: set[str] = set()
    for entry in os.listdir(folder):
        record = os.path.join(folder, entry, "RECORD")
        if entry.endswith(".dist-info") and os.path.isfile(record):
            with open(record, encoding="utf-8", errors="replace") as lines:
                names.update(line.partition(",")[0].partition("/")[0] for line in lines)
    return frozenset(names)


def _is_installed_in(folder: str, path: str) -> bool:
    try:
        folder, path = os.path.join(os.path.abspath(folder), ""), os.path.abspath(path)
        top = path.removeprefix(folder).partition(os.sep)[0]
        return path.startswith(folder) and top in _installed_in(folder)
    except OSError:  # sys.path may name archives, and folders that are gone.
        return False


def include(path: str) -> bool:
    """Returns whether the source file `path` belongs to a library."""
    # A torch that was built from source may lie in its checkout.
    torch = [folder + os.sep for folder in getattr(sys.modules.get("torch"), "__path__", ())]
    if "-packages" + os.sep in path or path.startswith((_STANDARD, *torch)):
        return True
    # `pip install --target` writes into any folder, even that of the user's program.
    return any(_is_installed_in(folder, path) for folder in sys.path if isinstance(folder, str))
