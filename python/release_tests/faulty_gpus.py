"""GPUs with one defect each. A defect holds in this thread, while its object is entered."""

from collections.abc import Callable
from typing import Any

import torch
from starling._base.gpu import _kernel_checks
from torch import Tensor
from torch.overrides import TorchFunctionMode

_Function = Callable[..., Any]
_WHOLE_VECTOR = 50_000  # elements; more than any tensor or fragment of the doctor's model has


class Defect(TorchFunctionMode):
    """Lets a subclass replace torch's functions and methods by name."""

    def __enter__(self) -> Any:
        # These defects are of the kind that the kernels' own small cases miss.
        _kernel_checks.problem_of(torch.device("cuda", torch.cuda.current_device()))
        return super().__enter__()

    def __torch_function__(
        self, func: _Function, types: Any, args: Any = (), kwargs: Any = None
    ) -> Any:
        replacement = getattr(self, f"on_{getattr(func, '__name__', '')}", None)
        if replacement is None:
            return func(*args, **(kwargs or {}))
        return replacement(func, *args, **(kwargs or {}))


class ProductsRoundTowardsZero(Defect):
    """A float32 product or weighted sum is one unit in the last place too small."""

    def on_mul(self, multiply: _Function, *arguments: Any, **options: Any) -> Any:
        product = multiply(*arguments, **options)
        if product.is_cuda and product.dtype == torch.float32 and not product.requires_grad:
            product.copy_(product.nextafter(torch.zeros_like(product)))
        return product

    def on_weighted_sums(
        self, add: _Function, sources: list[Tensor], outs: list[Tensor], weights: list[float]
    ) -> None:
        add(sources, outs, weights)
        for out in outs:
            if out.is_cuda and out.dtype == torch.float32:
                out.copy_(out.nextafter(torch.zeros_like(out)))


class Bfloat16IsTruncated(Defect):
    """A conversion from float32 drops the low bits, where it should round."""

    def on_copy_(self, copy: _Function, target: Tensor, source: Tensor, **options: Any) -> Any:
        if target.is_cuda and (source.dtype, target.dtype) == (torch.float32, torch.bfloat16):
            source = (source.view(torch.int32) & -(1 << 16)).view(torch.float32)
        return copy(target, source, **options)

    def on_mul(self, operation: _Function, *arguments: Any, **options: Any) -> Any:
        out = options.pop("out", None)
        result = operation(*arguments, **options)
        return result if out is None else self.on_copy_(Tensor.copy_, out, result)

    on_add = on_mul

    def on_weighted_sums(
        self, add: _Function, sources: list[Tensor], outs: list[Tensor], weights: list[float]
    ) -> None:
        wide = [out.to(torch.promote_types(out.dtype, torch.float32)) for out in outs]
        add(sources, wide, weights)
        for out, total in zip(outs, wide, strict=True):
            self.on_copy_(Tensor.copy_, out, total)


class UploadsAreLost(Defect):
    """A blocking copy from the host leaves its target as it was."""

    def on_copy_(self, copy: _Function, target: Tensor, source: Tensor, **options: Any) -> Any:
        is_upload = target.is_cuda and not source.is_cuda and not options
        return target if is_upload else copy(target, source, **options)


class DownloadsOfVectorsFlipABit(Defect):
    """Only a move of the state copies whole vectors to the host."""

    def on_copy_(self, copy: _Function, target: Tensor, source: Tensor, **options: Any) -> Any:
        copy(target, source, **options)
        if source.is_cuda and not target.is_cuda and target.nbytes > 4 * _WHOLE_VECTOR:
            target.view(torch.uint8)[1001] ^= 1
        return target


class BytesAreNotPinned(Defect):
    """Requests for pinned bytes get pageable memory."""

    def on_zeros(self, allocate: _Function, *arguments: Any, **options: Any) -> Any:
        if options.get("dtype") == torch.uint8:
            options["pin_memory"] = False
        return allocate(*arguments, **options)

    on_empty = on_zeros


class WaitsMissCopiesBehindAKernel(Defect):
    """A copy to pinned memory that follows a matrix product ends only before the next upload."""

    def __init__(self) -> None:
        super().__init__()
        self._is_busy = False
        self._pending: list[Callable[[], Any]] = []

    def on_mm(self, multiply: _Function, *arguments: Any) -> Any:
        self._is_busy = True
        return multiply(*arguments)

    def on_copy_(self, copy: _Function, target: Tensor, source: Tensor, **options: Any) -> Any:
        if not (self._is_busy and source.is_cuda and target.is_pinned()):
            return copy(target, source, **options)
        values = source.cpu()
        self._pending.append(lambda: copy(target, values))
        return target

    def on_to(self, move: _Function, tensor: Tensor, *arguments: Any, **options: Any) -> Any:
        if tensor.is_pinned():
            while self._pending:
                self._pending.pop(0)()
        return move(tensor, *arguments, **options)


class SumsAreOneUnitOff(Defect):
    """A float32 sum is one unit in the last place too small."""

    on_add = ProductsRoundTowardsZero.on_mul
    on_weighted_sums = ProductsRoundTowardsZero.on_weighted_sums


class Float64SumsAreTooLarge(Defect):
    """A float64 weighted sum is a thousandth too large."""

    def on_weighted_sums(
        self, add: _Function, sources: list[Tensor], outs: list[Tensor], weights: list[float]
    ) -> None:
        add(sources, outs, weights)
        for out in outs:
            if out.is_cuda and out.dtype == torch.float64:
                out.mul_(1.001)
