"""Synchronizes a model's buffers during training."""

import enum
import functools
from typing import Any, NamedTuple

import torch

from starling._base import _torch_internals
from starling._comm._communicator import Communicator
from starling._model._buffer_backup import BufferBackup
from starling._model._parameters import ignored, local


def _is_dense(buffer: torch.Tensor | None) -> bool:
    # An expanded tensor cannot be written to, and is a constant that all workers have.
    return (
        buffer is not None
        and buffer.layout == torch.strided
        and local(buffer).numel() > 0
        and 0 not in buffer.stride()
    )


class BufferKind(enum.Flag):
    """Separates the buffers that only their layer uses from those that a script may use too."""

    STATISTICS = enum.auto()  # of batch norm and instance norm
    OTHERS = enum.auto()
    ALL = STATISTICS | OTHERS


class _TensorSpec(NamedTuple):
    """The local shape and the dtype of a buffer."""

    shape: torch.Size
    dtype: torch.dtype


def _spec_of(buffer: torch.Tensor | None) -> tuple[torch.Size, torch.dtype] | None:
    if buffer is None or not _is_dense(buffer):
        return None
    return local(buffer).shape, buffer.dtype


def _floating_point(slots: list[tuple[dict[str, Any], str]]) -> dict[int, torch.Tensor]:
    return {
        index: local(registry[name])
        for index, (registry, name) in enumerate(slots)
        if _is_dense(registry.get(name)) and registry[name].is_floating_point()
    }


class BufferSync:
    """Broadcasts or averages a model's buffers between workers.

    It covers the buffers that `model` has now, even if the model replaces their tensors later.
    """

    def __init__(self, model: torch.nn.Module, device: torch.device) -> None:
        self._device = device
        self._persistent_slots: list[tuple[dict[str, Any], str]] = []
        self._persistent_names: list[str] = []  # by slot
        self._persistent_kinds: list[BufferKind] = []  # by slot
        self._kinds = BufferKind(0)
        # A non-persistent buffer may be a cache, which can grow in one worker alone.
        self._cache_slots: list[tuple[dict[str, Any], str, _TensorSpec]] = []
        self.backup = BufferBackup(functools.partial(_floating_point, self._persistent_slots))
        ignored_ids = ignored(model)
        for prefix, module in model.named_modules():
            registry, non_persistent = _torch_internals.buffers_of(module)
            is_norm = hasattr(module, "track_running_stats")
            kind = BufferKind.STATISTICS if is_norm else BufferKind.OTHERS
            for name, buffer in registry.items():
                if id(buffer) in ignored_ids:
                    continue
                if name not in non_persistent:
                    self._persistent_slots.append((registry, name))
                    self._persistent_names.append(f"{prefix}.{name}" if prefix else name)
                    self._persistent_kinds.append(kind)
                    self._kinds |= kind
                elif spec := _spec_of(buffer):
                    self._cache_slots.append((registry, name, _TensorSpec(*spec)))
                    self._kinds |= BufferKind.OTHERS

    def __bool__(self) -> bool:
        return bool(self._kinds)

    def has(self, kinds: BufferKind) -> bool:
        return bool(self._kinds & kinds)

    def _persistent(self, kinds: BufferKind) -> list[torch.Tensor]:
        slots = zip(self._persistent_slots, self._persistent_kinds, strict=True)
        return [
            local(registry[name])
            for (registry, name), kind in slots
            if kind in kinds and _is_dense(registry.get(name))
        ]

    def broadcast(
        self, comm: Communicator, worker: int, kinds: BufferKind = BufferKind.ALL
    ) -> None:
        """Gives all workers the buffers of `worker`, in one message."""
        cache_slots = self._cache_slots if BufferKind.OTHERS in kinds else []
        fits = tuple(_spec_of(registry.get(name)) == spec for registry, name, spec in cache_slots)
        caches = [
            local(registry[name])
            if fit
            else torch.zeros(spec.shape, dtype=spec.dtype, device=self._device)
            for (registry, name, spec), fit in zip(cache_slots, fits, strict=True)
        ]
        received = [cache.clone() for cache in caches]
        source_fits = torch.ones(len(fits), dtype=torch.bool, device=self._device)
        for index, fit in enumerate(fits):
            if not fit:
                source_fits[index].zero_()  # A copy to the GPU would block the host.
        tensors = [*self._persistent(kinds), *received]
        if fits:
            tensors.append(source_fits)
        if not tensors:
            return
        tensors.sort(key=lambda tensor: -tensor.element_size())  # so that each is aligned
        parts = [t.contiguous().view(-1).view(torch.uint8).to(self._device) for t in tensors]
        flat = torch.cat(parts)
        comm.broadcast(flat, worker)
        for tensor, values in zip(tensors, flat.split([*map(len, parts)]), strict=True):
            tensor.copy_(values.view(tensor.dtype).view(tensor.shape))
        for cache, source_cache, flag in zip(caches, received, source_fits, strict=True):
            cache.copy_(torch.where(flag.to(cache.device), source_cache, cache))

    def averaged_buffers(self) -> list[torch.Tensor]:
        return [*_floating_point(self._persistent_slots).values()]

    def named_averaged_buffers(self) -> dict[str, torch.Tensor]:
        by_slot = _floating_point(self._persistent_slots)
        return {self._persistent_names[slot]: buffer for slot, buffer in by_slot.items()}

    def average(
        self,
        comm: Communicator,
        weight: float | None = None,
        counts: bool | None = None,
        only: list[torch.Tensor] | None = None,
    ) -> int:
        """Gives all workers the mean of their persistent floating-point buffers, or `only` some.

        If all give `counts`, it is the mean of those that do. Returns the bytes of
        the all-reduced vector.
        """
        buffers = self.averaged_buffers() if only is None else only
        if not buffers:
            return 0
        # In float64, so that a buffer that all workers share stays as it is.
        flat = torch.cat([b.flatten().to(self._device, torch.float64) for b in buffers])
        if counts is not None:
            own = torch.cat([flat, flat.new_ones(1)])
            sums = comm.sum(own if counts else own.zero_())
            mean = torch.where(sums[-1] > 0, sums[:-1] / sums[-1], flat)
        elif weight is None:
            mean = comm.average(flat)
        else:
            mean = comm.average(flat * weight, weight)
            # A weighted mean rounds, which would change a float64 constant.
            mean = torch.where(torch.isclose(mean, flat, rtol=1e-14, atol=0), flat, mean)
        parts = mean.split([buffer.numel() for buffer in buffers])
        for buffer, values in zip(buffers, parts, strict=True):
            buffer.copy_(values.view(buffer.shape))
        return flat.numel() * flat.element_size()
