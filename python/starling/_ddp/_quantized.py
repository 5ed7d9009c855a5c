"""Hands DDP's buckets to the quantized all-reduce of comm/two_stage_all_reduce.h."""

from typing import NamedTuple, Protocol

import torch

from starling import _engine
from starling._base.gpu import _device
from starling._ddp._buckets import Bucket

Messages = list[tuple[int, _device.Buffer]]  # each with the rank at its other end


class Transport(Protocol):
    """Carries messages, which are matched by their order."""

    def exchange(self, sends: Messages, receives: Messages) -> int: ...

    def wait(self, handle: int) -> None: ...


class RankPlacement(NamedTuple):
    """Where this process is among those that average."""

    rank: int
    node_of_rank: list[int]
    device: torch.device


class BackwardPass(NamedTuple):
    """A backward pass, which all processes name alike. The signs are drawn for it."""

    step: int
    number: int  # within that step


# gloo may write into the memory of these, also after a backward pass has failed.
_unfinished: set["QuantizedAllReduce"] = set()


class QuantizedAllReduce:
    """Averages the dense buckets of one backward pass after the other."""

    def __init__(
        self, bits: int, transport: Transport, placement: RankPlacement, seed: int
    ) -> None:
        rank, node_of_rank, device = placement
        self.bits = bits
        self._transport = transport  # The engine holds no reference.
        self._is_on_gpu = _device.is_gpu(device)
        if self._is_on_gpu:
            _device.use(device, deterministic=False)
        codec = _engine.HadamardCodec(bits, self._is_on_gpu)
        self._engine = _engine.TwoStageAllReduce(codec, transport, node_of_rank, rank, seed)
        self._in_flight: list[tuple[torch.Tensor, int]] = []  # the buckets, with their addresses

    @property
    def bytes_sent(self) -> int:
        return self._engine.bytes_sent()

    def start(self, bucket: Bucket, of_pass: BackwardPass, divisor: int) -> None:
        """`finish` puts the mean into the bucket."""
        buffer = _device.buffer_of(bucket.gradients)
        index = len(self._in_flight)
        self._in_flight.append((bucket.gradients, buffer[0]))
        _unfinished.add(self)
        self._engine.begin(*of_pass, 1 / divisor, index, bucket.sizes, buffer)

    def finish(self) -> None:
        self._engine.finish()
        self.release_buckets()

    def release_buckets(self) -> None:
        """No message may be under way."""
        _unfinished.discard(self)
        while self._in_flight:
            _, address = self._in_flight.pop()
            if self._is_on_gpu:
                _device.free(address)
