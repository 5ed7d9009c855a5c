"""The built-in compressors for a model on a GPU. comm/compressors defines their messages.

Most are kernels. `bins` and `dct` are torch's operations, and so is the work around top_k's kernel
for tiles and for a compressor inside. None makes the host wait, or adds in an order that varies.
Values and messages have a row for each of several equally long vectors, because `dct` may compress
each tile by itself.
"""

import abc
import functools
import json
import math
from collections.abc import Iterator
from typing import Any, NamedTuple

import torch

from starling import _engine
from starling._base.gpu import _blockwise, _vector_kernels
from starling._base.gpu._kernel_library import Stream, Terms
from starling._base.gpu._packing import from_bytes, pack, scalar, to_bytes, unpack
from starling._base.gpu._pieces import pieces
from starling._base.gpu._vector_kernels import VectorKernels

_SLAB = 1 << 23  # Chunks are taken so many entries at a time, which bounds the temporaries.


class Streams(NamedTuple):
    """The random streams of one message: one that all workers share, and the sender's own."""

    shared: Stream
    own: Stream


class Compressor(abc.ABC):
    """A lossy codec that encodes vectors as bytes, and adds weighted messages to vectors.

    `rows` is the first axis of the matrix that each vector stands for.
    """

    @abc.abstractmethod
    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor: ...

    @abc.abstractmethod
    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None: ...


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


class Kernel(Compressor):
    """A compressor that is only kernels. They take a single vector."""

    def __init__(self, name: str, config: dict[str, Any]) -> None:
        self._kernels = VectorKernels(name, config)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        return self._kernels.encode(values[0], *streams)[None]

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        self._kernels.add_decoded([(weight, data[0]) for weight, data in terms], shared, out[0])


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
        centres = centres.masked_fill(~mean.isfinite(), math.inf)
        return torch.cat([to_bytes(centres), pack(codes, self._bits)], 1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        head = self._bins * out.element_size()
        for weight, message in terms:
            codes = unpack(message[:, head:], self._bits, out.shape[1]).long()
            out += (from_bytes(message[:, :head], out.dtype) * weight).gather(1, codes)


@functools.cache
def _selection(length: int, kept: int, mean: str) -> VectorKernels:
    return VectorKernels("top_k", {"chunk": length, "fraction": kept / length, "mean": mean})


class _Chunks(NamedTuple):
    """A slab of equally long chunks or tiles, of all vectors."""

    values: torch.Tensor
    selection: VectorKernels
    chosen: int  # in each vector


class TopK(Compressor):
    """Brings tiles and several vectors into one vector of equal chunks for top_k's kernel."""

    _INDEX_BYTES = 2

    def __init__(self, config: dict[str, Any], is_batch: bool) -> None:
        self._config = config
        self._inner = _build(config["values"], is_batch) if "values" in config else None

    def _chunks(self, values: torch.Tensor, rows: int) -> Iterator[_Chunks]:
        config = self._config
        if config["tiles"]:
            tiles = _tiles(values, rows, math.isqrt(config["chunk"]))
            slabs = [(slab, math.prod(slab.shape[-2:])) for slab in _slabs_of_tiles(tiles)]
        else:
            slabs = [(slab, slab.shape[-1]) for slab in _slabs(values, config["chunk"])]
        for slab, length in slabs:
            whole = config["chunk"] if config["fixedCount"] else length
            kept = min(length, _engine.share_of(config["fraction"], whole))
            chosen = slab.numel() // len(values) // length * kept
            yield _Chunks(slab, _selection(length, kept, config["mean"]), chosen)

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        indices = []
        kept_values = []
        for slab, selection, chosen in self._chunks(values, rows):
            message = selection.encode(slab.contiguous().view(-1), *streams)
            end_of_indices = len(values) * chosen * self._INDEX_BYTES
            indices.append(message[:end_of_indices].view(len(values), -1))
            kept_values.append(message[end_of_indices:].view(len(values), -1))
        if self._inner is not None:
            plain = from_bytes(torch.cat(kept_values, 1), values.dtype)
            kept_values = [self._inner.encode(plain, 1, streams)]
        return torch.cat([*indices, *kept_values], 1)

    def _plain_values(
        self, payloads: torch.Tensor, chosen: int, shared: Stream, like: torch.Tensor
    ) -> torch.Tensor:
        """Returns the bytes of the chosen values, by message and vector."""
        if self._inner is None:
            return payloads
        decoded = like.new_zeros(len(payloads), len(like), chosen)
        for payload, out in zip(payloads, decoded, strict=True):
            self._inner.add([(1, payload)], 1, shared, out)
        return to_bytes(decoded)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        weights, messages = zip(*terms, strict=True)
        slabs = [*self._chunks(out, rows)]
        index_bytes = [self._INDEX_BYTES * slab.chosen for slab in slabs]
        value_bytes = [out.element_size() * slab.chosen for slab in slabs]
        indices, payloads = torch.stack(messages).tensor_split([sum(index_bytes)], 2)
        values = self._plain_values(payloads, sum(slab.chosen for slab in slabs), shared, out)
        parts = zip(indices.split(index_bytes, 2), values.split(value_bytes, 2), strict=True)
        for (slab, selection, _), of_slab in zip(slabs, parts, strict=True):
            joined = torch.cat([part.flatten(1) for part in of_slab], 1)
            sums = slab.contiguous()
            selection.add_decoded([*zip(weights, joined, strict=True)], shared, sums.view(-1))
            if sums is not slab:
                slab.copy_(sums)


@functools.cache
def _basis(size: int, dtype: torch.dtype, device: torch.device) -> torch.Tensor:
    at = torch.arange(size, dtype=torch.float64, device="cpu")
    basis = ((2 * at + 1) * at[:, None] % (4 * size) * math.pi / (2 * size)).cos()
    basis[0] *= math.sqrt(1 / size)
    basis[1:] *= math.sqrt(2 / size)
    return basis.to(device, dtype)


class Dct(Compressor):
    """A discrete cosine transform of each tile, followed by another compressor."""

    def __init__(self, config: dict[str, Any], is_batch: bool) -> None:
        self._tile = config["tile"]
        self._per_tile = config["perTile"]
        self._inner = _build(config["of"], is_batch or self._per_tile)

    def _parts(self, values: torch.Tensor, rows: int) -> list[tuple[torch.Tensor, int]]:
        """Returns slabs of tiles, each with the number of its inner vectors."""
        tiles = _tiles(values, rows, self._tile)
        if not self._per_tile:
            return [(tiles, len(values))]
        return [(slab, math.prod(slab.shape[:-2])) for slab in _slabs_of_tiles(tiles)]

    @staticmethod
    def _transformed(tiles: torch.Tensor, inverse: bool) -> torch.Tensor:
        left, right = (_basis(size, tiles.dtype, tiles.device) for size in tiles.shape[-2:])
        with torch.autocast(tiles.device.type, enabled=False):
            tiles = tiles @ (right if inverse else right.T)
            return tiles if len(left) == 1 else (left.T if inverse else left) @ tiles

    def encode(self, values: torch.Tensor, rows: int, streams: Streams) -> torch.Tensor:
        messages = []
        for tiles, count in self._parts(values, rows):
            frequencies = self._transformed(tiles, inverse=False).reshape(count, -1)
            messages.append(self._inner.encode(frequencies, 1, streams))
        joined = torch.cat(messages) if len(messages) > 1 else messages[0]
        return joined.reshape(len(values), -1)

    def add(self, terms: Terms, rows: int, shared: Stream, out: torch.Tensor) -> None:
        slabs = self._parts(out, rows)
        counts = [count for _, count in slabs]
        split_terms = [
            (weight, data.reshape(sum(counts), -1).split(counts)) for weight, data in terms
        ]
        for k, (tiles, count) in enumerate(slabs):
            frequencies = out.new_zeros(count, tiles.numel() // count)
            self._inner.add(
                [(weight, data[k]) for weight, data in split_terms], 1, shared, frequencies
            )
            tiles.add_(self._transformed(frequencies.view(tiles.shape), inverse=True))


class _NeedsHostError(Exception):
    """A config names a compressor that has no code for GPUs."""


def _build(plugin: dict[str, Any], is_batch: bool) -> Compressor:
    """`is_batch` says that it will get several vectors at once."""
    name = plugin["name"]
    config = plugin.get("config", {})
    if name == "bins":
        return Bins(config)
    if name == "dct":
        return Dct(config, is_batch)
    if name == "top_k" and (is_batch or config["tiles"] or "values" in config):
        return TopK(config, is_batch)
    if is_batch or name not in _vector_kernels.NAMES:
        raise _NeedsHostError
    return Kernel(name, config)


@functools.cache
def of_config(text: str) -> Compressor | None:
    """Takes a resolved PluginRef as JSON. Returns None if it must run on the host."""
    try:
        return _build(json.loads(text), is_batch=False)
    except _NeedsHostError:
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
