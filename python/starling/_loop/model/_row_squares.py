"""Tells from a torch optimizer's state how large the gradients are in each row of a parameter.

The engine weights rows by these row squares (optim/row_squares.h).
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import torch

from starling import _engine
from starling._loop.model._parameters import Parameters, local

# The names under which optimizers keep mean squares of the gradient, by entry or by row.
_SECOND_MOMENTS = ("exp_avg_sq", "square_avg", "sum", "variance", "row_var", "exp_avg_sq_row")
_FIRST_MOMENTS = ("exp_inf", "exp_avg", "momentum_buffer", "momentum")


def count_rows(tensor: torch.Tensor) -> int:
    return tensor.shape[0] if tensor.dim() else 1


def rows_within(elements: range, offset: int, tensor: torch.Tensor, rows: range) -> range:
    """Returns those `rows` of a tensor that are among the `elements` of a flat vector.

    The first of `rows` lies at `offset`. No range of `elements` ends within a row.
    """
    width = math.prod(tensor.shape[1:])
    first = max(elements.start - offset, 0) // width
    stop = max(elements.stop - offset, 0) // width
    return rows[first:stop]


def give_to(control: _engine.StreamControl, parts: Sequence[torch.Tensor]) -> None:
    """Hands the row squares of consecutive tensors to an engine, in one copy from the GPU."""
    if parts:
        squares = torch.cat([*parts]).to("cpu", torch.float32)
        control.set_row_squares(squares.data_ptr(), len(squares))


def _as_matrix(tensor: torch.Tensor, rows: range) -> torch.Tensor:
    selected = torch.atleast_1d(local(tensor))[rows.start : rows.stop]
    return selected.reshape(len(rows), -1)


def _is_by_row(value: object, parameter: torch.Tensor) -> bool:
    """Quantized moments, and moments in a layout of their own, are not."""
    if not isinstance(value, torch.Tensor) or not value.is_floating_point():
        return False
    values = local(value)
    is_plain = type(values) is torch.Tensor and values.layout == torch.strided
    return is_plain and count_rows(values) == count_rows(local(parameter))


def _bias_correction(state: Mapping[str, Any], group: Mapping[str, Any]) -> torch.Tensor | float:
    """Adam's second moment starts at 0, which would take the weight from a site that joins."""
    betas = group.get("betas")
    steps = state.get("step", group.get("step"))
    if not isinstance(betas, Sequence) or len(betas) < 2 or steps is None:
        return 1.0
    correction: torch.Tensor | float = 1 - betas[1] ** steps
    return correction


def _first_moments(state: Mapping[str, Any], parameter: torch.Tensor) -> Iterator[object]:
    yield from (state.get(name) for name in _FIRST_MOMENTS)
    yield parameter.grad


class RowSquares:
    """Reads the row squares of the parameters that this process holds."""

    def __init__(self, optimizer: torch.optim.Optimizer, parameters: Parameters) -> None:
        self._optimizer = optimizer
        self._parameters = parameters

    def of_rows(self, parameter: torch.Tensor, rows: range) -> torch.Tensor:
        """Takes rows of this process's shard. Where nothing is known, the result is NaN."""
        state = self._optimizer.state.get(parameter)
        if not isinstance(state, Mapping):
            state = {}
        for name in _SECOND_MOMENTS:
            if _is_by_row(state.get(name), parameter):
                _, group = self._parameters.of_worker[parameter]
                squares = _as_matrix(state[name], rows).mean(1, dtype=torch.float32)
                correction = _bias_correction(state, self._optimizer.param_groups[group])
                return squares.div_(correction).to(self._parameters.device)
        for moment in _first_moments(state, parameter):
            if isinstance(moment, torch.Tensor) and _is_by_row(moment, parameter):
                squares = _as_matrix(moment, rows).float().square().mean(1)
                return squares.to(self._parameters.device)
        device = self._parameters.device
        return torch.full([len(rows)], math.nan, dtype=torch.float32, device=device)

    def of_elements(self, elements: range, offsets: Sequence[int]) -> list[torch.Tensor]:
        """Returns them for a range of the flat vector, whose tensors begin at `offsets`."""
        parts = []
        for parameter, offset in zip(self._parameters.params, offsets, strict=True):
            values = local(parameter)
            if rows := rows_within(elements, offset, values, range(count_rows(values))):
                parts.append(self.of_rows(parameter, rows))
        return parts
