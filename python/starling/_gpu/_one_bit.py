"""The compressor one_bit on slabs that span tensors, so that many tensors cost no more launches.

A slab is a matrix with a row for each chunk, and each tensor fills up its last row with zeros. A
message is laid out alike, because a short chunk's bytes are the first ones of its full row.
"""

import functools
import itertools
import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from starling import _torch_internals
from starling._gpu import _batches
from starling._gpu._packing import from_bytes, pack, packed_bytes, to_bytes, unpack

Tensors = tuple[tuple[int, int], ...]  # the offset and the size of each in a flat vector
_MOST_STRETCH = 1.9  # as in comm/compressors/sign/one_bit.cc


def _stretch_of(centred: torch.Tensor, carried: torch.Tensor) -> torch.Tensor:
    """`carried` is the squared norm of what the means leave of each chunk."""
    squares = torch.linalg.vector_norm(centred, dim=-1, keepdim=True, dtype=torch.float64).square_()
    return torch.where(carried > 0, squares / carried, 1).clamp_(1, _MOST_STRETCH)


def encode_rows(
    rows: torch.Tensor, lengths: torch.Tensor | int, stretches: bool, padding: Sequence[slice] = ()
) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the two means of each chunk, and which of its entries are below its mean.

    The last axis holds a chunk, which has `lengths` entries. `padding` are the others, if flat.
    """
    mean = rows.sum(-1, keepdim=True, dtype=torch.float64) / lengths
    centred = rows - mean.to(rows.dtype)
    if padding:
        flat = centred.view(-1)
        _torch_internals.for_each("zero_", [flat[part] for part in padding])
    is_below = centred < 0
    below = is_below.sum(-1, keepdim=True, dtype=torch.int32)
    distances = centred.abs_().sum(-1, keepdim=True, dtype=torch.float64) / 2
    up = distances / (lengths - below).clamp_(min=1)
    down = distances / below.clamp(min=1)
    if stretches:
        stretch = _stretch_of(centred, distances * (up + down))
        up *= stretch
        down *= stretch
    means = torch.cat([mean + up, mean - down], -1).to(rows.dtype)
    return torch.where(means.isfinite().all(-1, keepdim=True), means, math.inf), is_below


def to_message(means: torch.Tensor, is_below: torch.Tensor) -> torch.Tensor:
    return torch.cat([to_bytes(means), pack(is_below.view(torch.uint8), 1)], -1)


def decode_rows(data: torch.Tensor, weight: float, length: int, dtype: torch.dtype) -> torch.Tensor:
    head = 2 * torch.finfo(dtype).bits // 8
    means = from_bytes(data[..., :head], dtype) * weight
    is_below = unpack(data[..., head:], 1, length).view(torch.bool)
    return torch.where(is_below, means[..., 1:], means[..., :1])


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
    lengths: torch.Tensor | None  # of the rows, on the host; None if all are full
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
    lengths: list[int] = []
    sent = 0
    for offset, count in cuts:
        row = len(lengths)
        full_rows, rest = divmod(count, chunk)
        size = full_rows * row_bytes + (head + packed_bytes(rest, 1) if rest else 0)
        in_rows = slice(row * chunk, row * chunk + count)
        bytes_in_rows = slice(row * row_bytes, row * row_bytes + size)
        elements = slice(offset, offset + count)
        runs.append(_Run(elements, in_rows, bytes_in_rows, slice(sent, sent + size)))
        sent += size
        lengths.extend(itertools.repeat(chunk, full_rows))
        if rest:
            lengths.append(rest)
            padding.append(slice(in_rows.stop, len(lengths) * chunk))
    on_host = None
    if padding:
        on_host = torch.tensor(lengths, dtype=torch.int32, device="cpu")[:, None]
    return _Slab(runs, padding, len(lengths), on_host, slice(first_byte, first_byte + sent))


@functools.lru_cache(maxsize=1024)
def _slabs(tensors: Tensors, chunk: int, item_size: int, most: int) -> list[_Slab]:
    slabs: list[_Slab] = []
    for cuts in _cut_into_runs(tensors, chunk, max(1, most // chunk)):
        first_byte = slabs[-1].bytes.stop if slabs else 0
        slabs.append(_lay_out(cuts, chunk, 2 * item_size, first_byte))
    return slabs


def _rows_of(slab: _Slab, values: torch.Tensor, chunk: int) -> torch.Tensor:
    if len(slab.runs) == 1 and not slab.padding:
        return values[slab.runs[0].elements].view(-1, chunk)
    flat = values.new_empty(slab.rows * chunk)
    if slab.padding:
        _torch_internals.for_each("zero_", [flat[part] for part in slab.padding])
    targets = [flat[run.in_rows] for run in slab.runs]
    _batches.copy_all(targets, [values[run.elements] for run in slab.runs])
    return flat.view(-1, chunk)


def _accumulate(operation: str, slab: _Slab, values: torch.Tensor, rows: torch.Tensor) -> None:
    flat = rows.view(-1)
    targets = [values[run.elements] for run in slab.runs]
    _torch_internals.for_each(operation, targets, [flat[run.in_rows] for run in slab.runs])


def _encode_slab(
    slab: _Slab, values: torch.Tensor, message: torch.Tensor, chunk: int, stretches: bool
) -> None:
    lengths = chunk if slab.lengths is None else _batches.upload(slab.lengths, values.device)
    means, is_below = encode_rows(_rows_of(slab, values, chunk), lengths, stretches, slab.padding)
    data = to_message(means, is_below).view(-1)
    if slab.padding:
        data = torch.cat([data[run.bytes_in_rows] for run in slab.runs])
    message[slab.bytes].copy_(data, non_blocking=True)
    _accumulate("sub_", slab, values, torch.where(is_below, means[:, 1:], means[:, :1]))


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


def add_decoded(
    tensors: Tensors,
    terms: Sequence[tuple[float, torch.Tensor]],
    out: torch.Tensor,
    chunk: int,
    most: int,
) -> None:
    row_bytes = 2 * out.element_size() + packed_bytes(chunk, 1)
    for slab in _slabs(tensors, chunk, out.element_size(), most):
        for weight, message in terms:
            data = message[slab.bytes].to(out.device, non_blocking=True)
            if slab.padding:  # What it decodes to is never used.
                padded = data.new_empty(slab.rows * row_bytes)
                targets = [padded[run.bytes_in_rows] for run in slab.runs]
                _batches.copy_all(targets, [data[run.bytes] for run in slab.runs])
                data = padded
            rows = decode_rows(data.view(-1, row_bytes), weight, chunk, out.dtype)
            _accumulate("add_", slab, out, rows)
