"""The objects through which algorithms and compressors in Python use the engine."""

from __future__ import annotations

import functools
import math
import re
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

import torch

from starling._base import _warnings
from starling._base._torch_internals import version
from starling._plugins._vectors import Vectors


class Generators:
    """The random generators with which a compressor encodes and decodes one message."""

    def __init__(self, shared: int, own: int | None = None) -> None:
        self._shared = shared
        self._own = own

    @functools.cached_property
    def shared(self) -> torch.Generator:
        """Gives the same numbers in `encode` and `decode`, on all workers."""
        return torch.Generator().manual_seed(self._shared)

    @functools.cached_property
    def own(self) -> torch.Generator:
        """Is the sender's alone, and exists in `encode` only."""
        if self._own is None:
            raise ValueError("random.own is the sender's; decode() has random.shared only")
        return torch.Generator().manual_seed(self._own)


class _Channel:
    """The base of Mixer and Gatherer: an asynchronous exchange of one vector per step."""

    def __init__(self, worker: Worker, index: int, is_scalar: bool = False) -> None:
        # Weak, so that the state is freed as soon as the engine drops the algorithm.
        self._worker: Worker = weakref.proxy(worker)
        self._index = index
        self._vector: torch.Tensor | None = None  # between begin() and end()
        self._is_scalar = is_scalar
        self._engine_address = 0
        self._version = 0
        self._last_step = -1

    def _begin(self, vector: torch.Tensor) -> None:
        w = self._worker
        w._only_in("mixing", "begin", "step")
        if self._last_step == w.step:
            raise ValueError("a mixer carries one vector per step; make another one in start()")
        address = w._address(vector, self._is_scalar)
        if w._method == "begin" and address == w.g.data_ptr():
            raise ValueError("w.g is not computed yet in begin()")
        self._version = version(vector)
        self._last_step = w.step
        self._vector = vector
        if w.mixes:
            self._engine_address = w._vectors.address_of(vector)
            if warning := w._services["begin"](self._index, self._engine_address):
                _warnings.warn(warning)

    def _end(self) -> torch.Tensor:
        w = self._worker
        vector = self._vector
        w._only_in("end()", "begin", "step")
        if vector is None:
            raise ValueError("end() needs a begin() before it")
        if version(vector) != self._version:
            raise ValueError("the vector has changed between begin() and end()")
        if w.mixes:
            w._services["end"](self._index, self._engine_address)
        self._vector = None
        return vector


_C = TypeVar("_C", bound=_Channel)


class Mixer(_Channel):
    """Mixes or averages one vector per step, in place. In steps that do not mix it does nothing."""

    def __init__(self, worker: Worker, index: int, averages: bool, is_scalar: bool = False) -> None:
        super().__init__(worker, index, is_scalar)
        self._averages = averages

    def __call__(self, vector: torch.Tensor) -> torch.Tensor:
        """Replaces `vector` by its weighted sum over the workers, and returns it."""
        self._begin(vector)
        return self.end()

    def begin(self, vector: torch.Tensor) -> None:
        """Starts the exchange. `vector` must stay as it is until `end`."""
        w = self._worker
        if self._averages and w._method == "begin" and w._address(vector) == w.x.data_ptr():
            raise ValueError(
                "an averager works in place, and the forward pass reads w.x; average a copy"
            )
        self._begin(vector)

    def end(self) -> torch.Tensor:
        """Waits for the exchange, writes the result into the vector of `begin`, and returns it."""
        return self._end()


class Messages(NamedTuple):
    """The vectors that have reached a worker in one round, by the ranks of their senders."""

    senders: list[int]
    """Their ranks. Over a topology the worker's own is always among them."""
    weights: torch.Tensor
    """Each sender's weight. `weights @ values` is what a mixer or an averager would give."""
    values: torch.Tensor
    """One row for each sender. It is a copy that the algorithm may keep and change."""


class Gatherer(_Channel):
    """Delivers each neighbour's vector. In steps that do not mix, only the worker's own arrives."""

    def __call__(self, vector: torch.Tensor) -> Messages:
        """Sends `vector`, which it leaves as it is, and returns what has arrived."""
        self._begin(vector)
        return self.end()

    def begin(self, vector: torch.Tensor) -> None:
        """Starts the exchange. `vector` must stay as it is until `end`."""
        self._begin(vector)

    def end(self) -> Messages:
        """Waits for the exchange, and returns what has arrived."""
        w = self._worker
        vector = self._end()
        if not w.mixes:
            return Messages([w.rank], vector.new_ones(1), vector.clone()[None])
        senders, weights = zip(*w._services["messages"](self._index), strict=True)
        values = vector.new_empty(len(senders), len(vector))
        for number, row in enumerate(values):
            w._services["read"](self._index, number, w._vectors.address_of(row))
        return Messages(list(senders), vector.new_tensor(weights), values)


class Worker:
    """One worker, as its algorithm sees it.

    Vectors are flat tensors of all parameters. Each parameter is padded with zeros to a multiple of
    32 elements; `tensors` gives views without the padding.
    """

    x: torch.Tensor
    """The parameters, in the model's own memory, which may be a GPU's."""
    g: torch.Tensor
    """This step's gradient, valid in `step`. It may be overwritten."""
    rank: int
    """This worker's number."""
    workers: int
    """The world size."""
    step: int
    """How many steps came before this one; -1 in `start`."""
    lr: float
    """This step's learning rate."""
    mixes: bool
    """Whether workers mix in this step, as `mixing.every_steps` says."""
    dry_run: bool
    """Whether this is one of the checks before training, whose tensors are made up."""

    _method: str | None  # of the algorithm, while it runs
    _generators: Generators
    _needs_topology: bool
    _gathers: bool
    _layout: Sequence[tuple[str, Sequence[int], int]]
    _services: Mapping[str, Callable[..., Any]]
    _vectors: Vectors
    _states: dict[str, torch.Tensor]
    _mixers: list[_Channel]
    _updated_in: int

    def __init__(self, **attributes: Any) -> None:
        vars(self).update(attributes, _states={}, _mixers=[], _updated_in=-1, _method=None)

    def __setattr__(self, name: str, value: object) -> None:
        if getattr(self, name, self) is not value:  # `w.x -= d` assigns the same tensor again.
            hint = ""
            if name in ("x", "g"):
                hint = f"; change it in place, as with w.{name}.copy_(...)"
            raise AttributeError(f"w.{name} cannot be assigned{hint}")

    def _enter(self, method: str, step: int, lr: float, mixes: bool, seeds: Sequence[int]) -> None:
        attributes = vars(self)
        if attributes.get("step") != step:  # begin() and step() share the generators.
            own_seed, shared_seed = seeds
            attributes["_generators"] = Generators(shared=shared_seed, own=own_seed)
        attributes.update(step=step, lr=lr, mixes=mixes, _method=method)

    def _leave(self) -> None:
        vars(self)["_method"] = None

    @property
    def random(self) -> torch.Generator:
        """This worker's generator for this step."""
        return self._generators.own

    @property
    def shared_random(self) -> torch.Generator:
        """A generator for this step that gives all workers the same numbers."""
        return self._generators.shared

    @functools.cached_property
    def examples(self) -> tuple[int, ...]:
        """How many training examples each worker has, by rank."""
        counts = tuple(self._services["examples"]())
        if not counts:
            raise ValueError(
                "w.examples is unknown, because your loop reads the data; pass the numbers to the "
                "algorithm's constructor"
            )
        return counts

    @property
    def sampled(self) -> bool:
        """False if `conditions.sampled_workers` leaves this worker out. `g` is then zero."""
        return bool(self._services["sampled"]())

    @property
    def contributors(self) -> list[int]:
        """The ranks that count in this round's averages: those sampled, less the lost messages."""
        return list(self._services["contributors"]())

    def state(self, name: str, scalar: bool = False) -> torch.Tensor:
        """Returns zeros like `x`, or a single one, which checkpoints hold. Change them in place."""
        self._only_in("w.state()", "start")
        if not isinstance(name, str) or not re.fullmatch(r"\w+", name, re.ASCII):
            raise ValueError(f"a state's name has letters, digits and '_' only, unlike {name!r}")
        if name in self._states:
            raise ValueError(f"there is a state {name!r} already")
        self._states[name] = self.x.new_zeros(() if scalar else self.x.shape)
        return self._states[name]

    def weight(self) -> torch.Tensor:
        """Returns push-sum's weight, a positive scalar state that begins at 1.

        The averaged model is then the mean of the workers' `x` with these weights.
        """
        weight = self.state("push_sum_weight", scalar=True).fill_(1)
        self._services["set_weight"](self._vectors.address_of(weight, is_state=True))
        return weight

    def mixer(self, scalar: bool = False) -> Mixer:
        """Returns a mixer over the topology, which applies the config's `mixing` block.

        With `scalar`, it mixes a single number, which it neither rounds nor compresses.
        """
        if not self._needs_topology:
            raise ValueError("w.mixer() needs a topology, but needs_topology is False")
        mixer = Mixer(self, len(self._mixers), averages=False, is_scalar=scalar)
        return self._open("scalar mixer" if scalar else "mixer", mixer)

    def averager(self, weights: Sequence[float] | None = None, buffers: bool = False) -> Mixer:
        """Returns a mixer that takes the mean over all workers.

        With a compressor it applies error feedback, so average updates then, not parameters.

        Args:
            weights: A positive number for each rank, such as `w.examples`. All workers give the
                same ones.
            buffers: Whether the model's buffers are averaged alike after each mixing.
        """
        shares = [] if weights is None else [float(weight) for weight in weights]
        if weights is not None and (
            len(shares) != self.workers or not all(0 < share < math.inf for share in shares)
        ):
            raise ValueError(f"expected {self.workers} positive weights, one for each worker")
        total = math.fsum(shares)
        # Scale them to a mean of 1, so that a low-precision dtype can hold them.
        shares = [share * self.workers / total for share in shares]
        if buffers:
            self._services["average_buffers"](shares or [1.0] * self.workers)
        return self._open("averager", Mixer(self, len(self._mixers), averages=True), shares)

    def gatherer(self) -> Gatherer:
        """Returns a gatherer of the neighbours' vectors, or without a topology of everybody's."""
        if not self._gathers:
            raise ValueError("w.gatherer() needs the class attribute gathers = True")
        return self._open("gatherer", Gatherer(self, len(self._mixers)))

    def gradient_at(self, point: torch.Tensor) -> torch.Tensor:
        """Returns what `g` would be at `point`: of this step's batch, with the same dropout."""
        self._only_in("w.gradient_at()", "step")
        self._address(point)
        gradient = torch.zeros_like(self.x)
        with torch.enable_grad():  # The model's passes run on this thread.
            self._services["gradient_at"](*map(self._vectors.address_of, (point, gradient)))
        return gradient

    def log(self, name: str, value: float | torch.Tensor) -> None:
        """Reports a metric of this step. The run records its mean over the workers."""
        self._only_in("w.log()", "begin", "step")
        if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z]\w*", name, re.ASCII):
            raise ValueError(f"a metric's name has letters, digits and '_' only, unlike {name!r}")
        self._services["log"](name, float(value))

    def update(self, gradient: torch.Tensor | None = None) -> None:
        """Lets the config's optimizer update `x` by `gradient`, or by `g`. Once per step."""
        self._only_in("w.update()", "step")
        if self._updated_in == self.step:
            raise ValueError("w.update() comes once per step")
        self._address(self.x)
        gradient = self.g if gradient is None else gradient
        if self._address(gradient) == self.x.data_ptr():
            raise ValueError("w.update() takes a gradient, not w.x")
        vars(self)["_updated_in"] = self.step
        self._services["update"](self._vectors.address_of(gradient))

    def tensors(self, vector: torch.Tensor) -> dict[str, torch.Tensor]:
        """Returns views of `vector`, by the names and in the shapes of the parameters."""
        if vector.shape != self.x.shape:
            raise ValueError(f"expected a vector like w.x, not one of shape {list(vector.shape)}")
        return {
            name: vector[offset : offset + math.prod(shape)].view(shape)
            for name, shape, offset in self._layout
        }

    def _only_in(self, operation: str, *methods: str) -> None:
        if self._method not in methods:
            raise ValueError(f"{operation} belongs in {' or '.join(m + '()' for m in methods)}")

    def _open(self, kind: str, channel: _C, weights: Sequence[float] = ()) -> _C:
        self._only_in("making a mixer or averager", "start")
        self._services["open"](kind, list(weights))
        self._mixers.append(channel)
        return channel

    def _address(self, vector: torch.Tensor, is_scalar: bool = False) -> int:
        """Returns the address of a vector that the engine may read and write."""
        x = self.x
        if not isinstance(vector, torch.Tensor):
            raise TypeError(f"expected a tensor like w.x, not a {type(vector).__name__}")
        shape = () if is_scalar else x.shape
        if (vector.shape, vector.dtype, vector.device) != (shape, x.dtype, x.device):
            raise ValueError(
                f"expected a {'scalar' if is_scalar else 'vector'} like w.x "
                f"({x.dtype} {list(shape)} on {x.device}), "
                f"not {vector.dtype} {list(vector.shape)} on {vector.device}"
            )
        if vector.layout != torch.strided or not vector.is_contiguous():
            raise ValueError("the vector must be dense and contiguous")
        address = vector.data_ptr()
        if any(m._vector is not None and m._vector.data_ptr() == address for m in self._mixers):
            name = "w.x" if address == x.data_ptr() else "the vector"
            raise ValueError(f"{name} is being mixed; call end() first")
        return address
