"""Averages the workers' weights by sending their differences from the outer model in few bits.

A difference is rounded to one of seven levels, on a scale that all workers share for each block.
Several levels are packed into one float64, with room for the sum of all workers' levels. So an
ordinary all-reduce adds them exactly, and gives every worker the same bits.
"""

from collections.abc import Callable

import torch
from torch.nn import functional

from starling._base.gpu._packing import scalar

_LEVELS = 3  # on each side of 0
_BLOCK = 256
_BLOCKS_AT_ONCE = 1 << 12
_EXACT_BITS = 52

SumOverWorkers = Callable[[torch.Tensor], object]  # all-reduces float64 values on the host in place


def _differences(x: torch.Tensor, anchor: torch.Tensor) -> torch.Tensor:
    differences = x - anchor.to(x.device)
    return functional.pad(differences, (0, -len(x) % _BLOCK)).view(-1, _BLOCK)


def _agree_on_steps(
    parts: list[tuple[torch.Tensor, torch.Tensor]], add_up: SumOverWorkers
) -> torch.Tensor:
    """Returns the distance between the levels of each block, from a soft maximum over workers."""
    largest = torch.cat([_differences(*part).abs().amax(1) for part in parts])
    powers = largest.to("cpu", torch.float64).square().square().square()
    add_up(powers)
    return powers.sqrt().sqrt().sqrt() / _LEVELS


def _shifts(bits: int, device: torch.device) -> torch.Tensor:
    return torch.arange(_EXACT_BITS // bits, device=device) * bits


def _pack(differences: torch.Tensor, steps: torch.Tensor, bits: int) -> torch.Tensor:
    in_steps = differences / steps.to(differences.device, differences.dtype)[:, None]
    codes = in_steps.nan_to_num_(0).round_().clamp_(-_LEVELS, _LEVELS).add_(_LEVELS).long()
    shifts = _shifts(bits, codes.device)
    words = functional.pad(codes.view(-1), (0, -codes.numel() % len(shifts))).view(-1, len(shifts))
    return (words << shifts).sum(1).to("cpu", torch.float64)


def _unpack(words: torch.Tensor, bits: int, blocks: int, device: torch.device) -> torch.Tensor:
    codes = words.to(device, torch.int64)[:, None] >> _shifts(bits, device)
    return codes.bitwise_and_(scalar((1 << bits) - 1)).view(-1)[: blocks * _BLOCK].view(-1, _BLOCK)


def average(x: torch.Tensor, anchor: torch.Tensor, workers: int, add_up: SumOverWorkers) -> None:
    """Replaces x by about the mean of at most `workers` vectors. Their anchors must be equal."""
    size = _BLOCKS_AT_ONCE * _BLOCK
    parts = [*zip(x.split(size), anchor.split(size), strict=True)]
    steps = _agree_on_steps(parts, add_up).split(_BLOCKS_AT_ONCE)
    bits = (2 * _LEVELS * workers).bit_length()
    packed = [
        _pack(_differences(*part), step, bits) for part, step in zip(parts, steps, strict=True)
    ]
    sums = torch.cat([*packed, torch.ones(1, dtype=torch.float64, device="cpu")])
    add_up(sums)
    counted = int(sums[-1])
    if counted == 1:  # The others are lost.
        return
    by_part = sums[:-1].split([*map(len, packed)])
    for (weights, outer), step, words in zip(parts, steps, by_part, strict=True):
        levels = _unpack(words, bits, len(step), x.device).sub_(counted * _LEVELS).to(x.dtype)
        mean = levels.mul_((step / counted).to(x.device, x.dtype)[:, None])
        torch.add(outer.to(x.device), mean.view(-1)[: len(weights)], out=weights)
