"""The engine's weighted sum of vectors, in few passes or with the CPU's rounding."""

from collections.abc import Sequence

import torch

from starling._base.gpu import _constants

_Term = tuple[float, torch.Tensor]


def _is_same(first: torch.Tensor, second: torch.Tensor) -> bool:
    return first.data_ptr() == second.data_ptr()


def in_few_passes(weights: list[float], out: torch.Tensor, sources: Sequence[torch.Tensor]) -> bool:
    """Makes one pass for each source after the first. Returns False if it needs a temporary."""
    terms = list(zip(weights, sources, strict=True))
    # A source that is also `out` must be read first, before it is overwritten.
    terms.sort(key=lambda term: not _is_same(term[1], out))
    (total, first), *others = terms
    if out.element_size() < 4 or any(_is_same(values, out) for _, values in others):
        return False
    if first.dtype != out.dtype:
        first = out.copy_(first)
    is_mean = min(weights) > 0 and abs(sum(weights) - 1) < 1e-12
    if others and is_mean and all(values.dtype == out.dtype for _, values in others):
        for weight, values in others:
            total += weight
            first = torch.lerp(first, values, weight / total, out=out)
        return True
    if others and others[0][0] == 1:
        _, unweighted = others.pop(0)
        first = torch.add(unweighted, first, alpha=total, out=out)
    elif total != 1 or not others:
        first = torch.mul(first, total, out=out)
    for weight, values in others:
        first = torch.add(first, values, alpha=weight, out=out)
    return True


def in_place_as_on_cpu(
    weights: list[float], out: torch.Tensor, sources: Sequence[torch.Tensor]
) -> bool:
    """Returns False unless it can do without a temporary.

    A fused multiplication by 1 or -1 rounds as a separate one does.
    """
    if len(sources) == 1 and sources[0].dtype == torch.float32 and out.dtype == torch.bfloat16:
        torch.mul(sources[0], weights[0], out=out)
        return True
    if len(sources) > 2 or out.element_size() < 4:
        return False
    terms = sorted(
        zip(weights, sources, strict=True),
        key=lambda term: (not _is_same(term[1], out), abs(term[0]) == 1),
    )
    (weight, first), *others = terms
    if first.dtype != out.dtype:
        return False
    if any(abs(other) != 1 or _is_same(values, out) for other, values in others):
        return False
    if weight != 1 or not others:
        first = torch.mul(first, weight, out=out)
    for sign, values in others:
        torch.add(first, values, alpha=sign, out=out)
    return True


def _product(term: _Term, dtype: torch.dtype) -> torch.Tensor:
    weight, values = term
    if values.element_size() >= torch.finfo(dtype).bits // 8:
        return values.to(dtype) * weight
    # Adding -0 changes no value, but makes the one kernel compute in the wider type.
    return torch.add(_constants.vector((-0.0,), dtype, values.device), values, alpha=weight)


def as_on_cpu(weights: list[float], out: torch.Tensor, sources: Sequence[torch.Tensor]) -> None:
    """Adds in the CPU's order, and rounds each product. It needs temporaries of the same size."""
    wide = torch.promote_types(out.dtype, torch.float32)
    first, *others = zip(weights, sources, strict=True)
    is_temporary = first[0] != 1 or first[1].dtype != wide
    total = _product(first, wide) if is_temporary else first[1]
    if not others:
        out.copy_(total)
    for number, (weight, values) in enumerate(others, 1):
        is_sign = abs(weight) == 1 and values.element_size() <= total.element_size()
        addend = values if is_sign else _product((weight, values), wide)
        target = total if is_temporary else torch.empty_like(total)
        is_temporary = True
        if number == len(others):
            target = out
        total = torch.add(total, addend, alpha=weight if is_sign else 1, out=target)
