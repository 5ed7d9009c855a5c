"""Tells from a torch optimizer's state how large the gradients are in each row of a parameter.

The engine weights rows by these row squares (optim/row_squares.h).
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import torch

from starling import _engine
from starling._base import _torch_internals
from starling._base.gpu import _batches, _device
from starling._model import _optimizer_kinds
from starling._model._parameters import Parameters, local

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


def give_to(
    control: _engine.StreamControl,
    parts: Sequence[torch.Tensor],
    divisors: Sequence[float] = (),
) -> None:
    """Hands the row squares of consecutive tensors to an engine, which waits for them last.

    The host divides each part by its divisor, if there are any.
    """
    if not parts:
        return
    counts = [len(part) for part in parts]
    joined = torch.cat([*parts]) if len(parts) > 1 else parts[0]
    download = _batches.Download(joined.float())
    squares = torch.empty(sum(counts), dtype=torch.float32, device="cpu")

    def await_address() -> int:
        squares.copy_(download.result())
        if divisors:
            _torch_internals.for_each("div_", [*squares.split(counts)], [*divisors])
        return squares.data_ptr()

    control.set_row_squares(await_address, len(squares))


def _as_matrix(tensor: torch.Tensor, rows: range) -> torch.Tensor:
    values = local(tensor)
    if len(rows) < count_rows(values):
        values = values[rows.start : rows.stop]
    return values if values.dim() == 2 else values.reshape(len(rows), -1)


def _is_by_row(value: object, parameter: torch.Tensor) -> bool:
    """Quantized moments, and moments in a layout of their own, are not."""
    if not isinstance(value, torch.Tensor) or not value.is_floating_point():
        return False
    values = local(value)
    is_plain = type(values) is torch.Tensor and values.layout == torch.strided
    return is_plain and count_rows(values) == count_rows(local(parameter))


class _Moments(NamedTuple):
    """What an optimizer knows about some rows."""

    matrix: torch.Tensor
    is_squared: bool
    decay: float = 0  # Adam's second beta
    steps: torch.Tensor | float = 1


def _bias_corrections(moments: Sequence[_Moments]) -> list[float]:
    """Adam's second moment starts at 0, which would take the weight from a site that joins."""

    def is_on_gpu(steps: object) -> bool:
        return isinstance(steps, torch.Tensor) and _device.is_gpu(steps.device)

    on_gpu = [torch.as_tensor(one.steps).reshape(()) for one in moments if is_on_gpu(one.steps)]
    fetched = iter(torch.stack(on_gpu).tolist() if on_gpu else ())
    steps = [next(fetched) if is_on_gpu(one.steps) else float(one.steps) for one in moments]
    corrections = (1 - one.decay**count for one, count in zip(moments, steps, strict=True))
    return [correction or math.nan for correction in corrections]


def _row_means(matrix: torch.Tensor, is_squared: bool) -> torch.Tensor:
    squares = matrix if is_squared else matrix.float().square()
    return squares.mean(1, dtype=torch.float32)


def _mean_squares(moments: Sequence[_Moments]) -> list[torch.Tensor]:
    """On a GPU, matrices of one width and type are reduced together.

    A result may share the optimizer's memory.
    """
    kinds: dict[object, list[int]] = {}
    found: dict[int, torch.Tensor] = {}
    for index, (matrix, is_squared, *_) in enumerate(moments):
        if is_squared and matrix.shape[1] == 1:
            found[index] = matrix.squeeze(1).float()
        elif _device.is_gpu(matrix.device):
            kinds.setdefault((matrix.shape[1], matrix.dtype, is_squared), []).append(index)
        else:
            found[index] = _row_means(matrix, is_squared)
    for indices in kinds.values():
        for slab in _batches.slabs(indices, lambda i: moments[i].matrix.numel(), _device.chunk()):
            matrices = [moments[index].matrix for index in slab]
            joined = torch.cat(matrices) if len(slab) > 1 else matrices[0]
            means = _row_means(joined, moments[slab[0]].is_squared).split([*map(len, matrices)])
            found.update(zip(slab, means, strict=True))
    return [found[index] for index in range(len(moments))]


def _first_moments(state: Mapping[str, Any], parameter: torch.Tensor) -> Iterator[object]:
    yield from (state.get(name) for name in _FIRST_MOMENTS)
    yield parameter.grad


class RowSquares:
    """Reads the row squares of the parameters that this process holds."""

    def __init__(self, optimizer: torch.optim.Optimizer, parameters: Parameters) -> None:
        self._optimizer = optimizer
        self._parameters = parameters
        self._rows_of_turns: dict[range, list[tuple[torch.Tensor, range]]] = {}

    def _unknown(self, rows: range) -> _Moments:
        squares = torch.full([len(rows), 1], math.nan, device=self._parameters.device)
        return _Moments(squares, is_squared=True)

    def _moments(self, parameter: torch.Tensor, rows: range) -> _Moments:
        _, number = self._parameters.of_worker[parameter]
        group = self._optimizer.param_groups[number]
        if _optimizer_kinds.chooses_own_rate(group):
            return self._unknown(rows)  # Its moments hold that rate, which differs between workers.
        state = self._optimizer.state.get(parameter)
        if not isinstance(state, Mapping):
            state = {}
        for name in _SECOND_MOMENTS:
            if _is_by_row(state.get(name), parameter):
                matrix = _as_matrix(state[name], rows)
                betas = group.get("betas")
                steps = state.get("step", group.get("step"))
                if not isinstance(betas, Sequence) or len(betas) < 2 or steps is None:
                    return _Moments(matrix, is_squared=True)
                count = local(steps) if isinstance(steps, torch.Tensor) else steps
                return _Moments(matrix, True, float(betas[1]), count)
        for moment in _first_moments(state, parameter):
            if isinstance(moment, torch.Tensor) and _is_by_row(moment, parameter):
                return _Moments(_as_matrix(moment, rows), is_squared=False)
        return self._unknown(rows)

    def _uncorrected(
        self, wanted: Sequence[tuple[torch.Tensor, range]]
    ) -> tuple[list[torch.Tensor], list[float]]:
        """Returns the mean squares, and their divisors."""
        moments = [self._moments(parameter, rows) for parameter, rows in wanted]
        squares = [one.to(self._parameters.device) for one in _mean_squares(moments)]
        return squares, _bias_corrections(moments)

    def of_rows(self, wanted: Sequence[tuple[torch.Tensor, range]]) -> list[torch.Tensor]:
        """Takes parameters, each with rows of this process's shard. What is unknown gives NaN."""
        if not wanted:
            return []
        parts, divisors = self._uncorrected(wanted)
        squares = [*torch.cat(parts).split([*map(len, parts)])]
        _torch_internals.for_each("div_", squares, divisors)
        return squares

    def give_elements_to(
        self, control: _engine.StreamControl, elements: range, offsets: Sequence[int]
    ) -> None:
        """Takes a range of the flat vector, whose tensors begin at `offsets`."""
        if elements not in self._rows_of_turns:
            self._rows_of_turns[elements] = self._rows_among(elements, offsets)
        give_to(control, *self._uncorrected(self._rows_of_turns[elements]))

    def _rows_among(
        self, elements: range, offsets: Sequence[int]
    ) -> list[tuple[torch.Tensor, range]]:
        wanted: list[tuple[torch.Tensor, range]] = []
        for parameter, offset in zip(self._parameters.params, offsets, strict=True):
            values = local(parameter)
            if rows := rows_within(elements, offset, values, range(count_rows(values))):
                wanted.append((parameter, rows))
        return wanted
