"""Averages the workers' weights by sending their differences from the outer model in four bits.

Every worker gets all messages, as in a mixing, and decodes them to the same bits.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import torch

from starling import _engine
from starling._base.gpu import _batches
from starling._base.gpu._tile_codec import TileCodec
from starling._method.plan._facts import Facts

_BITS = 4
_SLAB = 1 << 20
_LEAST_ROWS = 128  # of a slab, since each has its own scales for the columns

# Takes this worker's message on the host, and returns those of all workers that count.
GatherMessages = Callable[[torch.Tensor], Sequence[torch.Tensor]]


class _Piece(NamedTuple):
    """Rows of a matrix in the flat vector, or a part of a vector."""

    offset: int
    rows: int
    columns: int

    @property
    def size(self) -> int:
        return self.rows * self.columns


def _pieces(facts: Facts) -> Iterator[_Piece]:
    for offset, size, rows in zip(facts.offsets, facts.sizes, facts.matrix_rows, strict=True):
        if rows > 1:
            columns = size // rows
            step = max(_SLAB // columns, _LEAST_ROWS)
            for row in range(0, rows, step):
                yield _Piece(offset + row * columns, min(step, rows - row), columns)
        else:
            for begin in range(0, size, _SLAB):
                yield _Piece(offset + begin, 1, min(_SLAB, size - begin))


def _slabs(facts: Facts) -> Iterator[tuple[slice, TileCodec]]:
    """Yields ranges of the flat vector, each with the codec of its tensors."""
    for pieces in _batches.slabs(_pieces(facts), lambda piece: piece.size, _SLAB):
        begin = pieces[0].offset
        shapes = [(piece.rows, piece.columns) for piece in pieces]
        tensors = _engine.FlatTensors(shapes, [piece.offset - begin for piece in pieces])
        yield slice(begin, pieces[-1].offset + pieces[-1].size), TileCodec(_BITS, tensors)


def average(x: torch.Tensor, anchor: torch.Tensor, facts: Facts, gather: GatherMessages) -> None:
    """Replaces x, laid out as in `facts`, by about the workers' mean. Their anchors are equal.

    The codec runs on the host, where the messages travel.
    """
    slabs = [*_slabs(facts)]
    parts = [
        codec.encode((x[part] - anchor[part].to(x.device)).cpu(), facts.seed)
        for part, codec in slabs
    ]
    messages = gather(torch.cat(parts))
    if len(messages) == 1:  # The others are lost.
        return
    by_slab = zip(*(message.split([*map(len, parts)]) for message in messages), strict=True)
    for (part, codec), of_slab in zip(slabs, by_slab, strict=True):
        mean = torch.zeros_like(x[part], device="cpu")
        codec.decode_mean(of_slab, facts.seed, mean)
        torch.add(anchor[part].to(x.device), mean.to(x.device), out=x[part])
