"""Numbers as the bytes of a message (comm/compressors/codes.h), along the last axis of a tensor."""

import math

import torch
from torch.nn import functional

from starling._base.gpu import _constants

# A product with it has the lowest bit of each of a word's bytes in its highest byte.
_GATHERING_FACTOR = 0x0102040810204080


def scalar(number: int) -> torch.Tensor:
    """Returns an operand that stays on the host, and costs the GPU no operation."""
    return torch.tensor(number, device="cpu")


def to_bytes(values: torch.Tensor) -> torch.Tensor:
    return values.contiguous().view(-1).view(torch.uint8).view(*values.shape[:-1], -1)


def from_bytes(data: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
    aligned = data.clone(memory_format=torch.contiguous_format)
    return aligned.view(-1).view(dtype).view(*data.shape[:-1], -1)


def view_bytes_as(data: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
    """As `from_bytes` for a floating-point type, but copies only what is not aligned."""
    *outer_strides, last_stride = data.stride()
    offsets = data.storage_offset(), *outer_strides
    size = torch.finfo(dtype).bits // 8
    is_aligned = last_stride == 1 and not any(offset % size for offset in offsets)
    return data.view(dtype) if is_aligned else from_bytes(data, dtype)


def packed_bytes(count: int, bits: int) -> int:
    return (count * bits + 7) // 8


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
    return data[..., : packed_bytes(codes.shape[-1], bits)]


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


def pack_flags(flags: torch.Tensor) -> torch.Tensor:
    """As `pack` with one bit, in one launch. The booleans must be a tensor of their own."""
    words = _groups(flags.view(torch.uint8), 8).contiguous().view(torch.int64)
    return (words * _GATHERING_FACTOR).view(torch.uint8)[..., -1]


def unpack_flags(data: torch.Tensor, count: int) -> torch.Tensor:
    masks = _constants.vector(tuple(1 << bit for bit in range(8)), torch.uint8, data.device)
    return (data[..., None] & masks).bool().flatten(-2)[..., :count]
