"""Decentralized and low-communication training."""

import importlib
from typing import Any

from starling._base._errors import ConfigError, Error, RunError
from starling._stored import _moved

# Public names and their modules, which are imported on first use because torch and pandas take
# seconds. Type checkers read __init__.pyi.
_MODULES: dict[str, str] = {
    "AccumAdamW": "_model._accum_adamw",
    "Algorithm": "_plugins._parts",
    "Arms": "results",
    "Compressor": "_plugins._parts",
    "DataParallel": "_loop._data_parallel",
    "Figure": "results",
    "Gatherer": "_plugins._worker",
    "Generators": "_plugins._worker",
    "Messages": "_plugins._worker",
    "Mixer": "_plugins._worker",
    "Optimizer": "_loop._optimizer",
    "Partition": "_plugins._parts",
    "Run": "results",
    "Sampler": "_frameworks.sites._sampler",
    "Sweep": "results",
    "Topology": "_plugins._parts",
    "Worker": "_plugins._worker",
    "accelerate": "accelerate",
    "check": "_experiments._check",
    "fabric": "fabric",
    "hf": "hf",
    "lightning": "lightning",
    "load": "results",
    "methods": "methods",
    "node_group": "_comm._node_group",
    "register_quantized_hook": "_loop._quantized_hook",
    "sweep": "runs",
    "topology": "topologies",
    "train": "runs",
}

# __all__ omits these, so that help() and `import *` work without their frameworks.
_ADAPTERS = ("accelerate", "fabric", "hf", "lightning")
__all__ = ["ConfigError", "Error", "RunError", *(n for n in _MODULES if n not in _ADAPTERS)]

_moved.forward()


def __getattr__(name: str) -> Any:
    if name == "__version__":
        return importlib.import_module("starling._engine").VERSION
    if name not in _MODULES:
        raise AttributeError(f"module 'starling' has no attribute {name!r}")
    module = importlib.import_module("starling." + _MODULES[name])
    globals()[name] = module if name == _MODULES[name] else getattr(module, name)
    return globals()[name]


def __dir__() -> list[str]:
    return sorted(__all__)
