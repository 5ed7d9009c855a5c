"""Moves rows of many tensors among a worker's processes, with one collective for each slab."""

import itertools
import math
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import torch

from starling._base.gpu import _batches, _device
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._method._shard_layout import Rows


class Transfer(NamedTuple):
    """Rows that the process `source` holds, and where this process wants any of them."""

    source: int
    rows: Rows
    like: torch.Tensor  # gives the type that travels, and the shape of a row
    targets: Sequence[Rows]

    @property
    def size(self) -> int:
        return len(self.rows.numbers) * math.prod(self.like.shape[1:])


def copy_rows(pairs: Iterable[tuple[Rows, Rows]]) -> None:
    """Copies into the first of each pair the rows that the second has too."""
    targets = []
    sources = []
    for target, source in pairs:
        if overlap := source.within(target.numbers).numbers:
            targets.append(target.select(overlap))
            sources.append(source.select(overlap))
    _batches.copy_all(targets, sources)


def _fill_shares(transfers: Iterable[Transfer], most: int) -> Iterator[list[Transfer]]:
    """Cuts one process's transfers between rows, into shares of about `most` elements."""
    share: list[Transfer] = []
    room = most
    for transfer in transfers:
        width = math.prod(transfer.like.shape[1:])
        remaining = transfer.rows.numbers
        while remaining:
            if share and room < width:
                yield share
                share = []
                room = most
            taken = remaining[: max(1, room // width)]
            rows = transfer.rows.within(taken)
            share.append(Transfer(transfer.source, rows, transfer.like, transfer.targets))
            room -= len(taken) * width
            remaining = remaining[len(taken) :]
    if share:
        yield share


def _packed_rows(share: Sequence[Transfer], packed: torch.Tensor) -> list[Rows]:
    sizes = [transfer.size for transfer in share]
    parts = packed[: sum(sizes)].split(sizes)
    return [
        Rows(transfer.rows.numbers, part.view(-1, *transfer.like.shape[1:]))
        for transfer, part in zip(share, parts, strict=True)
    ]


def _exchange_slab(
    group: IntraWorkerGroup, shares: dict[int, list[Transfer]], dtype: torch.dtype
) -> None:
    width = max(sum(transfer.size for transfer in share) for share in shares.values())
    only_source = min(shares) if len(shares) == 1 else None
    height = group.count if only_source is None else 1
    slab = torch.empty(height, width, dtype=dtype, device=group.device)
    packed = {
        source: _packed_rows(share, slab[source if only_source is None else 0])
        for source, share in shares.items()
    }
    if group.rank in shares:
        own = (transfer.rows for transfer in shares[group.rank])
        copy_rows(zip(packed[group.rank], own, strict=True))
    if only_source is None:
        group.all_gather_rows(slab)
    else:
        group.broadcast(slab, only_source)
    copy_rows(
        (target, rows)
        for source, share in shares.items()
        for transfer, rows in zip(share, packed[source], strict=True)
        for target in transfer.targets
    )


def exchange_rows(group: IntraWorkerGroup, transfers: Iterable[Transfer]) -> None:
    """Makes the transfers, which all processes list in the same order."""
    filled = [transfer for transfer in transfers if transfer.size]
    if group.count == 1:
        copy_rows((target, transfer.rows) for transfer in filled for target in transfer.targets)
        return
    by_type: dict[torch.dtype, dict[int, list[Transfer]]] = {}
    for transfer in filled:
        by_source = by_type.setdefault(transfer.like.dtype, {})
        by_source.setdefault(transfer.source, []).append(transfer)
    for dtype, by_source in by_type.items():
        most = _device.chunk() // (group.count if len(by_source) > 1 else 1)
        queues = [_fill_shares(of_source, most) for of_source in by_source.values()]
        for in_slab in itertools.zip_longest(*queues):
            shares = zip(by_source, in_slab, strict=True)
            _exchange_slab(group, {source: share for source, share in shares if share}, dtype)
