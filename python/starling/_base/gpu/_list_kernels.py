"""Weighted sums and optimizers' steps for lists of tensors, on the host or in few launches.

All tensors of a call are contiguous and lie on one device. They are computed in float64 if the
first result has that type, and otherwise in float32. The host and a GPU give the same bits.
"""

import ctypes
import functools
from collections.abc import Sequence
from typing import NamedTuple

import torch

from starling import _engine
from starling._base import _config
from starling._base._errors import RunError
from starling._base.gpu._kernel_library import TYPES, array, launch, operator

# The optimizers' rules, with their functions in the library.
RULES = {
    "accum_adam": "StarlingAccumAdam",
    "adam": "StarlingAdam",
    "sgd": "StarlingSgd",
    "sign_sgd": "StarlingSignSgd",
}
_MOST_TERMS = 128  # as in core/device/cuda/script_sums.cu
_Row = Sequence[torch.Tensor]  # the operands for one tensor


class _TensorList(ctypes.Structure):
    """That of core/device/cuda/tensor_lists.cuh."""

    _fields_ = (
        ("tensors", ctypes.c_int64),
        ("width", ctypes.c_int64),
        ("counts", ctypes.POINTER(ctypes.c_int64)),
        ("data", ctypes.POINTER(ctypes.c_void_p)),
        ("types", ctypes.POINTER(ctypes.c_int32)),
    )


def _launch_on_rows(name: str, rows: Sequence[_Row], numbers: Sequence[float]) -> None:
    operands = [operand for row in rows for operand in row]
    device, *others = {operand.device for operand in operands}
    if others:
        raise RunError(f"the kernel {name} has got tensors on {device} and on {others[0]}")
    tensors = _TensorList(
        tensors=len(rows),
        width=len(rows[0]),
        counts=array(ctypes.c_int64, [row[0].numel() for row in rows]),
        data=array(ctypes.c_void_p, [*map(torch.Tensor.data_ptr, operands)]),
        types=array(ctypes.c_int32, [TYPES[operand.dtype] for operand in operands]),
    )
    launch(name, device, ctypes.byref(tensors), array(ctypes.c_double, numbers))


def _rows_of_sums(sources: list[torch.Tensor], outs: list[torch.Tensor]) -> list[_Row]:
    count = len(outs)
    return [(out, *sources[index::count]) for index, out in enumerate(outs)]


def _sums_on_gpu(
    sources: list[torch.Tensor], outs: list[torch.Tensor], weights: list[float]
) -> None:
    _launch_on_rows("StarlingWeightedSums", _rows_of_sums(sources, outs), weights)


def _sums_on_host(
    sources: list[torch.Tensor], outs: list[torch.Tensor], weights: list[float]
) -> None:
    for row in _rows_of_sums(sources, outs):
        operands = [(operand.data_ptr(), TYPES[operand.dtype]) for operand in row]
        _engine.weighted_sum(row[0].numel(), operands, weights)


_weighted_sums = operator(
    "weighted_sums",
    "Tensor[] sources, Tensor(a!)[] outs, float[] weights",
    _sums_on_host,
    _sums_on_gpu,
)


def weighted_sums(
    weights: Sequence[float], outs: Sequence[torch.Tensor], *terms: Sequence[torch.Tensor]
) -> None:
    """As ops::WeightedSum, for each of `outs` and the tensors at its place in the `terms`."""
    if len(terms) > _MOST_TERMS:
        wide = torch.promote_types(outs[0].dtype, torch.float32)
        partial = [torch.empty_like(out, dtype=wide) for out in outs]
        weighted_sums(weights[:_MOST_TERMS], partial, *terms[:_MOST_TERMS])
        weighted_sums([1, *weights[_MOST_TERMS:]], outs, partial, *terms[_MOST_TERMS:])
    elif outs:
        _weighted_sums([tensor for term in terms for tensor in term], [*outs], [*weights])


def _rows_of_step(gradients: list[torch.Tensor], updated: list[torch.Tensor]) -> list[_Row]:
    count = len(gradients)
    x, *states = (updated[first : first + count] for first in range(0, len(updated), count))
    return [*zip(x, gradients, *states, strict=True)]


def _step_on_gpu(
    gradients: list[torch.Tensor], updated: list[torch.Tensor], rule: str, numbers: list[float]
) -> None:
    _launch_on_rows(RULES[rule], _rows_of_step(gradients, updated), numbers)


@functools.lru_cache(maxsize=16)
def _optimizer(name: str, **config: float) -> _engine.OptimizerRule:
    return _engine.OptimizerRule(_config.text({"optimizer": {"name": name, "config": config}}))


def _step_on_host(
    gradients: list[torch.Tensor], updated: list[torch.Tensor], rule: str, numbers: list[float]
) -> None:
    dtype = torch.promote_types(updated[0].dtype, torch.float32)

    def run(rows: list[_Row]) -> None:
        tensors = [(row[0].numel(), [*map(torch.Tensor.data_ptr, row)]) for row in rows]
        is_float64 = dtype == torch.float64
        _optimizer(rule).run_on_host(numbers, tensors, is_float64, torch.get_num_threads())

    rows = _rows_of_step(gradients, updated)
    if {one.dtype for one in (*gradients, *updated)} == {dtype}:
        run(rows)
        return
    for row in rows:  # The host's pass has no 16-bit types.
        wide = [operand.to(dtype) for operand in row]
        run([wide])
        for index in 0, *range(2, len(row)):
            row[index].copy_(wide[index])


_optimizer_step = operator(
    "optimizer_step",
    "Tensor[] gradients, Tensor(a!)[] updated, str rule, float[] numbers",
    _step_on_host,
    _step_on_gpu,
)


def optimizer_step(rule: str, numbers: list[float], rows: Sequence[_Row]) -> None:
    """Runs one of `RULES` with the numbers of its RuleOf in optim/optimizers.

    Each row has a parameter, its gradient, and the rule's states.
    """
    x, gradients, *states = zip(*rows, strict=True)
    updated = [tensor for column in (x, *states) for tensor in column]
    # The dispatcher would take as long for a tensor as the host's step for a small one.
    (_optimizer_step if x[0].is_cuda else _step_on_host)([*gradients], updated, rule, numbers)


class AccumAdamStep(NamedTuple):
    """The settings of one step, whose number counts from 1."""

    beta1: float
    beta2: float
    eps: float
    window: float
    number: float
    lr: float
    weight_decay: float


def accum_adam(step: AccumAdamStep, rows: Sequence[_Row]) -> None:
    """Makes AccumAdamW's step. Its states are b, m and v."""
    beta1, beta2, eps, window, number, lr, weight_decay = map(float, step)
    optimizer = _optimizer("accum_adamw", beta1=beta1, beta2=beta2, eps=eps, window=int(window))
    optimizer_step("accum_adam", optimizer.numbers(int(number), lr, weight_decay), rows)
