"""Gradients in flat buckets that are laid out as DDP's are, which decides the order of each sum."""

import itertools
import math
from collections.abc import Sequence
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._base.gpu import _batches
from starling._model._parameters import is_channels_last

_MIB = 1 << 20


class BucketSizes(NamedTuple):
    """The sizes in bytes at which buckets are closed. The defaults are DDP's."""

    first: float = _MIB
    others: float = 25 * _MIB

    @classmethod
    def of(cls, megabytes: float | None) -> "BucketSizes":
        return cls() if megabytes is None else cls(int(megabytes * _MIB), int(megabytes * _MIB))


ONE_BUCKET = BucketSizes(math.inf, math.inf)


def assign(
    params: Sequence[torch.Tensor], order: Sequence[int], sizes: BucketSizes
) -> list[list[int]]:
    """Cuts the indices `order` into buckets of one type, and returns them as they fill up."""
    buckets: list[list[int]] = []
    filling: dict[torch.dtype, list[int]] = {}
    room = {parameter.dtype: sizes.first for parameter in params}
    for index in order:
        dtype = params[index].dtype
        filling.setdefault(dtype, []).append(index)
        room[dtype] -= params[index].nbytes
        if room[dtype] <= 0:
            buckets.append(filling.pop(dtype))
            room[dtype] = sizes.others
    buckets += filling.values()
    position = {index: number for number, index in enumerate(order)}
    return sorted(buckets, key=lambda bucket: position[bucket[-1]])


def _strides(parameter: torch.Tensor) -> tuple[int, ...]:
    if parameter.is_contiguous() or is_channels_last(parameter):
        return parameter.stride()
    return torch.empty(parameter.shape, device="meta").stride()


class Bucket:
    """Some parameters of one type, whose gradients become views of one vector."""

    def __init__(self, params: Sequence[torch.Tensor], indices: list[int]) -> None:
        self.indices = indices
        self._params = [params[index] for index in indices]
        sizes = [parameter.numel() for parameter in self._params]
        *offsets, self._size = itertools.accumulate(sizes, initial=0)
        self._layouts = [
            (parameter.shape, _strides(parameter), offset)
            for parameter, offset in zip(self._params, offsets, strict=True)
        ]
        self.nbytes = sum(parameter.nbytes for parameter in self._params)
        self.values = self._params[0].detach().new_empty(0)
        self._others: list[tuple[torch.Tensor, torch.Tensor]] = []  # whose gradient is no view

    def _holds_gradients(self) -> bool:
        start = self.values.data_ptr()
        item_size = self.values.element_size()
        for parameter, (_, _, offset) in zip(self._params, self._layouts, strict=True):
            gradient = parameter.grad
            if gradient is None or gradient.is_sparse:
                return False
            if gradient.data_ptr() != start + item_size * offset:
                return False
        return True

    def collect(self, factor: float) -> None:
        """Moves the gradients times `factor` into `values`, with zeros for the missing ones."""
        self._others = []
        is_in_use = _torch_internals.is_shared(self.values)
        if is_in_use and self._holds_gradients():
            self.values.mul_(factor)
            return
        if is_in_use or not self.values.numel():  # The script may have kept an earlier gradient.
            self.values = self.values.new_empty(self._size)
        views = []
        gradients = []
        for parameter, layout in zip(self._params, self._layouts, strict=True):
            view = self.values.as_strided(*layout)
            gradient = parameter.grad
            if gradient is None:
                view.zero_()
            else:
                views.append(view)
                gradients.append(gradient.to_dense() if gradient.is_sparse else gradient)
            if gradient is None or gradient.requires_grad:  # as after backward(create_graph=True)
                self._others.append((parameter, view))
            else:
                parameter.grad = view
        if self.values.is_cpu:  # One sweep counts there, and on a GPU few launches do.
            for view, gradient in zip(views, gradients, strict=True):
                torch.mul(gradient, factor, out=view)
        else:
            _batches.copy_all(views, gradients)
            self.values.mul_(factor)

    def hand_out(self) -> None:
        """Follows the all-reduce. A parameter that nobody has used stays without a gradient."""
        others = self._others
        self._others = []
        if not others:
            return
        are_used = torch.stack([view.any() for _, view in others]).tolist()
        for (parameter, view), is_used in zip(others, are_used, strict=True):
            if parameter.grad is not None and parameter.grad.requires_grad:
                parameter.grad.data = view
            elif is_used:
                parameter.grad = view
