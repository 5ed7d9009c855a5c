"""The compressor one_bit on slabs that span tensors, so that many tensors cost no more launches.

A slab is a matrix with a row for each chunk, and each tensor fills up its last row with zeros. A
message is laid out alike, because a short chunk's bytes are the first ones of its full row.
"""

import functools
import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._base.gpu import _batches, _constants
from starling._base.gpu._packing import (
    pack_flags,
    packed_bytes,
    to_bytes,
    unpack_flags,
    view_bytes_as,
)

Tensors = tuple[tuple[int, int], ...]  # the offset and the size of each in a flat vector
_MOST_STRETCH = 1.9  # as in comm/compressors/sign/one_bit.cc
_MESSAGES_AT_ONCE = 4  # The flags of so many take as much memory as a slab.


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


def _sizes_on_host(lengths: Sequence[int]) -> torch.Tensor:
    """Returns for each chunk its length, twice its length, and 0."""
    sizes = torch.tensor(lengths, dtype=torch.float64, device="cpu")
    return torch.stack([sizes, 2 * sizes, torch.zeros_like(sizes)], -1)


def _sizes_of_full_rows(length: int, device: torch.device) -> torch.Tensor:
    return _constants.kept(("sizes", length), device, lambda: _sizes_on_host([length])[0])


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


class _Run(NamedTuple):
    """Consecutive elements of which only the last chunk may be short."""

    elements: slice  # of the flat vector
    in_rows: slice  # of the flattened slab
    bytes_in_rows: slice  # of its flattened message
    bytes: slice  # of the message as it is sent, from the slab's first byte


class _Slab(NamedTuple):
    """Where the rows of one slab come from."""

    runs: list[_Run]
    padding: list[slice]
    rows: int
    bytes: slice  # of the whole message


def _cut_into_runs(tensors: Tensors, chunk: int, most_rows: int) -> Iterator[list[list[int]]]:
    """Yields the offset and the size of the runs of each slab."""
    runs: list[list[int]] = []
    free_rows = most_rows
    for first, size in tensors:
        offset = first
        while offset < first + size:
            if not free_rows:
                yield runs
                runs = []
                free_rows = most_rows
            count = min(first + size - offset, free_rows * chunk)
            if runs and sum(runs[-1]) == offset and runs[-1][1] % chunk == 0:
                runs[-1][1] += count
            else:
                runs.append([offset, count])
            free_rows -= -(-count // chunk)
            offset += count
    if runs:
        yield runs


def _lay_out(cuts: list[list[int]], chunk: int, head: int, first_byte: int) -> _Slab:
    row_bytes = head + packed_bytes(chunk, 1)
    runs = []
    padding = []
    row = 0
    sent = 0
    for offset, count in cuts:
        full_rows, rest = divmod(count, chunk)
        size = full_rows * row_bytes + (head + packed_bytes(rest, 1) if rest else 0)
        in_rows = slice(row * chunk, row * chunk + count)
        bytes_in_rows = slice(row * row_bytes, row * row_bytes + size)
        elements = slice(offset, offset + count)
        runs.append(_Run(elements, in_rows, bytes_in_rows, slice(sent, sent + size)))
        sent += size
        row += full_rows + (rest > 0)
        if rest:
            padding.append(slice(in_rows.stop, row * chunk))
    return _Slab(runs, padding, row, slice(first_byte, first_byte + sent))


@functools.lru_cache(maxsize=1024)
def _slabs(tensors: Tensors, chunk: int, item_size: int, most: int) -> list[_Slab]:
    slabs: list[_Slab] = []
    for cuts in _cut_into_runs(tensors, chunk, max(1, most // chunk)):
        first_byte = slabs[-1].bytes.stop if slabs else 0
        slabs.append(_lay_out(cuts, chunk, 2 * item_size, first_byte))
    return slabs


def _sizes_of(slab: _Slab, chunk: int, device: torch.device) -> torch.Tensor:
    if not slab.padding:
        return _sizes_of_full_rows(chunk, device)
    ends = tuple(part.start for part in slab.padding)

    def on_host() -> torch.Tensor:
        lengths = [chunk] * slab.rows
        for end in ends:
            lengths[end // chunk] = end % chunk
        return _sizes_on_host(lengths)

    return _constants.kept(("sizes", chunk, slab.rows, ends), device, on_host)


def _wide_rows_of(slab: _Slab, values: torch.Tensor, chunk: int) -> torch.Tensor:
    flat = values.new_empty(slab.rows * chunk, dtype=torch.float64)
    targets = [flat[run.in_rows] for run in slab.runs]
    sources = [values[run.elements] for run in slab.runs]
    for part in slab.padding:
        targets.append(flat[part])
        sources.append(_constants.zeros(chunk, values.dtype, values.device)[: len(targets[-1])])
    _batches.copy_all(targets, sources)
    return flat.view(-1, chunk)


def _accumulate(operation: str, slab: _Slab, values: torch.Tensor, rows: torch.Tensor) -> None:
    flat = rows.view(-1)
    targets = [values[run.elements] for run in slab.runs]
    _torch_internals.for_each(operation, targets, [flat[run.in_rows] for run in slab.runs])


def _encode_slab(
    slab: _Slab, values: torch.Tensor, message: torch.Tensor, chunk: int, stretches: bool
) -> None:
    sizes = _sizes_of(slab, chunk, values.device)
    centred = _centre(_wide_rows_of(slab, values, chunk), sizes, values.dtype)
    if slab.padding:
        flat = centred.values.view(-1)
        _torch_internals.for_each("zero_", [flat[part] for part in slab.padding])
    means, is_below = _split_at_mean(centred, sizes, stretches)
    data = _to_message(means, is_below).view(-1)
    if slab.padding:
        data = torch.cat([data[run.bytes_in_rows] for run in slab.runs])
    message[slab.bytes].copy_(data, non_blocking=True)
    _accumulate("sub_", slab, values, _decoded(means, is_below))


def encode_and_subtract(
    tensors: Tensors,
    values: torch.Tensor,
    message: torch.Tensor,
    chunk: int,
    stretches: bool,
    most: int,
) -> None:
    """`most` are the elements of a slab. A message on the host is complete once the stream is."""
    for slab in _slabs(tensors, chunk, values.element_size(), most):
        _encode_slab(slab, values, message, chunk, stretches)


def _messages_in_rows(
    slab: _Slab, messages: Sequence[torch.Tensor], row_bytes: int, device: torch.device
) -> torch.Tensor:
    """Leaves the padding undefined, because what that decodes to is never used."""
    data = torch.empty(len(messages), slab.rows * row_bytes, dtype=torch.uint8, device=device)
    targets = []
    sources = []
    for of_message, message in zip(data, messages, strict=True):
        if slab.padding:
            sent = message[slab.bytes].to(device, non_blocking=True)
            targets += [of_message[run.bytes_in_rows] for run in slab.runs]
            sources += [sent[run.bytes] for run in slab.runs]
        else:
            of_message.copy_(message[slab.bytes], non_blocking=True)
    _batches.copy_all(targets, sources)
    return data.view(len(messages), slab.rows, row_bytes)


def _add_slab(
    slab: _Slab, terms: Sequence[tuple[float, torch.Tensor]], out: torch.Tensor, chunk: int
) -> None:
    row_bytes = 2 * out.element_size() + packed_bytes(chunk, 1)
    data = _messages_in_rows(slab, [message for _, message in terms], row_bytes, out.device)
    means, is_below = _parse(data, chunk, out.dtype)
    weighted = {weight: means * weight for weight in {weight for weight, _ in terms}}
    for index, (weight, _) in enumerate(terms):
        _accumulate("add_", slab, out, _decoded(weighted[weight][index], is_below[index]))


def add_decoded(
    tensors: Tensors,
    terms: Sequence[tuple[float, torch.Tensor]],
    out: torch.Tensor,
    chunk: int,
    most: int,
) -> None:
    for slab in _slabs(tensors, chunk, out.element_size(), most):
        for first in range(0, len(terms), _MESSAGES_AT_ONCE):
            _add_slab(slab, terms[first : first + _MESSAGES_AT_ONCE], out, chunk)
