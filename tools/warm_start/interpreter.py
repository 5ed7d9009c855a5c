"""Runs in a server's interpreter, after the import of torch. server.cc calls `begin_copy`."""

import ctypes
import itertools
import os
import random
import sys
from typing import Any


def begin_copy() -> None:
    """Renews what a new interpreter would have taken from its process."""
    environ: Any = ctypes.POINTER(ctypes.c_char_p).in_dll(ctypes.CDLL(None), "environ")
    entries: list[bytes] = list(itertools.takewhile(bool, environ))
    variables = [entry.partition(b"=") for entry in entries]
    # Not through os.environ, whose putenv would reorder the program's own.
    known = vars(os.environ)["_data"]
    known.clear()
    known.update((name, value) for name, _, value in variables)

    # Copies that drew the same numbers would hide a generator that a run forgets to seed.
    random.seed()
    if "torch" in sys.modules:
        sys.modules["numpy"].random.seed()
        sys.modules["torch"].default_generator.seed()
