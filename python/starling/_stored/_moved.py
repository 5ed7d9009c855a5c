"""Aliases for the modules of earlier releases, which pickles and saved attributes still name."""

import functools
import importlib
import sys
import types
from collections.abc import Callable

# Maps each old module to its current name and its classes.
_MOVED = {
    "_data_parallel": ("_loop._data_parallel", "DataParallel"),
    "_optimizer": ("_loop._optimizer", "Optimizer"),
    "_parts": ("_plugins._parts", "Algorithm Compressor Part Partition Topology"),
    "_stepper": ("_stored._moved", "_BeforeForward"),
    "_worker": ("_plugins._worker", "Gatherer Generators Messages Mixer Worker"),
}


class BeforeForward:
    """The hook that does nothing, which release 0f58983e has left in pickled modules."""

    def __call__(self, module: object, inputs: object) -> None:
        pass


def _find(module: str, classes: str, name: str) -> type:
    if name not in classes.split():  # Libraries that search all modules must not import torch.
        raise AttributeError(name)
    return getattr(importlib.import_module(f"starling.{module}"), name.lstrip("_"))


def in_packages(module: str, name: str, look_up: Callable[[str, str], object]) -> object:
    """Finds what a release has saved that imported the user's file without its package."""
    modules = [other for other in list(sys.modules) if other.endswith("." + module)]
    found = [look_up(other, name) for other in modules]
    defined = [code for code in found if getattr(code, "__module__", None) in modules]
    return defined[0] if len(defined) == 1 else None


def forward() -> None:
    for old_name, (new_name, classes) in _MOVED.items():
        module = types.ModuleType(f"starling.{old_name}")
        vars(module)["__getattr__"] = functools.partial(_find, new_name, classes)
        sys.modules[module.__name__] = module
