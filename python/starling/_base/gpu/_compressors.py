"""The built-in compressors in torch's operations, for a model on a GPU.

They write and read the messages of comm/compressors, which has the rules and is the reference. No
operation makes the host wait, and none adds in an order that varies. Values and messages have a row
for each of several equally long vectors, because `dct` may compress each tile by itself.
"""

import abc
import functools
import json
import math
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import torch
from torch.nn import functional

from starling._base.gpu import _blockwise, _hadamard, _one_bit, _philox
from starling._base.gpu._packing import from_bytes, pack, packed_bytes, scalar, to_bytes, unpack
from starling._base.gpu._philox import Stream
from starling._base.gpu._pieces import pieces

_SLAB = 1 << 23  # Chunks are taken so many entries at a time, which bounds the temporaries.

Terms = Sequence[tuple[float, torch.Tensor]]  # each a weight and a message


class Streams(NamedTuple):
    """The random streams of one message: one that all workers share, and the sender's own."""

    shared: Stream
    own: Stream


class Compressor(abc.ABC):
    """A lossy codec that encodes vectors as bytes, and adds weighted messages to vectors.

    `rows` is the first axis of the matrix that each vector stands for.
    """

    is_random = False

    @abc.abstractmethod
    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor: ...

    @abc.abstractmethod
    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None: ...


def _kept_count(fraction: float, count: int) -> int:
    return max(1, math.ceil(fraction * count * (1 - 1e-12))) if count else 0


def _slabs(values: torch.Tensor, length: int) -> Iterator[torch.Tensor]:
    """Yields views with a last axis for chunks of `length`. A shorter chunk comes last."""
    whole = values.shape[1] // length * length
    step = max(1, _SLAB // length) * length
    for begin in range(0, whole, step):
        yield values[:, begin : min(begin + step, whole)].unflatten(1, (-1, length))
    if whole < values.shape[1]:
        yield values[:, None, whole:]


def _tile(count: int, rows: int, largest: int) -> tuple[int, int]:
    height, width = (
        next(side for side in range(largest, 0, -1) if extent % side == 0)
        for extent in (rows, count // rows)
    )
    return height, width


def _tiles(values: torch.Tensor, rows: int, largest: int) -> torch.Tensor:
    """Returns a view whose axes are the vector, the tile's row and column, and then the entry's."""
    height, width = _tile(values.shape[1], rows, largest)
    return values.unflatten(1, (rows // height, height, -1, width)).transpose(2, 3)


def _slabs_of_tiles(tiles: torch.Tensor) -> list[torch.Tensor]:
    """Cuts between tiles. Several vectors stay together, being one slab of an outer compressor."""
    return [tiles] if len(tiles) > 1 else pieces(tiles, max(_SLAB, math.prod(tiles.shape[-2:])))


def _infinite_unless(finite: torch.Tensor, values: torch.Tensor) -> torch.Tensor:
    return values.masked_fill(~finite, math.inf)


class Sign(Compressor):
    """One-bit compression: each entry's sign, scaled by the vector's mean magnitude."""

    def __init__(self, _: dict[str, Any]) -> None:
        pass

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        sums = [part.abs().sum(1, True, dtype=torch.float64) for part in values.split(_SLAB, 1)]
        mean = functools.reduce(torch.add, sums) / values.shape[1]
        scale = _infinite_unless(mean.isfinite(), mean).to(values.dtype)
        return torch.cat([to_bytes(scale), pack((values < 0).view(torch.uint8), 1)], 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        item_size = out.element_size()
        for weight, message in terms:
            amount = from_bytes(message[:, :item_size], out.dtype) * weight
            out += torch.where(
                unpack(message[:, item_size:], 1, out.shape[1]).bool(), -amount, amount
            )


class OneBit(Compressor):
    """One bit for each entry, which chooses between the means of its chunk's two sides."""

    def __init__(self, config: dict[str, Any]) -> None:
        self.chunk = config["chunk"]
        self.stretches = config.get("stretch", False)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        parts = []
        for chunks in _slabs(values, self.chunk):
            parts.append(_one_bit.encode_rows(chunks, self.stretches).flatten(1))
        return torch.cat(parts, 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        head = 2 * out.element_size()
        begin = 0
        for chunks in _slabs(out, self.chunk):
            _, count, length = chunks.shape
            end = begin + count * (head + packed_bytes(length, 1))
            for weight, message in terms:
                data = message[:, begin:end].unflatten(1, (count, -1))
                chunks += _one_bit.decode_rows(data, weight, length, out.dtype)
            begin = end


class Hadamard(Compressor):
    """Uniform quantization of blocks, after a random rotation."""

    is_random = True

    def __init__(self, config: dict[str, Any]) -> None:
        self.bits = config["bits"]

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        messages = []
        for slab in values.split(_hadamard.SLAB, 1):
            padded = functional.pad(slab, (0, -slab.shape[1] % _hadamard.BLOCK))
            blocks = padded.reshape(len(values), -1, _hadamard.BLOCK)
            messages.append(_hadamard.encode(blocks, self.bits, streams.shared).flatten(1))
        return torch.cat(messages, 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        size = _hadamard.block_bytes(self.bits, out.dtype)
        blocks = max(1, _hadamard.SLAB // _hadamard.BLOCK // len(terms))
        split_terms = [
            (weight, data.unflatten(1, (-1, size)).split(blocks, 1)) for weight, data in terms
        ]
        for k, slab in enumerate(out.split(blocks * _hadamard.BLOCK, 1)):
            of_slab = [(weight, data[k]) for weight, data in split_terms]
            decoded = _hadamard.decode(of_slab, self.bits, shared, out.dtype)
            slab += decoded.flatten(1)[:, : slab.shape[1]]


class Quantize(Compressor):
    """Uniform quantization with a scale per chunk, and nearest or stochastic rounding."""

    _PIECE = 512  # kQuantizePiece

    def __init__(self, config: dict[str, Any]) -> None:
        self._bits = config["bits"]
        self._chunk = config["chunk"]
        self._levels = (1 << self._bits - 1) - 1
        self.is_random = config["rounding"] == "STOCHASTIC"

    def _uniform(self, stream: Stream, before: torch.Tensor, chunks: torch.Tensor) -> torch.Tensor:
        """Draws noise in [0, 1). `before` counts, for each chunk, the earlier ones that drew."""
        length = chunks.shape[2]
        blocks_per_chunk = -(-self._chunk // self._PIECE) * self._PIECE // 4
        blocks = before * blocks_per_chunk + torch.arange(-(-length // 4), device=chunks.device)
        words = _philox.words(stream, blocks.flatten(1)).view(*chunks.shape[:2], -1)
        return (words[..., :length] >> 8).to(chunks.dtype).mul_(2.0**-24)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        parts = []
        drawn = values.new_zeros((), dtype=torch.int64)
        for chunks in _slabs(values, self._chunk):
            magnitudes = chunks.abs()
            scales = magnitudes.amax(2, keepdim=True)
            is_finite = scales.isfinite()
            is_rounded = is_finite & (scales > 0)
            rounding_offset: float | torch.Tensor = 0.5
            if self.is_random:
                counts = is_rounded.cumsum(1) + drawn
                rounding_offset = self._uniform(streams.own, counts - 1, chunks)
                drawn = counts[:, -1:]
            levels = (
                magnitudes.div_(scales)
                .mul_(self._levels)
                .add_(rounding_offset)
                .clamp_(max=self._levels)
                .floor_()
            )
            codes = levels.copysign_(chunks).masked_fill_(~is_rounded, 0).add_(self._levels)
            scales = to_bytes(_infinite_unless(is_finite, scales))
            parts.append(torch.cat([scales, pack(codes.to(torch.uint8), self._bits)], 2).flatten(1))
        return torch.cat(parts, 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        item_size = out.element_size()
        begin = 0
        for chunks in _slabs(out, self._chunk):
            _, count, length = chunks.shape
            end = begin + count * (item_size + packed_bytes(length, self._bits))
            for weight, message in terms:
                data = message[:, begin:end].unflatten(1, (count, -1))
                values = unpack(data[..., item_size:], self._bits, length).to(out.dtype)
                values.sub_(self._levels).mul_(1 / self._levels)
                chunks += values.mul_(from_bytes(data[..., :item_size], out.dtype)).mul_(weight)
            begin = end


class Bins(Compressor):
    """Quantization into equal bins over six standard deviations, each decoded as its mean."""

    _PARTIAL_SUMS = 256  # for each bin, so that few threads add to one address

    def __init__(self, config: dict[str, Any]) -> None:
        self._bits = config["bits"]
        self._bins = 1 << config["bits"]

    def _means(self, distances: torch.Tensor, codes: torch.Tensor) -> torch.Tensor:
        """Returns each bin's mean, or NaN if it is empty. Fixed-point sums are deterministic."""
        vectors, count = codes.shape
        partial_sums = min(self._PARTIAL_SUMS, -(-count // self._PARTIAL_SUMS))
        places = (
            torch.arange(count, device=codes.device).fmod_(scalar(partial_sums)).mul_(self._bins)
            + codes
        )
        largest = distances.abs().amax(1, keepdim=True)
        units = 2.0 ** (62 - count.bit_length())
        fixed_point = (distances / largest).mul_(units).round_().nan_to_num_(0).long()
        sums, counts = (
            places.new_zeros(vectors, partial_sums * self._bins)
            .scatter_add_(1, places, terms)
            .view(vectors, partial_sums, -1)
            .sum(1)
            for terms in (fixed_point, places.new_ones(()).expand_as(places))
        )
        return sums.double().div_(counts).div_(units).mul_(largest)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        count = values.shape[1]
        bins = self._bins
        mean = values.sum(1, keepdim=True, dtype=torch.float64) / count
        distances = values - mean
        deviation = (distances.square().sum(1, keepdim=True) / max(1, count - 1)).sqrt()
        per_unit = torch.where(deviation > 0, bins / (6 * deviation), 0)
        places = (distances * per_unit).add_(bins // 2).nan_to_num_(0).clamp_(0, bins - 1)
        codes = places.add_(0.5).to(torch.uint8)
        centres = (self._means(distances, codes) + mean).nan_to_num_(0).to(values.dtype)
        centres = _infinite_unless(mean.isfinite(), centres)
        return torch.cat([to_bytes(centres), pack(codes, self._bits)], 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        head = self._bins * out.element_size()
        for weight, message in terms:
            codes = unpack(message[:, head:], self._bits, out.shape[1]).long()
            out += (from_bytes(message[:, :head], out.dtype) * weight).gather(1, codes)


class RandomK(Compressor):
    """Sparsification to random entries, whose indices all workers draw from a shared stream."""

    is_random = True

    def __init__(self, config: dict[str, Any]) -> None:
        self._fraction = config["fraction"]

    def _drawn(self, values: torch.Tensor, stream: Stream) -> torch.Tensor:
        count = values.shape[1]
        device = values.device
        runs = _kept_count(self._fraction, count)
        bounds = torch.arange(runs + 1, device=device) * count // runs
        words = _philox.words(stream, torch.arange(-(-runs // 4), device=device)[None])[:, :runs]
        return (bounds[:-1] + (words * bounds.diff() >> 32)).expand(len(values), runs)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        least, most = values.aminmax(dim=1, keepdim=True)
        drawn = values.gather(1, self._drawn(values, streams.shared))
        return to_bytes(drawn.masked_fill_(~(least.isfinite() & most.isfinite()), math.nan))

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        entries = self._drawn(out, shared)
        for weight, message in terms:
            out.scatter_add_(1, entries, from_bytes(message, out.dtype).mul_(weight))


class TopK(Compressor):
    """Sparsification to the entries of largest magnitude in each chunk or tile."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._fraction = config["fraction"]
        self._chunk = config["chunk"]
        self._side = math.isqrt(self._chunk) if config["tiles"] else 0
        self._is_fixed = config["fixedCount"]
        self._over_senders = config["mean"] == "SENDERS"
        self._value_compressor = _build(config["values"]) if "values" in config else None
        self.is_random = self._value_compressor is not None and self._value_compressor.is_random

    def _length(self, count: int, rows: int) -> int:
        return math.prod(_tile(count, rows, self._side)) if self._side else self._chunk

    def _kept(self, length: int) -> int:
        return min(length, _kept_count(self._fraction, self._chunk if self._is_fixed else length))

    def _chosen(self, count: int, rows: int) -> int:
        length = self._length(count, rows)
        return count // length * self._kept(length) + self._kept(count % length)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        length = self._length(values.shape[1], rows)
        slabs = _slabs(values, length)
        if self._side:
            tiles = _slabs_of_tiles(_tiles(values, rows, self._side))
            slabs = (slab.reshape(len(values), -1, length) for slab in tiles)
        indices = []
        chosen = []
        for chunks in slabs:
            # As integers, magnitudes keep their order and NaN is the largest. Unlike topk, a stable
            # sort takes the first of equal ones.
            integer_type = torch.int32 if chunks.element_size() == 4 else torch.int64
            magnitudes = chunks.abs().view(integer_type)
            order = magnitudes.sort(stable=True, dim=2, descending=True).indices
            kept = order[..., : self._kept(chunks.shape[2])].sort(2).values
            indices.append(to_bytes(kept.flatten(1).to(torch.int16)))
            chosen.append(chunks.gather(2, kept).flatten(1))
        kept_values = torch.cat(chosen, 1)
        inner = self._value_compressor
        payload = inner.encode(kept_values, 1, streams) if inner else to_bytes(kept_values)
        return torch.cat([*indices, payload], 1)

    def _entries(self, data: torch.Tensor, count: int, rows: int) -> torch.Tensor:
        """Returns the entries of the vector that indices within chunks stand for."""
        length = self._length(count, rows)
        indices = from_bytes(data, torch.int16).long().bitwise_and_(scalar(0xFFFF))
        chunks = torch.arange(indices.shape[-1], device=data.device) // self._kept(length)
        if self._side:
            height, width = _tile(count, rows, self._side)
            columns = count // rows
            across = columns // width
            corners = chunks // across * (height * columns) + chunks % scalar(across) * width
            entries = indices // width * columns + indices % scalar(width) + corners
        else:
            entries = indices + chunks * length
        # An aborted exchange leaves garbage, and an index out of range would end the CUDA context.
        return entries.clamp_(max=count - 1)

    @staticmethod
    def _factors_for_senders(
        weights: list[float], entries: torch.Tensor, out: torch.Tensor
    ) -> torch.Tensor:
        """Returns for each chosen entry the weight of all messages over that of its senders."""
        all_entries = entries.transpose(0, 1).flatten(1)
        totals = torch.zeros_like(out)
        if len(set(weights)) == 1:  # Counts are exact in any order, so one operation adds them.
            relative = [1.0] * len(weights)
            totals.scatter_add_(1, all_entries, out.new_ones(all_entries.shape))
        else:
            relative = [weight / max(weights) for weight in weights]
            for weight, chosen in zip(relative, entries, strict=True):
                totals.scatter_add_(1, chosen, out.new_full(chosen.shape, weight))
        senders = totals.gather(1, all_entries).unflatten(1, (len(weights), -1))
        return torch.full_like(senders, sum(relative)).div_(senders)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        chosen = self._chosen(out.shape[1], rows)
        indices = torch.stack([message[:, : 2 * chosen] for _, message in terms])
        entries = self._entries(indices, out.shape[1], rows)
        averages_senders = self._over_senders and len(terms) > 1
        if averages_senders:
            shares = self._factors_for_senders([abs(weight) for weight, _ in terms], entries, out)
        for j, (weight, message) in enumerate(terms):
            if self._value_compressor is None:
                kept_values = from_bytes(message[:, 2 * chosen :], out.dtype)
            else:
                kept_values = out.new_zeros(len(out), chosen)
                self._value_compressor.add([(1, message[:, 2 * chosen :])], 1, shared, kept_values)
            kept_values *= shares[:, j] * weight if averages_senders and weight else weight
            out.scatter_add_(1, entries[j], kept_values)


@functools.cache
def _basis(size: int, dtype: torch.dtype, device: torch.device) -> torch.Tensor:
    at = torch.arange(size, dtype=torch.float64, device="cpu")
    basis = ((2 * at + 1) * at[:, None] % (4 * size) * math.pi / (2 * size)).cos()
    basis[0] *= math.sqrt(1 / size)
    basis[1:] *= math.sqrt(2 / size)
    return basis.to(device, dtype)


class Dct(Compressor):
    """A discrete cosine transform of each tile, followed by another compressor."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._tile = config["tile"]
        self._per_tile = config["perTile"]
        self._inner = _build(config["of"])
        self.is_random = self._inner.is_random

    def _parts(
        self, values: torch.Tensor, rows: int, *streams: Stream
    ) -> Iterator[tuple[torch.Tensor, int, Sequence[Stream]]]:
        """Yields slabs of tiles, each with the number of its inner vectors and their streams."""
        tiles = _tiles(values, rows, self._tile)
        begin = 0
        if not self._per_tile:
            yield tiles, len(values), streams
            return
        tile_streams = []
        if self.is_random:
            count = math.prod(tiles.shape[1:3])
            tile_streams = [
                _philox.of_parts(stream, len(values), count, values.device) for stream in streams
            ]
        for slab in _slabs_of_tiles(tiles):
            end = begin + math.prod(slab.shape[:-2])
            slab_streams = [(low[begin:end], high[begin:end]) for low, high in tile_streams]
            yield slab, end - begin, slab_streams or streams
            begin = end

    @staticmethod
    def _transformed(tiles: torch.Tensor, inverse: bool) -> torch.Tensor:
        left, right = (_basis(size, tiles.dtype, tiles.device) for size in tiles.shape[-2:])
        with torch.autocast(tiles.device.type, enabled=False):
            tiles = tiles @ (right if inverse else right.T)
            return tiles if len(left) == 1 else (left.T if inverse else left) @ tiles

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        messages = []
        for tiles, count, slab_streams in self._parts(values, rows, *streams):
            frequencies = self._transformed(tiles, inverse=False).reshape(count, -1)
            messages.append(self._inner.encode(frequencies, 1, Streams(*slab_streams)))
        joined = torch.cat(messages) if len(messages) > 1 else messages[0]
        return joined.reshape(len(values), -1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        slabs = list(self._parts(out, rows, shared))
        counts = [count for _, count, _ in slabs]
        split_terms = [
            (weight, data.reshape(sum(counts), -1).split(counts)) for weight, data in terms
        ]
        for k, (tiles, count, (stream,)) in enumerate(slabs):
            frequencies = out.new_zeros(count, tiles.numel() // count)
            self._inner.add(
                [(weight, data[k]) for weight, data in split_terms], 1, stream, frequencies
            )
            tiles.add_(self._transformed(frequencies.view(tiles.shape), inverse=True))


class _UnknownCompressorError(Exception):
    """A config names a compressor that has no implementation in torch's operations."""


def _build(plugin: dict[str, Any]) -> Compressor:
    kinds: dict[str, Callable[[dict[str, Any]], Compressor]] = {
        "bins": Bins,
        "dct": Dct,
        "hadamard": Hadamard,
        "one_bit": OneBit,
        "quantize": Quantize,
        "random_k": RandomK,
        "sign": Sign,
        "top_k": TopK,
    }
    if plugin["name"] not in kinds:
        raise _UnknownCompressorError
    return kinds[plugin["name"]](plugin.get("config", {}))


@functools.cache
def of_config(text: str) -> Compressor | None:
    """Takes a resolved PluginRef as JSON. Returns None if it or one inside is not built in."""
    try:
        return _build(json.loads(text))
    except _UnknownCompressorError:
        return None


@functools.cache
def _blockwise_of(text: str) -> tuple[str, int] | None:
    """Returns the name and the bits of a compressor that _blockwise.py runs."""
    plugin = json.loads(text)
    is_blockwise = plugin["name"] in _blockwise.NAMES
    return (plugin["name"], plugin["config"]["bits"]) if is_blockwise else None


def _run_on_gpu(
    operation: str, config: str, numbers: list[float], tensors: list[torch.Tensor]
) -> None:
    if blockwise := _blockwise_of(config):
        run_on_blocks = _blockwise.encode if operation == "encode_blocks" else _blockwise.decode
        run_on_blocks(*blockwise, numbers, tensors)
        return
    compressor = of_config(config)
    assert compressor is not None
    rows, low, high = map(int, numbers[:3])
    first, *others = (tensor[None] for tensor in tensors)
    if operation == "encode":
        sender_stream = int(numbers[3]), int(numbers[4])
        others[0].copy_(compressor.encode(first, rows, Streams((low, high), sender_stream)))
    else:
        compressor.add(list(zip(numbers[3:], others, strict=True)), rows, (low, high), first)


def run(operation: str, config: str, numbers: list[float], tensors: list[torch.Tensor]) -> float:
    """Runs an operation of the kernels in python/loop/torch_device.cc.

    `tensors` are the values and their messages, which may lie in page-locked memory of the host.
    """
    if operation == "knows":
        return float(_blockwise_of(config) is not None or of_config(config) is not None)
    values, *messages = tensors
    if operation.startswith("encode") and messages[0].device != values.device:
        on_gpu = torch.empty_like(messages[0], device=values.device)
        _run_on_gpu(operation, config, numbers, [values, on_gpu])
        messages[0].copy_(on_gpu, non_blocking=True)
    else:
        messages = [message.to(values.device, non_blocking=True) for message in messages]
        _run_on_gpu(operation, config, numbers, [values, *messages])
    return 0.0
