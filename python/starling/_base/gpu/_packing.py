"""Numbers as the bytes of a message (comm/compressors/codes.h), along the last axis of a tensor."""

import math

import torch
from torch.nn import functional


def scalar(number: int) -> torch.Tensor:
    """Returns an operand that stays on the host, and costs the GPU no operation."""
    return torch.tensor(number, device="cpu")


def to_bytes(values: torch.Tensor) -> torch.Tensor:
    return values.contiguous().view(-1).view(torch.uint8).view(*values.shape[:-1], -1)


def from_bytes(data: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
    aligned = data.clone(memory_format=torch.contiguous_format)
    return aligned.view(-1).view(dtype).view(*data.shape[:-1], -1)


def _groups(values: torch.Tensor, size: int) -> torch.Tensor:
    if missing := -values.shape[-1] % size:
        values = functional.pad(values, (0, missing))
    return values.unflatten(-1, (-1, size))


def _shifts(bits: int, device: torch.device) -> torch.Tensor:
    """Returns where each code begins in the shortest run of codes that fills whole bytes."""
    end = math.lcm(bits, 8)
    return torch.arange(0, end, bits, dtype=torch.uint8 if end == 8 else torch.int64, device=device)


def pack(codes: torch.Tensor, bits: int) -> torch.Tensor:
    """Packs uint8 codes of `bits` bits each into bytes."""
    if bits == 8:
        return codes
    shifts = _shifts(bits, codes.device)
    runs = (_groups(codes, len(shifts)) << shifts).sum(-1, keepdim=True, dtype=shifts.dtype)
    data = to_bytes(runs)[..., : len(shifts) * bits // 8].flatten(-2)
    return data[..., : (codes.shape[-1] * bits + 7) // 8]


def unpack(data: torch.Tensor, bits: int, count: int) -> torch.Tensor:
    """Returns `count` codes as uint8."""
    if bits == 8:
        return data
    shifts = _shifts(bits, data.device)
    runs = _groups(data, len(shifts) * bits // 8)
    if runs.shape[-1] > 1:
        runs = from_bytes(functional.pad(runs, (0, 8 - runs.shape[-1])), torch.int64)
    codes = (runs >> shifts).bitwise_and_(scalar((1 << bits) - 1))
    return codes.to(torch.uint8).flatten(-2)[..., :count]
