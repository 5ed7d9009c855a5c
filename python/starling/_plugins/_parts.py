"""The classes that users derive their algorithms, topologies, compressors and partitions from."""

from __future__ import annotations

import abc
import ast
import linecache
import math
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from types import FrameType
from typing import TYPE_CHECKING, Any, ClassVar

from starling._base._config import is_sequence
from starling._base._errors import ConfigError

if TYPE_CHECKING:
    import numpy
    import torch
    from numpy.typing import NDArray

    from starling._plugins._worker import Generators, Worker

# The classes that no run could import, by name. An engine in this process finds them here.
without_file: dict[str, type] = {}
# Tells a child process their names, so that it takes no class of starling.methods in their place.
WITHOUT_FILE_VARIABLE = "STARLING_CLASSES_WITHOUT_FILE"


class _RecordsCall(abc.ABCMeta):
    """A metaclass that records the constructor's arguments on each instance."""

    def __call__(cls, *arguments: Any, **options: Any) -> Any:
        part = super().__call__(*arguments, **options)
        vars(part)["_starling_call"] = arguments, options
        return part


class Part(metaclass=_RecordsCall):
    """The base class of plug-ins written in Python.

    In a config, an instance stands for its source file and the constructor call that made it.
    """

    def __setattr__(self, name: str, value: object) -> None:
        attributes = vars(self)
        # `self.m += g` assigns the same tensor again.
        if "_starling_call" in attributes and getattr(self, name, attributes) is not value:
            if "_starling_frozen" in attributes:
                raise AttributeError(f"self.{name} is assigned, {attributes['_starling_frozen']}")
            attributes["_starling_changed"] = name
        super().__setattr__(name, value)

    def _as_config(self) -> dict[str, Any]:
        part_class = type(self)
        attributes = vars(self)
        if "_starling_changed" in attributes:
            raise ConfigError(
                f"{part_class.__name__}.{attributes['_starling_changed']} was assigned after "
                "construction, but workers build their own objects from the constructor's "
                "arguments; pass it there"
            )
        arguments, options = attributes["_starling_call"]
        literals = [_literal(value, part_class) for value in arguments]
        literals += [f"{name}={_literal(value, part_class)}" for name, value in options.items()]
        is_built_in = part_class.__module__ == "starling.methods"
        file = None if is_built_in else _importable_file(part_class)
        if file is None and not is_built_in:
            without_file[part_class.__name__] = part_class
        make = f"{part_class.__qualname__ if file else part_class.__name__}({', '.join(literals)})"
        if is_built_in and part_class.__name__ in without_file:
            make = "methods." + make
        return {"name": "python", "config": {"file": file, "make": make}}


class Algorithm(Part):
    """A training algorithm, written for one worker. Every worker builds its own object.

    Define `step`, and `start` and `begin` if you need them. Configs are checked against the class
    attributes below.
    """

    vectors: float = 1
    """How many vectors of the model's size it exchanges per mixing, on average. Predictions use
    it."""
    needs_topology: bool = True
    """False if it uses averagers only."""
    needs_symmetric: bool = False
    """Whether the mixing matrix must be symmetric."""
    needs_static: bool = False
    """Whether the mixing matrix must be the same in every step."""
    directed_ok: bool = False
    """Whether it is enough that the mixing matrix's columns sum to one, as for push-sum."""
    takes_compressor: bool = True
    """Whether it works with `mixing.compressor`."""
    own_local_rule: bool = False
    """Whether it brings its own momentum, so that the optimizer must be plain SGD."""
    gathers: bool = False
    """Whether it uses `w.gatherer()`. It then takes neither a compressor nor `mixing.rounds`."""
    keeps_average: bool = True
    """False if mixing is not meant to keep the workers' mean. `gathers` implies that."""
    per_client_state: ClassVar[tuple[str, ...] | None] = None
    """The names of the states that differ between workers after a mixing. `w.x` and all other
    states must then be equal, and a worker that is not sampled may skip the round. Only the class
    that sets it has it, not its subclasses."""

    def start(self, w: Worker) -> None:
        """Makes state, mixers, averagers and gatherers. A resumed run loads the state then."""

    def begin(self, w: Worker) -> None:
        """Runs before the forward pass, to start exchanges that overlap with it."""

    def step(self, w: Worker) -> None:
        """Runs after the backward pass, and leaves the next step's parameters in `w.x`."""
        raise NotImplementedError("an algorithm defines step(self, w)")


class Topology(Part):
    """A periodic sequence of mixing matrices. Define `matrices`."""

    def matrices(self, workers: int, workers_per_node: int, seed: int) -> Iterable[Any]:
        """Returns one period of `workers` x `workers` matrices W, for x_i <- sum_j W[i, j] x_j.

        Weights are not negative, and each column sums to one in float64.
        """
        raise NotImplementedError("define matrices(self, workers, workers_per_node, seed)")

    def serves(self, workers: int, workers_per_node: int) -> bool:
        """Returns whether the topology exists for so many workers."""
        return True


class Compressor(Part):
    """A lossy encoding of one tensor. It keeps no state: the engine does the error feedback."""

    def encode(
        self, values: torch.Tensor, random: Generators
    ) -> torch.Tensor | Sequence[torch.Tensor]:
        """Returns the tensors to send. Their shapes and types must not depend on the values."""
        raise NotImplementedError("a compressor defines encode(self, values, random)")

    def decode(
        self, parts: Sequence[torch.Tensor], shape: torch.Size, random: Generators
    ) -> torch.Tensor:
        """Returns the tensor of `shape` that `parts`, the result of `encode`, stand for."""
        raise NotImplementedError("a compressor defines decode(self, parts, shape, random)")


class Partition(Part):
    """An assignment of the training examples to the workers. Define `assign`."""

    allows_overlap: bool = False
    """Whether several workers may own an example. Each then trains on it as on its others."""
    allows_unused: bool = False
    """Whether an example may belong to no worker. Nobody then trains on it."""

    def assign(
        self,
        examples: int,
        labels: NDArray[numpy.int64] | None,
        groups: NDArray[numpy.int64] | None,
        workers: int,
        random: numpy.random.Generator,
    ) -> Iterable[Any]:
        """Returns each worker's indices, from 0 to `examples` - 1, in a list or a dict by rank.

        `labels` and `groups` have an entry per example, or are None if the dataset has none.
        `random` follows the run's seed. The order of a worker's indices has no effect.
        """
        raise NotImplementedError("define assign(self, examples, labels, groups, workers, random)")


def _literal(value: Any, part_class: type) -> str:
    """Returns an expression that evaluates to an argument of `part_class` in any file."""
    if getattr(value, "ndim", None) == 0:  # a scalar of NumPy or torch
        value = value.item()
    if type(value) is float and not math.isfinite(value):
        return f"float('{value}')"
    if value is None or type(value) in (bool, int, float, str):
        return repr(value)
    # A named tuple would lose its names.
    if is_sequence(value) and not hasattr(type(value), "_fields"):
        items = ", ".join(_literal(item, part_class) for item in value)
        if not isinstance(value, tuple):
            return f"[{items}]"
        return f"({items},)" if len(value) == 1 else f"({items})"
    if isinstance(value, Mapping):
        pairs = (
            f"{_literal(key, part_class)}: {_literal(item, part_class)}"
            for key, item in value.items()
        )
        return "{" + ", ".join(pairs) + "}"
    raise ConfigError(
        f"the arguments of {part_class.__name__} become part of the config, so they must be "
        f"numbers, strings, or lists, tuples and dicts of them, not a {type(value).__name__}"
    )


def _importable_file(part_class: type) -> str | None:
    """Returns the file from which another process can import `part_class`, if there is one."""
    found: object = sys.modules.get(part_class.__module__)
    file = getattr(found, "__file__", None)
    for name in part_class.__qualname__.split("."):
        found = getattr(found, name, None)
    # By name, because a module may have been reloaded since the object was made.
    if not file or not file.endswith(".py") or not isinstance(found, type):
        return None
    if part_class.__module__ == "__main__" and not _is_under_main_guard(file):
        return None
    return os.path.abspath(file)


def _is_under_main_guard(script: str) -> bool:
    """Returns whether the script is executing inside its `if __name__ == "__main__":` block."""
    frame: FrameType | None = sys._getframe()
    line = 0
    while frame is not None:
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") == "__main__":
            if frame.f_globals.get("__file__") == script:
                line = frame.f_lineno
        frame = frame.f_back
    try:
        statements = ast.parse("".join(linecache.getlines(script))).body
    except SyntaxError:  # It has been edited since it started.
        return False
    return any(
        isinstance(statement, ast.If)
        and ast.unparse(statement.test) == "__name__ == '__main__'"
        and statement.lineno <= line <= (statement.body[-1].end_lineno or 0)
        for statement in statements
    )
