"""Averages buckets of gradients exactly, in bfloat16 or in a few bits, and times the waits."""

import contextlib
from collections.abc import Callable
from typing import NamedTuple

import torch

from starling._base.gpu import _device
from starling._ddp._buckets import Bucket, BucketSize, Position
from starling._ddp._compression_meter import CompressionMeter
from starling._ddp._quantized import BackwardPass, Codec, QuantizedAllReduce, RankPlacement
from starling._ddp._transport import Messages, Transport
from starling._ddp._wait_meter import WaitMeter
from starling._method.plan._regimes import Method, Regime


class _Sum(NamedTuple):
    """The all-reduce of a bucket that is not quantized."""

    gradients: torch.Tensor
    sent: torch.Tensor
    handle: int


class _TimedTransport:
    """Carries the messages of a quantized all-reduce, and times its waits if it has a meter."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self.meter: WaitMeter | None = None

    def exchange(self, sends: Messages, receives: Messages) -> int:
        return self._transport.exchange(sends, receives)

    def wait(self, handle: int) -> None:
        with self.waiting():
            self._transport.wait_in_step(handle)

    def all_reduce(self, values: torch.Tensor) -> None:
        self.wait(self._transport.start_step_sum(values))

    def waiting(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext() if self.meter is None else self.meter.waiting()


class GradientHook:
    """Replaces each bucket of a backward pass by its mean over some processes.

    All collectives come from the calling thread, in the order of the buckets. The means are
    complete after the last bucket. On a GPU only the current stream waits for them, and quantized
    buckets travel on a side stream until then.

    Args:
        transport: It connects the processes.
        start_mean: A collective that also divides. Without it, exact gradients are scaled before
            their sum, as in DDP.
        accumulates: Whether a step's later passes bring the earlier passes' mean again, as in DDP.
    """

    def __init__(
        self,
        transport: Transport,
        start_mean: Callable[[torch.Tensor], int] | None = None,
        accumulates: bool = True,
    ) -> None:
        self.processes = len(transport.ranks)
        self.passes = 0  # the backward passes that it has averaged
        self.current_pass = BackwardPass(0, 0)
        self.is_in_pass = False
        self.bucket_sizes: list[BucketSize] = []  # of the dense ones in the latest pass
        self.compression = CompressionMeter()
        self.transport = transport
        self._timed = _TimedTransport(transport)
        self._start_mean = start_mean
        self._accumulates = accumulates
        self._bytes_sent = 0  # apart from those of `_quantized`
        self._sends_bfloat16 = False
        self._quantized: QuantizedAllReduce | None = None
        self._divisor = self.processes
        self._sums: list[_Sum] = []  # in flight
        self._side_stream: torch.cuda.Stream | None = None

    def set_regime(self, regime: Regime, placement: RankPlacement, seed: int) -> None:
        """Sends the coming passes in the regime's bits. `seed` is that of the random rotations."""
        self._sends_bfloat16 = regime.method is Method.BFLOAT16
        codec = Codec(regime.bits, regime.compressor) if regime.method is Method.QUANTIZED else None
        if self._quantized is not None and self._quantized.codec != codec:
            self.stop_quantizing()
        if self._quantized is None and codec is not None:
            self._quantized = QuantizedAllReduce(codec, self._timed, placement, seed)

    def stop_quantizing(self) -> None:
        self._bytes_sent = self.bytes_sent
        self._quantized = None

    @property
    def bytes_sent(self) -> int:
        return self._bytes_sent + (self._quantized.bytes_sent if self._quantized else 0)

    def begin_step(self, step: int, number: int = 0) -> None:
        """Names the next pass, for which the rotations are drawn."""
        self.current_pass = BackwardPass(step, number)

    def set_divisor(self, divisor: int) -> None:
        """Sets what the sums are divided by, which at first is the number of processes."""
        self._divisor = divisor

    @property
    def meter(self) -> WaitMeter | None:
        return self._timed.meter

    def set_meter(self, meter: WaitMeter | None) -> None:
        self._timed.meter = meter

    def average(
        self,
        bucket: Bucket,
        position: Position,
        compute_stream: "torch.cuda.Stream | None" = None,
    ) -> None:
        """Takes `compute_stream` if the backward pass runs on another than the current stream."""
        gradients = bucket.gradients
        if position.is_first:
            self.is_in_pass = True
            self.bucket_sizes = []
        entries = 0
        if not gradients.is_sparse:
            entries = gradients.numel()
            self.bucket_sizes.append(BucketSize(entries, gradients.nbytes, bucket.tensors))
        if compute_stream is None and self._quantized is not None and gradients.is_cuda:
            self._average_on_side_stream(bucket, position, entries)
        else:
            self._average(bucket, position, entries, compute_stream)

    def _average_on_side_stream(self, bucket: Bucket, position: Position, entries: int) -> None:
        """Keeps the backward pass from waiting for the link before its last bucket."""
        device = bucket.gradients.device
        compute_stream = torch.cuda.current_stream(device)
        # With priority, the codec's kernels do not queue behind those of the backward pass.
        self._side_stream = self._side_stream or torch.cuda.Stream(device, priority=-1)
        self._side_stream.wait_stream(compute_stream)
        if position.is_first and self.meter is not None:
            self.meter.begin_pass()
        with _device.on_stream(self._side_stream):
            self._average(bucket, position, entries, compute_stream)
        if position.is_last:
            compute_stream.wait_stream(self._side_stream)

    def _average(
        self,
        bucket: Bucket,
        position: Position,
        entries: int,
        compute_stream: "torch.cuda.Stream | None",
    ) -> None:
        meter = self.meter
        timing: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
        if meter is not None and compute_stream is not None:
            timing = meter.beside(compute_stream, entries)
        elif meter is not None:
            timing = meter.in_hook(position.is_last, entries)
        with timing:
            self._send(bucket)
            if position.is_last:
                self._receive()

    def release_buckets(self) -> None:
        """Forgets the buckets of a pass that has failed. No message may be under way."""
        if self._quantized is not None:
            self._quantized.release_buckets()

    def _ring_bytes(self, values: torch.Tensor) -> int:
        """Returns what a ring all-reduce sends from each process, and so from each node."""
        return 0 if values.is_sparse else 2 * (self.processes - 1) * values.nbytes // self.processes

    def _send(self, bucket: Bucket) -> None:
        gradients = bucket.gradients
        exact_bytes = self._ring_bytes(gradients)
        if self._quantized is not None and not gradients.is_sparse:
            self.compression.add_bucket(gradients, self._quantized.node_bytes(bucket), exact_bytes)
            is_further_pass = self._accumulates and self.current_pass.number > 0
            self._quantized.start(bucket, self.current_pass, self._divisor, is_further_pass)
            return
        is_narrowed = self._sends_bfloat16 and gradients.element_size() > 2 and exact_bytes > 0
        if is_narrowed:
            narrow_bytes = 2 * exact_bytes / gradients.element_size()
            self.compression.add_bucket(gradients, narrow_bytes, exact_bytes)
        start: Callable[[torch.Tensor], int] = self.transport.start_step_sum
        if self._divisor > 1 and self._start_mean is not None:
            start = self._start_mean
        elif self._divisor > 1:
            gradients.mul_(1 / self._divisor)  # A division would not give DDP's bits.
        sent = gradients.bfloat16() if is_narrowed else gradients
        self._sums.append(_Sum(gradients, sent, start(sent)))
        self._bytes_sent += self._ring_bytes(sent)

    def _receive(self) -> None:
        sums = self._sums
        self._sums = []
        self.is_in_pass = False
        handles = [one.handle for one in sums]
        compresses = self._quantized is not None or self._sends_bfloat16
        sample = self.compression.take_sample() if compresses else None
        if sample is not None:
            handles.append(self.transport.start_step_sum(sample))
        if self._quantized is not None:
            self._quantized.finish()
        with self._timed.waiting():
            self.transport.wait_for_step(handles)
        for gradients, sent, _ in sums:
            if sent is not gradients:
                gradients.copy_(sent)
        if compresses:
            self.compression.end_pass(sample, self._divisor)
        self.passes += 1
        self.begin_step(self.current_pass.step, self.current_pass.number + 1)
