"""Aliases for the modules of earlier releases, which pickles and saved attributes still name."""

import functools
import importlib
import sys
import types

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


def forward() -> None:
    for old_name, (new_name, classes) in _MOVED.items():
        module = types.ModuleType(f"starling.{old_name}")
        vars(module)["__getattr__"] = functools.partial(_find, new_name, classes)
        sys.modules[module.__name__] = module
