"""Keeps the module names that pickles and saved attributes of releases give for our classes."""

import functools
import importlib
import sys
import types
from typing import Any

# By a release's module: the one of today, and the classes.
_MOVED = {
    "_data_parallel": ("_loop._data_parallel", "DataParallel"),
    "_optimizer": ("_loop._optimizer", "Optimizer"),
    "_parts": ("_plugins._parts", "Algorithm Compressor Part Partition Topology"),
    "_stepper": ("_loop.model._hooks", "_BeforeForward"),
    "_worker": ("_plugins._worker", "Gatherer Generators Messages Mixer Worker"),
}


def _find(module: str, classes: str, name: str) -> Any:
    if name not in classes.split():  # Libraries that search all modules must not import torch.
        raise AttributeError(name)
    return getattr(importlib.import_module(f"starling.{module}"), name.lstrip("_"))


def forward() -> None:
    for released, place in _MOVED.items():
        module = sys.modules[f"starling.{released}"] = types.ModuleType(f"starling.{released}")
        vars(module)["__getattr__"] = functools.partial(_find, *place)
