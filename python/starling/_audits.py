"""Checks what the own loop assumes of a script. Each costs little, or runs ever more rarely."""

import warnings
from collections.abc import Callable
from typing import Any

import torch

from starling._parameters import Parameters, checksum, is_sharded, local
from starling._wire import Wire

_SAMPLES_PER_TENSOR = 8


def warn(text: str) -> None:
    warnings.warn(f"starling: {text}", stacklevel=2)


def _is_due(count: int) -> bool:
    return count & (count - 1) == 0 or count % 1024 == 0


class Edits:
    """Tells whether the script has changed the weights since `mark`."""

    def __init__(self, parameters: Parameters) -> None:
        self._parameters = parameters
        # Edits through `data` leave no version. On a GPU, comparing values would stop the host.
        self._samples = None
        if parameters.device.type == "cpu":
            sizes = torch.tensor(
                [part.numel() for part in parameters.cut(parameters.x)], device="cpu"
            )
            steps = torch.arange(_SAMPLES_PER_TENSOR, device="cpu")
            at = parameters.starts[:, None] + sizes[:, None] * steps // _SAMPLES_PER_TENSOR
            self._samples = at.flatten()
        self._marked: tuple[int, torch.Tensor | None] | None = None

    def _now(self) -> tuple[int, torch.Tensor | None]:
        versions = sum([parameter._version for parameter in self._parameters.params])
        if self._samples is None:
            return versions, None
        return versions, self._parameters.x.index_select(0, self._samples).view(torch.int32)

    def mark(self) -> None:
        self._marked = self._marked or self._now()

    def forget(self) -> None:
        self._marked = None

    def found(self) -> bool | None:
        """Returns None if there is no mark. It removes the mark."""
        marked, self._marked = self._marked, None
        if marked is None:
            return None
        versions, values = self._now()
        return versions != marked[0] or (values is not None and not values.equal(marked[1]))


class Strays:
    """Warns of parameters that are trained, and that nothing synchronizes."""

    def __init__(self, model: torch.nn.Module, synchronized: Callable[[], set[int]]) -> None:
        self._model, self._synchronized = model, synchronized
        # Until a backward pass, FSDP2 may show whole parameters in place of the shards.
        self._is_sharded = any(map(is_sharded, model.parameters()))
        self._count = 0
        self._sums: dict[str, float] | None = {}  # None after the warning

    def tick(self) -> None:
        self._count += 1
        if self._sums is None or not _is_due(self._count):
            return
        known, earlier = self._synchronized(), self._sums
        self._sums = {
            name: checksum(parameter)
            for name, parameter in self._model.named_parameters()
            if parameter.requires_grad and id(parameter) not in known
            if is_sharded(parameter) == self._is_sharded
        }
        if changed := [name for name, now in self._sums.items() if earlier.get(name, now) != now]:
            self._sums = None
            others = f" and {len(changed) - 1} more parameters" * (len(changed) > 1)
            warn(
                f"each worker trains {changed[0]}{others} alone. Only what a torch optimizer "
                "trains through Starling is synchronized"
            )


def _fingerprints(parameters: Parameters, by_sample: bool) -> torch.Tensor:
    """Returns a number for each parameter. Samples take a GPU a few operations in all."""
    if not by_sample:
        return torch.tensor([*map(checksum, parameters.params)], dtype=torch.float64, device="cpu")
    count = _SAMPLES_PER_TENSOR**2
    tensors = map(local, parameters.params)
    samples = torch.stack([one.as_strided([count], [one.numel() // count]) for one in tensors])
    return samples.sum(1, dtype=torch.float32).nan_to_num_()


class Replicas:
    """Warns if workers have drifted apart under a method that should keep them equal."""

    def __init__(self, wire: Wire, parameters: Parameters, by_sample: bool) -> None:
        self._wire, self._parameters, self._by_sample = wire, parameters, by_sample
        self._count, self._warned = 0, False
        # A GPU's answer is copied here, and read in a later step when its event has passed.
        self._differs = torch.zeros(
            len(parameters.params), dtype=torch.int32, device="cpu", pin_memory=wire.orders_streams
        )
        self._copied: Any = None

    def tick(self) -> None:
        """All workers call it in the same step."""
        self._count += 1
        if self._copied is not None and self._copied.query():
            self._copied = None
            self._look()
        if self._count < 4 or not _is_due(self._count):
            return
        own = _fingerprints(self._parameters, self._by_sample)
        first = own.clone()
        self._wire.broadcast(first)
        differs = self._wire.sum((~torch.isclose(own, first, rtol=1e-5, atol=1e-6)).int())
        self._differs.copy_(differs, non_blocking=self._wire.orders_streams)
        if not self._wire.orders_streams:
            return self._look()
        self._copied = getattr(torch, own.device.type).current_stream(own.device).record_event()

    def _look(self) -> None:
        if self._warned or self._wire.has_aborted or not self._differs.any():
            return
        self._warned = True
        warn(
            f"the workers' {self._parameters.names[int(self._differs.argmax())]} differ, although "
            "they get the same gradients. Each must make the same updates: none may skip a step, "
            "edit weights or set a learning rate by itself"
        )
