"""Checks of what Starling assumes of a script. Each is cheap, or runs ever more rarely."""

import math
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import torch

from starling._base import _torch_internals, _warnings
from starling._base._errors import RunError
from starling._base.gpu._pieces import pieces
from starling._comm._communicator import Communicator
from starling._model._parameters import Parameters, checksum, is_sharded, local
from starling._model._wrapper_optimizers import parameters_of

_SAMPLES_PER_TENSOR = 8
_MOST_PASSES_OF_A_STEP = 128  # as with SAM and 64 accumulated batches
_MOST_CHECKED = 1 << 20  # weights, by DivergenceCheck
DIVERGENCE_REMEDY = (
    "halve the learning rate, or use methods/quantized_allreduce, which averages compressed "
    "gradients in every step"
)


def _is_due(count: int) -> bool:
    """Whether `count` is a power of two or a multiple of 1024."""
    return count & (count - 1) == 0 or count % 1024 == 0


class AsyncHostFlags:
    """Copies boolean flags from the device to the host without blocking.

    A host that runs ahead of its GPU reads them in a later step.
    """

    def __init__(self, count: int, comm: Communicator) -> None:
        self._is_async = comm.orders_streams
        self._values = torch.zeros(count, dtype=torch.bool, device="cpu", pin_memory=self._is_async)
        self._copy_done: torch.cuda.Event | None = None

    def send(self, flags: torch.Tensor) -> torch.Tensor | None:
        """Starts the copy. Returns the flags if it is synchronous, and otherwise None."""
        self._values.copy_(flags, non_blocking=self._is_async)
        if not self._is_async:
            return self._values
        stream = getattr(torch, flags.device.type).current_stream(flags.device)
        self._copy_done = stream.record_event()
        return None

    def receive(self, waits: bool) -> torch.Tensor | None:
        """Returns the flags of an asynchronous `send`, once, when they have arrived."""
        if self._copy_done is None:
            return None
        if not self._copy_done.query():
            if not waits:
                return None
            self._copy_done.synchronize()
        self._copy_done = None
        return self._values


class _WeightSnapshot(NamedTuple):
    """The sum of the parameters' version counters, and the bits of a few of their values."""

    versions: int
    samples: torch.Tensor


class WeightEditCheck:
    """Tells whether the script has changed the weights since `mark`."""

    def __init__(self, comm: Communicator, parameters: Parameters) -> None:
        self._parameters = parameters
        self._flags = AsyncHostFlags(1, comm)
        self._marked: _WeightSnapshot | None = None

    def _snapshot(self) -> _WeightSnapshot:
        versions = sum(map(_torch_internals.version, self._parameters.params))
        # Edits through `data` do not advance the version counter.
        samples = self._parameters.samples(_SAMPLES_PER_TENSOR).view(torch.int32)
        return _WeightSnapshot(versions, samples)

    def mark(self) -> None:
        self._marked = self._marked or self._snapshot()

    def forget(self) -> None:
        self._marked = None

    def found(self) -> bool | None:
        """Returns whether the weights were edited, or None if unknown. It removes the mark."""
        marked = self._marked
        self._marked = None
        if marked is None:
            return None
        versions, values = self._snapshot()
        if versions != marked.versions:
            return True
        # The flag is read exactly one step later, so that all workers continue to send at the same
        # point of a step.
        earlier = self._flags.receive(waits=True)
        found = None if earlier is None else bool(earlier)
        now = self._flags.send((values != marked.samples).any().view(1))
        return found if now is None else bool(now)


class UnsyncedParameterCheck:
    """Refuses parameters that are trained, and that nothing synchronizes."""

    def __init__(self, model: torch.nn.Module, synchronized: Callable[[], set[int]]) -> None:
        self._model = model
        self._synchronized = synchronized
        # Until a backward pass, FSDP2 may show whole parameters in place of the shards.
        self._is_sharded = any(map(is_sharded, model.parameters()))
        self._count = 0
        self._checksums: dict[str, float] = {}
        self._changed: list[str] = []  # between the last two checks

    def tick(self, optimizers: Iterable[torch.optim.Optimizer] = ()) -> None:
        """`optimizers` may have yet to make their first step, which synchronizes their weights."""
        self._count += 1
        if not _is_due(self._count):
            return
        known = self._synchronized()
        if self._count <= _MOST_PASSES_OF_A_STEP:  # SAM perturbs weights before that step.
            known |= {id(p) for optimizer in optimizers for p in parameters_of(optimizer)}
        earlier = self._checksums
        self._checksums = {
            name: checksum(parameter)
            for name, parameter in self._model.named_parameters()
            if parameter.requires_grad and id(parameter) not in known
            if is_sharded(parameter) == self._is_sharded
        }
        changed = [name for name, now in self._checksums.items() if earlier.get(name, now) != now]
        # A single change may be a load.
        trained = [name for name in changed if name in self._changed]
        self._changed = changed
        if trained:
            others = f" and {len(trained) - 1} more parameters" if len(trained) > 1 else ""
            raise RunError(
                f"each worker trains {trained[0]}{others} alone, because this method synchronizes "
                "only what a torch optimizer trains through Starling. Give it to one, use "
                'method="methods/allreduce", or call requires_grad_(False) if it is not trained'
            )


def fingerprints(params: Sequence[torch.Tensor], by_sample: bool) -> torch.Tensor:
    """Returns a checksum of each parameter. With `by_sample`, a GPU needs only a few kernels."""
    if not by_sample:
        return torch.tensor([*map(checksum, params)], dtype=torch.float64, device="cpu")
    count = _SAMPLES_PER_TENSOR**2
    tensors = map(local, params)
    samples = torch.stack(
        [tensor.as_strided([count], [tensor.numel() // count]) for tensor in tensors]
    )
    return samples.sum(1, dtype=torch.float32).nan_to_num_()


class ReplicaEqualityCheck:
    """Raises if workers have drifted apart under a method that should keep them equal."""

    def __init__(self, comm: Communicator, parameters: Parameters, by_sample: bool) -> None:
        self._comm = comm
        self._parameters = parameters
        self._by_sample = by_sample
        self._count = 0
        self._flags = AsyncHostFlags(len(parameters.params), comm)

    def count_from(self, step: int) -> None:
        self._count = step

    def tick(self) -> None:
        """All workers call it in the same step."""
        self._count += 1
        self._raise_if_different(self._flags.receive(waits=False))
        if self._count < 4 or not _is_due(self._count):
            return
        local_sums = fingerprints(self._parameters.params, self._by_sample)
        reference_sums = local_sums.clone()
        self._comm.broadcast(reference_sums)
        differs = self._comm.sum(
            (~torch.isclose(local_sums, reference_sums, rtol=1e-5, atol=1e-6)).int()
        )
        self._raise_if_different(self._flags.send(differs.bool()))

    def _raise_if_different(self, differs: torch.Tensor | None) -> None:
        if differs is None or self._comm.has_aborted or not differs.any():
            return
        raise RunError(
            f"the workers' {self._parameters.names[differs.tolist().index(True)]} differ, although "
            "they get the same gradients. Each must make the same updates: none may skip a step, "
            "edit weights or set a learning rate by itself"
        )


class DivergenceCheck:
    """Warns once when an outer step has left weights that are not finite."""

    def __init__(self) -> None:
        self._is_due = False
        self._has_warned = False

    def after_outer_step(self, comm: Communicator, parameters: Parameters) -> None:
        self._is_due = not self._has_warned
        if not comm.orders_streams:  # A host that runs ahead of its GPU must not wait in a step.
            self.check(parameters)

    def check(self, parameters: Parameters) -> None:
        if not self._is_due:
            return
        self._is_due = False
        # A divergence reaches the last layer within a step, so a large model is read only there.
        is_small = parameters.device.type == "cpu" and parameters.x.numel() <= _MOST_CHECKED
        weights = parameters.x if is_small else pieces(local(parameters.params[0]))[0]
        if math.isfinite(weights.sum(dtype=parameters.dtype)):
            return
        self._has_warned = True
        _warnings.warn(
            "an outer step is not finite, so the model has diverged. A learning rate that suits "
            "the batch of all workers can be too high for the local steps of one. Resume from a "
            f"checkpoint, and {DIVERGENCE_REMEDY}"
        )


class SameDataCheck:
    """Warns once if another site's pseudo-gradient keeps having the norm of this one's."""

    def __init__(self) -> None:
        self._suspects: set[int] = set()  # those with the same norm in the last outer step
        self._has_warned = False

    def after_outer_step(self, site: int, norms: list[float]) -> None:
        if self._has_warned or not (norms and 0 < norms[site] < math.inf):
            return
        equal = {
            other
            for other, norm in enumerate(norms)
            if other != site and math.isclose(norm, norms[site], rel_tol=1e-7)
        }
        twice_equal = equal & self._suspects
        self._suspects = equal
        if twice_equal:
            self._has_warned = True
            _warnings.warn(
                f"sites {site} and {min(twice_equal)} make the same updates, so they seem to train "
                "on the same examples, and gain nothing from each other. Give each site its own "
                "part of the data or its own seed for shuffling, or use starling.Sampler"
            )
