"""Lets the engine read and write FSDP2's shards and 16-bit weights on a GPU without a copy."""

import bisect
import contextlib
from collections.abc import Collection, Iterator

import torch

from starling._base._errors import RunError
from starling._base.gpu import _device
from starling._model._parameters import CopiedParameters, Parameters, is_sharded, local

_USUAL_PADDING = 32  # the most elements between two tensors, unless a bucket ends


def _flat(parameter: torch.Tensor) -> torch.Tensor:
    values = local(parameter)
    return values.as_strided([values.numel()], [1])


class InPlaceParameters(CopiedParameters):
    """Sharded or 16-bit parameters on a GPU, which the engine accesses in their own memory.

    They suit methods that write x at most once between two updates, so that no rounding is added.
    Python code that asks for x gets a copy in host memory, which lasts until the next `read`.
    """

    _x_views: list[torch.Tensor]

    def _allocate_vectors(self) -> None:
        self.check_untied()
        self._x_is_stale = True
        size = self._size * torch.finfo(self._engine_dtype).bits // 8
        scattered = _device.Scattered(self._engine_dtype, self._parts)
        self.addresses = (
            _device.register_scattered(size, scattered),
            _device.register_provider(size, self._provider("g")),
        )

    def _parts(self, begin: int, end: int) -> Iterator[torch.Tensor]:
        self._x_is_stale = True
        index = bisect.bisect_right(self._offsets, begin) - 1
        zeros: dict[torch.dtype, torch.Tensor] = {}  # All padding shares them.
        for i in range(index, bisect.bisect_left(self._offsets, end)):
            values = local(self.params[i])
            start = self._offsets[i]
            if (values.shape, values.stride()) != (self._shapes[i], self._strides[i]):
                raise RunError(f"{self.names[i]} has changed its shape or its memory format")
            next_start = self._offsets[i + 1] if i + 1 < len(self.params) else self._size
            yield _flat(values)[max(begin - start, 0) : end - start]
            padding = min(next_start, end) - max(start + values.numel(), begin)
            if padding > 0:
                if len(zeros.get(values.dtype, ())) < padding:
                    zeros[values.dtype] = values.new_zeros(max(padding, _USUAL_PADDING))
                yield zeros[values.dtype][:padding]

    @property
    def x(self) -> torch.Tensor:
        if self._x_is_stale or not self._x_views:
            self.release_views()  # first, so that its memory is free
            self._x = self.copy_to_host()
            self._x_views = self.views_of(self._x)
            self._bindings = list(zip(self.names, self.params, self._x_views, strict=True))
            self._x_is_stale = False
        return self._x

    def read(self) -> None:
        self._x_is_stale = True
        if self._x_views:
            self.release_views()

    def weights(self) -> list[torch.Tensor]:
        return [*map(local, self.params)]

    def assign(self, vector: torch.Tensor) -> None:
        self.read()
        self.reshard()
        for weights, values in zip(self.weights(), self.views_of(vector), strict=True):
            weights.copy_(values)

    def samples(self, count: int) -> torch.Tensor:
        tensors = map(local, self.params)
        return torch.cat(
            [tensor.as_strided([count], [tensor.numel() // count]) for tensor in tensors]
        )

    @contextlib.contextmanager
    def exposing(
        self, offset: int, x: _device.Buffer, g: _device.Buffer, unused: Collection[int] | None
    ) -> Iterator[range]:
        indices, xs, gs = self._update_operands(offset, x, g)
        assert xs is None and gs is None
        self.read()
        self._set_update_gradients(indices, None, unused)
        yield indices


class InPlaceParametersWithGradients(InPlaceParameters):
    """In-place parameters of one dtype whose gradients are views of g, as in DDP's buckets.

    Plain all-reduce uses them.
    """

    @property
    def _engine_dtype(self) -> torch.dtype:
        return self._dtypes[0]

    def _allocate_vectors(self) -> None:
        super()._allocate_vectors()
        self._allocate_g()
        for index, tensor in enumerate(self.params):
            if is_sharded(tensor):
                from torch.distributed.tensor import DTensor

                self._g_views[index] = DTensor.from_local(
                    self._g_views[index],
                    tensor.device_mesh,
                    tensor.placements,
                    shape=tensor.shape,
                    stride=tensor.stride(),
                )

    def take(self, index: int) -> None:
        if self.params[index].grad is not None:
            self.collect(index)

    def collect(self, index: int) -> None:
        self._prepare_gradient(index)
        Parameters.collect(self, index)

    def _set_gradient(self, index: int, values: torch.Tensor) -> None:
        Parameters._set_gradient(self, index, values)
