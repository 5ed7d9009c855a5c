"""The compressor one_bit in torch's operations, on a matrix with a row for each chunk."""

import math
from typing import NamedTuple

import torch

from starling._base.gpu import _constants
from starling._base.gpu._packing import pack_flags, to_bytes, unpack_flags, view_bytes_as

_MOST_STRETCH = 1.9  # as in comm/compressors/sign/one_bit.cc


class _Centred(NamedTuple):
    """Chunks without their means."""

    values: torch.Tensor
    mean: torch.Tensor  # in float64


def _stretch_of(
    centred: torch.Tensor, distances: torch.Tensor, divisors: torch.Tensor
) -> torch.Tensor:
    squares = torch.linalg.vector_norm(centred, dim=-1, keepdim=True, dtype=torch.float64).square_()
    # The squared norm of what the means leave of each chunk.
    carried = (distances / divisors).abs_().sum(-1, keepdim=True).mul_(distances / 2)
    return torch.where(carried > 0, squares / carried, 1).clamp_(1, _MOST_STRETCH)


def _sizes_of_full_rows(length: int, device: torch.device) -> torch.Tensor:
    """Returns a chunk's length, twice its length, and 0."""
    return _constants.vector((length, 2 * length, 0), torch.float64, device)


def _centre(wide: torch.Tensor, sizes: torch.Tensor, dtype: torch.dtype) -> _Centred:
    """The last axis of `wide` holds a chunk, in float64."""
    mean = wide.sum(-1, keepdim=True).div_(sizes[..., :1])
    values = torch.empty(wide.shape, dtype=dtype, device=wide.device)
    return _Centred(torch.sub(wide, mean.to(dtype), out=values), mean)


def _split_at_mean(
    centred: _Centred, sizes: torch.Tensor, stretches: bool
) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the two means of each chunk, and which of its entries are below its mean."""
    values, mean = centred
    is_below = values < 0
    below = is_below.sum(-1, keepdim=True, dtype=torch.int32)
    distances = torch.linalg.vector_norm(values, 1, dim=-1, keepdim=True, dtype=torch.float64)
    # Each side has half of the distances. So they are divided by twice the entries above the mean,
    # and by minus twice those below it. An empty side counts as one entry.
    least = _constants.vector((2, -math.inf), torch.float64, values.device)
    most = _constants.vector((math.inf, -2), torch.float64, values.device)
    divisors = torch.sub(sizes[..., 1:], below, alpha=2).clamp_(least, most)
    if stretches:
        distances *= _stretch_of(values, distances, divisors)
    means = torch.empty(divisors.shape, dtype=values.dtype, device=values.device)
    torch.addcdiv(mean, distances, divisors, out=means)
    # An entry that is not finite has made both means NaN.
    return means.nan_to_num_(nan=math.inf, posinf=math.inf), is_below


def _to_message(means: torch.Tensor, is_below: torch.Tensor) -> torch.Tensor:
    return torch.cat([to_bytes(means), pack_flags(is_below)], -1)


def encode_rows(rows: torch.Tensor, stretches: bool) -> torch.Tensor:
    """Returns the message of each chunk, which is the last axis."""
    sizes = _sizes_of_full_rows(rows.shape[-1], rows.device)
    centred = _centre(rows.double(), sizes, rows.dtype)
    return _to_message(*_split_at_mean(centred, sizes, stretches))


def _parse(
    data: torch.Tensor, length: int, dtype: torch.dtype
) -> tuple[torch.Tensor, torch.Tensor]:
    """Undoes `_to_message`."""
    head = 2 * torch.finfo(dtype).bits // 8
    return view_bytes_as(data[..., :head], dtype), unpack_flags(data[..., head:], length)


def _decoded(means: torch.Tensor, is_below: torch.Tensor) -> torch.Tensor:
    return torch.where(is_below, means[..., 1:], means[..., :1])


def decode_rows(data: torch.Tensor, weight: float, length: int, dtype: torch.dtype) -> torch.Tensor:
    means, is_below = _parse(data, length, dtype)
    return _decoded(means * weight, is_below)
