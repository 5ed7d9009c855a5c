"""Synchronizes a model's buffers during training."""

from typing import Any, NamedTuple

import torch

from starling import _torch_internals
from starling._comm._communicator import Communicator
from starling._loop.model._parameters import ignored, local


def _is_dense(buffer: torch.Tensor | None) -> bool:
    # An expanded tensor cannot be written to, and is a constant that all workers have.
    return (
        buffer is not None
        and buffer.layout == torch.strided
        and local(buffer).numel() > 0
        and 0 not in buffer.stride()
    )


class _TensorSpec(NamedTuple):
    """The local shape and the dtype of a buffer."""

    shape: torch.Size
    dtype: torch.dtype


def _form(buffer: torch.Tensor | None) -> tuple[torch.Size, torch.dtype] | None:
    if buffer is None or not _is_dense(buffer):
        return None
    return local(buffer).shape, buffer.dtype


class BufferSync:
    """Broadcasts or averages a model's buffers between workers.

    It covers the buffers that `model` has now, even if the model replaces their tensors later.
    """

    def __init__(self, model: torch.nn.Module, device: torch.device) -> None:
        self._device = device
        # These are cached, because a copy to the GPU would block the host.
        self._flags: dict[tuple[bool, ...], torch.Tensor] = {}
        self._states: list[tuple[dict[str, Any], str]] = []
        # A non-persistent buffer may be a cache, which can grow in one worker alone.
        self._caches: list[tuple[dict[str, Any], str, _TensorSpec]] = []
        left_out = ignored(model)
        for module in model.modules():
            held, caches = _torch_internals.buffers_of(module)
            for name, buffer in held.items():
                if id(buffer) in left_out:
                    continue
                if name not in caches:
                    self._states.append((held, name))
                elif form := _form(buffer):
                    self._caches.append((held, name, _TensorSpec(*form)))

    def __bool__(self) -> bool:
        return bool(self._states or self._caches)

    def _persistent(self) -> list[torch.Tensor]:
        return [local(held[name]) for held, name in self._states if _is_dense(held.get(name))]

    def broadcast(self, comm: Communicator, worker: int) -> None:
        """Gives all workers the buffers of `worker`, in one message."""
        fits = tuple(_form(held.get(name)) == form for held, name, form in self._caches)
        caches = [
            local(held[name])
            if fit
            else torch.zeros(form.shape, dtype=form.dtype, device=self._device)
            for (held, name, form), fit in zip(self._caches, fits, strict=True)
        ]
        arrived = [cache.clone() for cache in caches]
        if fits not in self._flags:
            self._flags[fits] = torch.tensor(fits, dtype=torch.bool, device=self._device)
        theirs_fit = self._flags[fits].clone()
        tensors = [*self._persistent(), *arrived]
        if fits:
            tensors.append(theirs_fit)
        if not tensors:
            return
        tensors.sort(key=lambda tensor: -tensor.element_size())  # so that each is aligned
        parts = [t.contiguous().view(-1).view(torch.uint8).to(self._device) for t in tensors]
        flat = torch.cat(parts)
        comm.broadcast(flat, worker)
        for tensor, values in zip(tensors, flat.split([*map(len, parts)]), strict=True):
            tensor.copy_(values.view(tensor.dtype).view(tensor.shape))
        for cache, theirs, fit in zip(caches, arrived, theirs_fit, strict=True):
            cache.copy_(torch.where(fit.to(cache.device), theirs, cache))

    def average(self, comm: Communicator, weight: float | None = None) -> int:
        """Gives all workers the mean of their persistent floating-point buffers.

        Returns the bytes of the all-reduced vector.
        """
        buffers = [buffer for buffer in self._persistent() if buffer.is_floating_point()]
        if not buffers:
            return 0
        # In float64, so that a buffer that all workers share stays as it is.
        flat = torch.cat([b.flatten().to(self._device, torch.float64) for b in buffers])
        if weight is None:
            mean = comm.average(flat)
        else:
            mean = comm.average(flat * weight, weight)
            # A weighted mean rounds, which would change a float64 constant.
            mean = torch.where(torch.isclose(mean, flat, rtol=1e-14, atol=0), flat, mean)
        parts = mean.split([buffer.numel() for buffer in buffers])
        for buffer, values in zip(buffers, parts, strict=True):
            buffer.copy_(values.view(buffer.shape))
        return flat.numel() * flat.element_size()
