"""The compressor hadamard in torch's operations (comm/compressors/hadamard has the equations).

Decoding gives the host's bits on every GPU, so replicas stay equal. Encoding adds in another order.
"""

import functools
import math
from collections.abc import Iterator, Sequence

import torch

from starling._base import _torch_internals
from starling._base.gpu import _batches, _constants, _philox
from starling._base.gpu._packing import from_bytes, pack, scalar, to_bytes, unpack
from starling._base.gpu._philox import Stream

BLOCK = 256
SLAB = 1 << 23  # So many entries are taken at a time, which bounds the temporaries.
_ROWS = 8
_COLUMNS = BLOCK // _ROWS
_LEVEL_DISTANCE = {1: 1.596, 2: 0.9957, 3: 0.586, 4: 0.3352, 8: 0.0308}
_LEAST_NORM = 2.0**-120  # Below it, the factor to the levels would overflow float32.

Tensors = Sequence[tuple[int, int]]  # each an offset and a size
Terms = Sequence[tuple[float, torch.Tensor]]  # each a weight and a message


def block_bytes(bits: int, dtype: torch.dtype) -> int:
    return max(4, torch.finfo(dtype).bits // 8) + _COLUMNS * bits


def _draw_signs(stream: Stream, dtype: torch.dtype, device: torch.device) -> torch.Tensor:
    words = _philox.words(stream, torch.arange(2, device=device)[None])
    flips = (words[..., None] >> torch.arange(32, device=device)) & scalar(1)
    return (1 - 2 * flips).to(dtype).view(-1, 1, BLOCK)


@functools.lru_cache(maxsize=2)
def _uploaded_signs(stream: Stream, dtype: torch.dtype, device: torch.device) -> torch.Tensor:
    return _batches.upload(_draw_signs(stream, dtype, torch.device("cpu")), device)


def _signs(stream: Stream, like: torch.Tensor) -> torch.Tensor:
    draw = _draw_signs if isinstance(stream[0], torch.Tensor) else _uploaded_signs
    return draw(stream, like.dtype, like.device)


def _rotated(blocks: torch.Tensor) -> torch.Tensor:
    """Makes the host's butterflies. A matrix product would add in an order of the GPU's choice."""
    plus_minus = _constants.vector((1.0, -1.0), blocks.dtype, blocks.device)[:, None]
    for level in range(int(math.log2(BLOCK))):
        pairs = blocks.view(-1, 2, 1 << level)
        blocks = torch.addcmul(pairs[:, :1], plus_minus, pairs[:, 1:]).view(blocks.shape)
    return blocks


def encode(blocks: torch.Tensor, bits: int, stream: Stream) -> torch.Tensor:
    """Takes blocks by vector, and returns the bytes of each."""
    distance = _LEVEL_DISTANCE[bits]
    half = 1 << (bits - 1)
    norms = torch.linalg.vector_norm(blocks, dim=-1, keepdim=True, dtype=torch.float64)
    units = norms.clamp(min=_LEAST_NORM).mul_(distance).to(blocks.dtype)
    y = _rotated(blocks * _signs(stream, blocks)).div_(units)
    levels = y.floor().clamp_(-half, half - 1).add_(0.5)
    products = y.mul_(levels).sum(-1, keepdim=True)
    scales = (units / distance**2).div_(products).nan_to_num_(math.inf, math.inf)
    scales.masked_fill_(norms < _LEAST_NORM, 0)
    codes = levels.add_(half - 0.5).to(torch.uint8).unflatten(-1, (_ROWS, _COLUMNS))
    planes = pack(codes.transpose(-1, -2), bits).transpose(-1, -2)
    return torch.cat([to_bytes(scales), planes.flatten(-2)], -1)


def decode(terms: Terms, bits: int, stream: Stream, dtype: torch.dtype) -> torch.Tensor:
    """Takes messages in the form of `encode`, and returns the blocks of their weighted sum."""
    head = torch.finfo(dtype).bits // 8
    data = torch.stack([message for _, message in terms])
    planes = data[..., head:].unflatten(-1, (bits, _COLUMNS))
    codes = unpack(planes.transpose(-1, -2), bits, _ROWS).transpose(-1, -2)
    levels = codes.to(dtype, memory_format=torch.contiguous_format).flatten(-2)
    weights = _constants.vector(tuple(weight for weight, _ in terms), dtype, data.device)
    scales = from_bytes(data[..., :head], dtype).mul_(weights.view(-1, 1, 1, 1))
    total, *others = levels.sub_((1 << (bits - 1)) - 0.5).mul_(scales)
    for term in others:
        total += term
    return _rotated(total).mul_(_signs(stream, total))


def _slabs(tensors: Tensors, most: int) -> Iterator[Tensors]:
    """Yields pieces with at most `most` entries together, which is a number of whole blocks."""
    cut = (
        (offset + begin, min(most, size - begin))
        for offset, size in tensors
        for begin in range(0, size, most)
    )
    return _batches.slabs(cut, lambda piece: _count_blocks([piece]) * BLOCK, most)


def _count_blocks(tensors: Tensors) -> int:
    return sum(-(-size // BLOCK) for _, size in tensors)


def encode_tensors(
    tensors: Tensors, values: torch.Tensor, bits: int, stream: Stream, message: torch.Tensor
) -> None:
    """As BlockCodec::EncodeBlocks."""
    dtype = torch.promote_types(values.dtype, torch.float32)
    rows = message.view(1, -1, block_bytes(bits, dtype))
    zeros = _constants.zeros(BLOCK, values.dtype, values.device)
    first = 0
    for pieces in _slabs(tensors, SLAB):
        padded = (
            part
            for offset, size in pieces
            for part in (values[offset : offset + size], zeros[: -size % BLOCK])
        )
        blocks = torch.cat([*padded]).to(dtype).view(1, -1, BLOCK)
        rows[:, first : first + blocks.shape[1]] = encode(blocks, bits, stream)
        first += blocks.shape[1]


def decode_tensors(
    tensors: Tensors, terms: Terms, bits: int, stream: Stream, out: torch.Tensor, *, adds: bool
) -> None:
    """As BlockCodec::DecodeBlocks."""
    dtype = torch.promote_types(out.dtype, torch.float32)
    by_block = [(weight, data.view(1, -1, block_bytes(bits, dtype))) for weight, data in terms]
    first = 0
    for pieces in _slabs(tensors, max(1, SLAB // BLOCK // len(terms)) * BLOCK):
        end = first + _count_blocks(pieces)
        of_slab = [(weight, data[:, first:end]) for weight, data in by_block]
        decoded = decode(of_slab, bits, stream, dtype).view(-1)
        padded = decoded.split([_count_blocks([piece]) * BLOCK for piece in pieces])
        sources = [part[:size] for part, (_, size) in zip(padded, pieces, strict=True)]
        targets = [out[offset : offset + size] for offset, size in pieces]
        if adds:
            _torch_internals.for_each("add_", targets, sources)
        else:
            _batches.copy_all(targets, sources)
        first = end
