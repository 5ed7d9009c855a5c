"""Calls users' parts for the plug-ins "python" (python/parts), and checks what they return."""

import hashlib
import inspect
import itertools
import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any, NoReturn

import numpy
import torch

from starling._plugins import _parts, _shared_state
from starling._plugins._attribute_state import AttributeState
from starling._plugins._vectors import vectors_of
from starling._plugins._worker import Generators, Worker

if TYPE_CHECKING:
    from numpy.typing import NDArray

# The engine passes these two as plain tuples.
Memory = tuple[memoryview, str]  # a buffer of the engine, and the name of its dtype
Seeds = tuple[int, int]  # the seeds of this worker and of all workers
# The dtype, shape and byte count of a tensor in a message. A plain tuple is cheaper per encode().
_TensorSpec = tuple[torch.dtype, list[int], int]

_DTYPES = {"F32": torch.float32, "F64": torch.float64, "U8": torch.uint8}
_RUN_TORCH = "open", "begin", "end", "read", "update", "gradient_at"  # of the services
_LONGEST_PERIOD = 65536  # A generator of matrices may never end.


def evaluate_without_file(make: str, methods: ModuleType) -> object:
    """Returns the value of `make` if its class is in `methods` or has no file, or else None."""
    hidden = os.environ.get(_parts.WITHOUT_FILE_VARIABLE, "").split()
    classes = {name: getattr(methods, name) for name in methods.__all__ if name not in hidden}
    classes |= _parts.without_file
    known_names = {*classes, *(f"methods.{name}" for name in methods.__all__)}
    class_name = make.partition("(")[0].strip()
    if class_name not in known_names:
        return None
    return eval(make, {"methods": methods, **classes})


def adapt(
    part: object, make: str
) -> "AlgorithmAdapter | TopologyAdapter | CompressorAdapter | PartitionAdapter":
    if isinstance(part, _parts.Algorithm):
        return AlgorithmAdapter(part)
    if isinstance(part, _parts.Topology):
        return TopologyAdapter(part)
    if isinstance(part, _parts.Compressor):
        return CompressorAdapter(part)
    if isinstance(part, _parts.Partition):
        return PartitionAdapter(part)
    if isinstance(part, type) and issubclass(part, _parts.Part):
        raise TypeError(f"{make} is a class; write {make}()")
    raise TypeError(f"{make} is no starling.Algorithm, Topology, Compressor or Partition")


def _refuse(method: Callable[..., object], problem: str) -> NoReturn:
    """Raises an error that the engine reports at the first line of the user's `method`."""
    error = ValueError(problem)
    vars(error)["blamed_code"] = getattr(inspect.unwrap(method), "__code__", None)
    raise error


def _view(memory: Memory) -> torch.Tensor:
    buffer, type_name = memory
    return torch.frombuffer(buffer, dtype=_DTYPES[type_name])


class AlgorithmAdapter:
    """The engine's interface to a user's Algorithm, which checks each call for misuse."""

    kind = "algorithm"

    def __init__(self, algorithm: _parts.Algorithm) -> None:
        self._algorithm = algorithm

    def facts(self) -> dict[str, object]:
        algorithm = self._algorithm
        names = "needs_topology needs_symmetric needs_static takes_compressor own_local_rule"
        names += " gathers directed_ok keeps_average"
        facts = {name: getattr(algorithm, name) for name in names.split()}
        for name, value in facts.items():
            if not isinstance(value, bool):
                raise TypeError(f"{name} is {value!r}; it must be True or False")
        # It is not inherited, because a subclass may give its clients more to do or to keep.
        state_names = vars(type(algorithm)).get("per_client_state")
        are_names = isinstance(state_names, tuple) and all(
            isinstance(name, str) for name in state_names
        )
        facts["per_client_state"] = state_names if are_names else None
        vectors = algorithm.vectors
        if not isinstance(vectors, int | float) or not 0 <= vectors < math.inf:
            raise TypeError(f"vectors is {vectors!r}; it must be a number of at least 0")
        has_begin = type(algorithm).begin is not _parts.Algorithm.begin
        return {**facts, "vectors": vectors, "has_begin": has_begin}

    def start(
        self,
        rank: int,
        workers: int,
        dry_run: bool,
        memory: tuple[str, int, int, int, str, int],
        layout: Sequence[tuple[str, Sequence[int], int]],
        services: Mapping[str, Callable[..., Any]],
        seeds: Seeds,
    ) -> list[tuple[str, int, int]]:
        """Returns the name, address and number of elements of each state."""
        attributes = vars(self._algorithm)
        if "_starling_started" in attributes:
            raise ValueError("every worker needs its own object, so `make` must call the class")
        attributes["_starling_started"] = True
        vectors = vectors_of(*memory, services["cuda_stream"])
        self._vectors = vectors
        services = {**services, **{name: vectors.service(services[name]) for name in _RUN_TORCH}}
        w = Worker(
            rank=rank,
            workers=workers,
            dry_run=dry_run,
            x=vectors.x,
            g=vectors.g,
            _vectors=vectors,
            _layout=layout,
            _services=services,
            _needs_topology=self._algorithm.needs_topology,
            _gathers=self._algorithm.gathers is True,
        )
        self._worker = w
        # The engine points into these tensors, so their addresses and shapes must not change.
        self._fixed_tensors = [
            ("w.x", w.x, w.x.data_ptr(), w.x.shape),
            ("w.g", w.g, w.g.data_ptr(), w.g.shape),
        ]
        self._attributes: AttributeState | None = None
        AttributeState.count_start()
        self._call("start", -1, math.nan, False, seeds)
        AttributeState.count_start()
        for name, state in w._states.items():
            if state.dtype != w.x.dtype or state.shape not in ((), w.x.shape):
                _refuse(self._algorithm.start, f"state {name!r} has changed its type or shape")
            self._fixed_tensors.append((f"state {name!r}", state, state.data_ptr(), state.shape))
        attributes["_starling_frozen"] = (
            "but attributes are fixed after start(); make it with w.state() in start() and change "
            "it in place"
        )
        if not dry_run:
            with vectors.on_stream():
                self._attributes = AttributeState(self._algorithm, w)
        return [
            (name, vectors.address_of(state, is_state=True), state.numel())
            for name, state in w._states.items()
        ]

    def begin(self, step: int, lr: float, mixes: bool, seeds: Seeds) -> None:
        self._call("begin", step, lr, mixes, seeds)

    def step(self, step: int, lr: float, mixes: bool, seeds: Seeds) -> None:
        self._call("step", step, lr, mixes, seeds)
        w = self._worker
        if any(mixer._vector is not None for mixer in w._mixers):
            _refuse(self._algorithm.step, "an exchange has begun, and step() does not end() it")
        self._vectors.end_step()
        if w._updated_in != step and w._services["needs_update"]():
            _refuse(
                self._algorithm.step,
                "w.update() is not called, so the optimizer would be ignored; only plain sgd "
                "without parameter groups allows that",
            )

    def save_attributes(self) -> bytes:
        with self._vectors.on_stream():
            return self._attributes.save() if self._attributes else b""

    def load_attributes(self, saved: bytes) -> None:
        if self._attributes:
            with self._vectors.on_stream():
                self._attributes.load(saved)

    def refuse_global_generators(self, method: str) -> NoReturn:
        _refuse(
            getattr(self._algorithm, method),
            "it draws from a global random generator, so the run would not be reproducible; pass "
            "generator=w.random or w.shared_random",
        )

    def _call(self, method: str, step: int, lr: float, mixes: bool, seeds: Seeds) -> None:
        self._worker._enter(method, step, lr, mixes, seeds)
        function = getattr(self._algorithm, method)
        attributes = self._attributes
        if attributes:
            with self._vectors.on_stream():
                attributes.before(step, mixes)
        try:
            with torch.no_grad(), self._vectors.on_stream(), self._vectors.in_algorithm():
                function(self._worker)
        finally:
            self._worker._leave()
        for name, tensor, address, shape in self._fixed_tensors:
            if tensor.data_ptr() != address or tensor.shape != shape:
                _refuse(function, f"{name} has got other memory; change it in place, as by copy_()")
        if attributes:
            with self._vectors.on_stream():
                attributes.after(step, mixes, ends_step=method == "step")


class TopologyAdapter:
    """The engine's interface to a user's Topology, which validates its mixing matrices."""

    kind = "topology"

    def __init__(self, topology: _parts.Topology) -> None:
        self._topology = topology

    def serves(self, workers: int, workers_per_node: int) -> bool:
        return bool(self._topology.serves(workers, workers_per_node))

    def edges(
        self, workers: int, workers_per_node: int, seed: int
    ) -> Iterator[list[tuple[int, int, float]]]:
        """Yields each matrix as its entries (to, from, weight) that are not zero."""
        matrices = self._topology.matrices(workers, workers_per_node, seed)
        if getattr(matrices, "ndim", None) == 2:  # a static topology
            matrices = [matrices]
        if not hasattr(matrices, "__iter__"):
            self.refuse(f"expected a list of matrices, not {type(matrices).__name__}")
        number = -1
        for number, matrix in enumerate(matrices):
            if number == _LONGEST_PERIOD:
                self.refuse(f"expected one period, of at most {_LONGEST_PERIOD} matrices")
            try:
                weights = numpy.asarray(matrix, dtype=float)
            except (TypeError, ValueError):
                self.refuse(f"matrix {number} is no array of numbers")
            if weights.shape != (workers, workers):
                self.refuse(
                    f"matrix {number} has shape {list(weights.shape)}, not {[workers, workers]}"
                )
            if not (numpy.isfinite(weights) & (weights >= 0)).all():
                self.refuse(f"matrix {number} has a weight that is negative or not finite")
            yield [(int(i), int(j), float(weights[i, j])) for i, j in numpy.argwhere(weights)]
        if number < 0:
            self.refuse("expected at least one matrix")

    def refuse(self, problem: str) -> NoReturn:
        _refuse(self._topology.matrices, problem)


class PartitionAdapter:
    """The engine's interface to a user's Partition, which validates each worker's indices."""

    kind = "partition"

    def __init__(self, partition: _parts.Partition) -> None:
        self._partition = partition

    def assign(
        self, examples: int, labels: bytes, groups: bytes, workers: int, seed: int
    ) -> list[bytes]:
        """Returns each worker's sorted indices as int64. Labels are int32, and groups int64."""
        partition = self._partition
        shares = partition.assign(
            examples,
            numpy.frombuffer(labels, numpy.int32).astype(numpy.int64) if labels else None,
            numpy.frombuffer(groups, numpy.int64).copy() if groups else None,
            workers,
            numpy.random.default_rng(seed),
        )
        if isinstance(shares, Mapping):
            if set(shares) != set(range(workers)):
                self.refuse(f"the keys of the dict must be the workers, 0 to {workers - 1}")
            shares = [shares[worker] for worker in range(workers)]
        shares = self._take_at_most(shares, workers + 1, "the result")
        if len(shares) != workers:
            found = len(shares) if len(shares) < workers else "more"
            self.refuse(f"expected a list of indices for each of {workers} workers, not {found}")
        owned = [self._indices(share, worker, examples) for worker, share in enumerate(shares)]
        owners = numpy.bincount(numpy.concatenate(owned), minlength=examples)
        for name, wrong, whose in (
            ("allows_overlap", owners > 1, "several workers"),
            ("allows_unused", owners == 0, "no worker"),
        ):
            if wrong.any() and not getattr(partition, name):
                self.refuse(
                    f"{wrong.sum()} of {examples} examples belong to {whose}, such as example "
                    f"{wrong.argmax()}; if that is meant, set {name} = True in the class"
                )
        return [indices.tobytes() for indices in owned]

    def refuse(self, problem: str) -> NoReturn:
        _refuse(self._partition.assign, problem)

    def _take_at_most(self, values: Any, limit: int, subject: str) -> list[Any]:
        """Returns at most `limit` values, because a generator may never end."""
        if not hasattr(values, "__iter__") or getattr(values, "ndim", None) == 0:
            self.refuse(f"{subject} must be a list, not {type(values).__name__}")
        return list(itertools.islice(values, limit))

    def _indices(self, share: Any, worker: int, examples: int) -> "NDArray[numpy.int64]":
        subject = f"worker {worker}'s indices"
        if not getattr(share, "ndim", 0):
            share = self._take_at_most(share, examples + 1, subject)
        try:
            indices = numpy.asarray(share)
        except (TypeError, ValueError, RuntimeError):
            self.refuse(f"{subject} are no flat list of integers")
        if indices.size == 0:
            self.refuse(f"worker {worker} gets no example, and every worker needs one")
        if indices.ndim != 1:
            self.refuse(f"{subject} have shape {list(indices.shape)}; they must be a flat list")
        if indices.dtype.kind not in "iu":
            advice = {"b": "; use numpy.flatnonzero(mask)", "f": "; use astype(int)"}
            self.refuse(
                f"{subject} are {indices.dtype}, not integers{advice.get(indices.dtype.kind, '')}"
            )
        indices = numpy.sort(indices)
        for index in int(indices[0]), int(indices[-1]):
            if not 0 <= index < examples:
                self.refuse(f"{subject} include {index}; training examples are 0 to {examples - 1}")
        repeated = indices[1:][indices[1:] == indices[:-1]]
        if repeated.size:
            self.refuse(f"{subject} include {repeated[0]} twice")
        return indices.astype(numpy.int64)


class CompressorAdapter:
    """The engine's interface to a user's Compressor, which checks that it keeps no state.

    A message is the concatenated bytes of the tensors that `encode` returns.
    """

    kind = "compressor"

    def __init__(self, compressor: _parts.Compressor) -> None:
        self._compressor = compressor
        # The layout of a message, keyed by the input's (type name, *shape).
        self._specs: dict[tuple[object, ...], list[_TensorSpec]] = {}
        vars(compressor)["_starling_frozen"] = f"but {_KEEPS_NO_STATE}"
        self._shared = _shared_state.SharedState(compressor)
        self._initial_snapshot = self._shared.snapshot()
        self._trial_digests: dict[tuple[object, ...], bytes] = {}  # keyed like _specs
        self._calls = itertools.count(1)

    def try_encode(self, shape: list[int], type_name: str) -> int:
        """Learns the layout of messages for such a tensor, and returns their length in bytes."""
        parts = self._trial(shape, type_name)
        again = self._trial(shape, type_name)
        if not sum(part.numel() for part in parts):
            _refuse(self._compressor.encode, f"the message for shape {shape} is empty")
        if not torch.equal(_packed(parts), _packed(again)):
            self._refuse_state(self._compressor.encode, self._changed_paths())
            _refuse(self._compressor.encode, _NOT_REPEATABLE + "random.own or random.shared")
        self._specs[(type_name, *shape)] = _specs_of(parts)
        return len(_packed(parts))

    def try_decode(self, shape: list[int], type_name: str) -> None:
        message = _packed(self._trial(shape, type_name))
        first = self._decode(shape, type_name, message, 0)
        second = self._decode(shape, type_name, message, 0)
        if not torch.equal(_packed([first]), _packed([second])):
            self._refuse_state(self._compressor.decode, self._changed_paths())
            _refuse(self._compressor.decode, _NOT_REPEATABLE + "random.shared")
        is_first = not self._trial_digests  # Later, other workers may be calling it too.
        self._trial_digests[(type_name, *shape)] = _digest(message, first)
        if is_first and self._changed_paths():
            # Equal calls leave scratch memory and caches as they were, unlike a counter.
            before = self._shared.snapshot()
            self._repeat_trial(shape, type_name)
            changed = _shared_state.changes(before, self._shared.snapshot())
            self._refuse_state(self._compressor.encode, changed)
            # Different inputs reveal state that depends on them, such as a running maximum.
            self._trial(shape, type_name, seed=1, scale=16)
            self._repeat_trial(shape, type_name)

    def encode(
        self, shape: list[int], values: Memory, shared_seed: int, own_seed: int, message: Memory
    ) -> None:
        _, type_name = values
        # A copy, because the engine still needs the values.
        parts = self._encode(_view(values).view(shape).clone(), Generators(shared_seed, own_seed))
        found = _specs_of(parts)
        expected = self._specs[(type_name, *shape)]
        if found != expected:
            _refuse(
                self._compressor.encode,
                f"it returns {_describe(found)} now and {_describe(expected)} for other values of "
                f"shape {shape}; the size of a message must not depend on the values",
            )
        _view(message).copy_(_packed(parts))
        calls = next(self._calls)
        # State may take effect late, so check again whenever the count is a power of two.
        if calls & (calls - 1) == 0:
            prefix = "self" if _shared_state.in_own_loop() else ""
            if any(path.startswith(prefix) for path in self._changed_paths()):
                self._repeat_trial(shape, type_name)

    def add(
        self, shape: list[int], message: Memory, weight: float, shared_seed: int, out: Memory
    ) -> None:
        _, type_name = out
        _view(out).add_(self._decode(shape, type_name, _view(message), shared_seed) * weight)

    def _changed_paths(self) -> list[str]:
        return _shared_state.changes(
            self._initial_snapshot, self._shared.snapshot(), with_growth=True
        )

    def _refuse_state(self, method: Callable[..., object], changed: list[str]) -> None:
        if changed:
            _refuse(method, f"it changes {changed[0]} from call to call, but {_KEEPS_NO_STATE}")

    def _repeat_trial(self, shape: list[int], type_name: str) -> None:
        """Refuses a compressor whose earlier calls have changed the outcome of the trial."""
        key = (type_name, *shape)
        parts = self._trial(shape, type_name)
        if _specs_of(parts) == self._specs[key]:
            message = _packed(parts)
            digest = _digest(message, self._decode(shape, type_name, message, 0))
            if digest == self._trial_digests[key]:
                return
        self._refuse_state(self._compressor.encode, self._changed_paths())

    def _trial(
        self, shape: list[int], type_name: str, seed: int = 0, scale: float = 1
    ) -> list[torch.Tensor]:
        generator = torch.Generator().manual_seed(seed)
        values = torch.randn(shape, dtype=_DTYPES[type_name], generator=generator, device="cpu")
        return self._encode(values.mul_(scale), Generators(shared=0, own=1))

    def _encode(self, values: torch.Tensor, random: Generators) -> list[torch.Tensor]:
        with torch.no_grad():
            result = self._compressor.encode(values, random)
        returned = result if isinstance(result, tuple | list) else [result]
        parts = []
        for part in returned:
            if not isinstance(part, torch.Tensor) or part.layout != torch.strided:
                _refuse(
                    self._compressor.encode,
                    f"it must return dense tensors, not a {type(part).__name__}",
                )
            parts.append(part)
        return parts

    def _decode(
        self, shape: list[int], type_name: str, message: torch.Tensor, shared_seed: int
    ) -> torch.Tensor:
        """Returns the flat tensor that `message` stands for."""
        specs = self._specs[(type_name, *shape)]
        pieces = message.split([size for _, _, size in specs])
        # Cloning aligns each piece, and lets the user change it.
        parts = [
            piece.clone().view(dtype).view(extent) if size else piece.new_empty(extent, dtype=dtype)
            for piece, (dtype, extent, size) in zip(pieces, specs, strict=True)
        ]
        with torch.no_grad():
            values = self._compressor.decode(parts, torch.Size(shape), Generators(shared_seed))
        if not isinstance(values, torch.Tensor) or list(values.shape) != shape:
            found = list(values.shape) if torch.is_tensor(values) else type(values).__name__
            _refuse(
                self._compressor.decode, f"it must return a tensor of shape {shape}, not {found}"
            )
        return values.detach().to("cpu", _DTYPES[type_name]).reshape(-1)


_NOT_REPEATABLE = (
    "two calls with equal arguments differ, so workers would disagree; draw random numbers with "
    "generator="
)
_KEEPS_NO_STATE = (
    "a compressor serves all workers and keeps no state; the engine does the error feedback, and "
    "other state belongs in an algorithm's w.state()"
)


def _digest(*tensors: torch.Tensor) -> bytes:
    return hashlib.sha256(_packed(list(tensors)).numpy().data).digest()


def _specs_of(parts: list[torch.Tensor]) -> list[_TensorSpec]:
    return [(part.dtype, list(part.shape), part.numel() * part.element_size()) for part in parts]


def _describe(specs: list[_TensorSpec]) -> str:
    return ", ".join(f"{dtype} {shape}" for dtype, shape, _ in specs)


def _packed(parts: list[torch.Tensor]) -> torch.Tensor:
    # Not reshape(), which keeps the stride of a single element, and view() refuses that.
    flat = (part.new_empty(part.numel(), device="cpu").copy_(part.flatten()) for part in parts)
    return torch.cat([part.detach().view(torch.uint8) for part in flat if part.numel()])
