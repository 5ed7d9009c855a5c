"""Hands buckets to the quantized all-reduce of comm/quantized_all_reduce.h."""

import collections
from typing import NamedTuple, Protocol

import torch

from starling import _engine
from starling._base.gpu import _device, _kernel_checks, _kernels
from starling._ddp._accumulation import PreviousMeans
from starling._ddp._buckets import Bucket
from starling._ddp._transport import Messages


class EngineTransport(Protocol):
    """Carries the engine's messages (python/loop/torch_communicator.h)."""

    def exchange(self, sends: Messages, receives: Messages) -> int: ...

    def wait(self, handle: int) -> None: ...

    def all_reduce(self, values: torch.Tensor) -> None: ...


class RankPlacement(NamedTuple):
    """Where this process is among those that average."""

    rank: int
    node_of_rank: list[int]
    device: torch.device


class Codec(NamedTuple):
    """A compressor of comm/blockwise_compressor.h."""

    bits: int
    name: str = _kernels.COMPRESSOR


class BackwardPass(NamedTuple):
    """A backward pass, which all processes name alike. The signs are drawn for it."""

    step: int
    number: int  # within that step


def needs_exact_gradients(optimizer: torch.optim.Optimizer) -> bool:
    """LBFGS takes differences of gradients, which would consist of the codec's noise."""
    return isinstance(optimizer, torch.optim.LBFGS)


def peers_of(rank: int, node_of_rank: list[int]) -> list[int]:
    """Returns the processes with which `rank` may exchange messages (comm/quantized_plan.h)."""
    others = [other for other in range(len(node_of_rank)) if other != rank]
    if len(set(collections.Counter(node_of_rank).values())) > 1:  # The nodes' shares differ.
        return others
    places = [node_of_rank[:one].count(node) for one, node in enumerate(node_of_rank)]
    return [
        other
        for other in others
        if node_of_rank[other] == node_of_rank[rank] or places[other] == places[rank]
    ]


# gloo may write into the memory of these, also after a backward pass has failed.
_unfinished: set["QuantizedAllReduce"] = set()


class QuantizedAllReduce:
    """Averages the dense buckets of one backward pass after the other."""

    def __init__(
        self, codec: Codec, transport: EngineTransport, placement: RankPlacement, seed: int
    ) -> None:
        rank, node_of_rank, device = placement
        self.codec = codec
        self._transport = transport  # The engine holds no reference.
        self._is_on_gpu = _device.is_gpu(device)
        if self._is_on_gpu:
            _device.use(device)
            _kernel_checks.require_kernels(device, "quantized all-reduce")
        self._codec = _engine.BlockCodec(codec.name, codec.bits, self._is_on_gpu)
        self._engine = _engine.QuantizedAllReduce(self._codec, transport, node_of_rank, rank, seed)
        nodes = len(set(node_of_rank))
        self._nodes = nodes if nodes > 1 else len(node_of_rank)
        self._in_flight: list[tuple[Bucket, int]] = []  # each with its address
        self._finished: list[tuple[dict[int, int], torch.dtype]] = []  # the last pass's buckets
        self._previous = PreviousMeans()
        self._is_further_pass = False
        self._divisor = 1

    @property
    def bytes_sent(self) -> int:
        return self._engine.bytes_sent()

    def node_bytes(self, bucket: Bucket) -> float:
        """Returns what a node sends to the others for the bucket."""
        message = self._codec.bytes(bucket.tensors, bucket.gradients.dtype == torch.float64)
        return 2 * (self._nodes - 1) * message / self._nodes

    def start(
        self, bucket: Bucket, of_pass: BackwardPass, divisor: int, is_further_pass: bool
    ) -> None:
        """`finish` puts the mean into the bucket. A further pass follows another in its step."""
        index = len(self._in_flight)
        self._is_further_pass = is_further_pass
        self._divisor = divisor
        if not is_further_pass:
            self._previous.clear()
        elif self._nodes > 1:
            if index == 0 and not self._previous:
                self._repeat_means(bucket.gradients.device)
            self._previous.subtract_from(bucket)
        buffer = _device.buffer_of(bucket.gradients)
        self._in_flight.append((bucket, buffer[0]))
        _unfinished.add(self)
        self._engine.begin(*of_pass, 1 / divisor, index, bucket.tensors, buffer)

    def _repeat_means(self, device: torch.device) -> None:
        """Decodes a step's first pass again, so that steps of one pass need no copy of it."""
        for index, (sizes, dtype) in enumerate(self._finished):
            mean = torch.empty(sum(sizes.values()), dtype=dtype, device=device)
            buffer = _device.buffer_of(mean)
            self._engine.repeat_sum(index, buffer)
            if self._is_on_gpu:
                _device.free(buffer[0])
            self._previous.keep(sizes, mean)

    def finish(self) -> None:
        self._engine.finish()
        self._finished = [(bucket.sizes, bucket.gradients.dtype) for bucket, _ in self._in_flight]
        if self._is_further_pass:
            self._previous.add_back(self._divisor, self._transport.all_reduce)
            for bucket, _ in self._in_flight:
                self._previous.keep(bucket.sizes, bucket.gradients.clone())
        self.release_buckets()

    def release_buckets(self) -> None:
        """No message may be under way."""
        _unfinished.discard(self)
        while self._in_flight:
            _, address = self._in_flight.pop()
            if self._is_on_gpu:
                _device.free(address)
