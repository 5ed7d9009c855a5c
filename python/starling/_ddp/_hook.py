"""The communication hook of method="auto", which averages a bucket and times the wait."""

import contextlib
from collections.abc import Callable
from typing import NamedTuple

import torch
import torch.distributed as dist

from starling._comm._communicator import Call
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._ddp._buckets import Bucket, BucketCache
from starling._ddp._compression_meter import CompressionMeter
from starling._ddp._quantized import (
    BackwardPass,
    Codec,
    Messages,
    QuantizedAllReduce,
    RankPlacement,
)
from starling._ddp._wait_meter import WaitMeter
from starling._method.engine._session import Session
from starling._model._hooks import not_compiled


class _Sum(NamedTuple):
    """The all-reduce of a bucket that is not quantized."""

    gradients: torch.Tensor
    sent: torch.Tensor
    handle: int


class _StepTransport:
    """Carries the messages of a quantized all-reduce, and times its waits if it has a meter."""

    def __init__(self, comm: ProcessGroupCommunicator) -> None:
        self._comm = comm
        self.meter: WaitMeter | None = None

    def exchange(self, sends: Messages, receives: Messages) -> int:
        return self._comm.exchange(sends, receives)

    def wait(self, handle: int) -> None:
        with self.waiting():
            self._comm.wait_in_step(handle)

    def all_reduce(self, values: torch.Tensor) -> None:
        self.wait(self._comm.start_step_sum(values))

    def waiting(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext() if self.meter is None else self.meter.waiting()


class GradientHook:
    """The state of `average`. It sends through Starling's communicator, which names a dead peer.

    All collectives come from the thread of the backward pass, in the order of the buckets. That
    thread waits for all of them in the last bucket, where DDP would wait next anyway.
    """

    def __init__(self, comm: ProcessGroupCommunicator, session: Session) -> None:
        """A failure ends `session`. That is a weak proxy, as the collector cannot see into DDP."""
        self.comm = comm
        self.processes = comm.progress.mesh.workers
        self.passes = 0  # the backward passes that it has averaged
        self._bytes_sent = 0  # apart from those of `_quantized`
        self.is_in_pass = False
        self.compression = CompressionMeter()
        self.buckets = BucketCache()
        self._session = session
        self._sends_bfloat16 = False
        self._quantized: QuantizedAllReduce | None = None
        self._transport = _StepTransport(comm)
        self._pass = BackwardPass(0, 0)
        self._before_pass: Callable[[], None] | None = None
        self._of_active: bool | None = None  # who counts in the mean, inside join()
        self._is_finished = False
        self.are_all_active = True  # in the last pass
        self._divisor = self.processes
        self._sums: list[_Sum] = []  # in flight

    def set_bfloat16(self, sends_bfloat16: bool) -> None:
        self._sends_bfloat16 = sends_bfloat16

    def quantize(self, codec: Codec, placement: RankPlacement, seed: int) -> None:
        if self._quantized is None or self._quantized.codec != codec:
            self.stop_quantizing()
            self._quantized = QuantizedAllReduce(codec, self._transport, placement, seed)

    def stop_quantizing(self) -> None:
        self._bytes_sent = self.bytes_sent
        self._quantized = None

    @property
    def bytes_sent(self) -> int:
        return self._bytes_sent + (self._quantized.bytes_sent if self._quantized else 0)

    def begin_step(self, step: int) -> None:
        self._pass = BackwardPass(step, 0)

    def set_meter(self, meter: WaitMeter | None) -> None:
        self._transport.meter = meter

    def call_before_passes(self, callback: Callable[[], None] | None) -> None:
        """All processes call `callback` together, so it may communicate."""
        self._before_pass = callback

    def set_join(self, of_active: bool | None) -> None:
        self._of_active = of_active
        self._divisor = self.processes

    def set_finished(self, is_finished: bool) -> None:
        """Inside join(), DDP calls the hook of a process without batches with zeros."""
        self._is_finished = is_finished
        self.are_all_active = not is_finished

    def _begin_pass(self) -> None:
        if self._before_pass is not None:
            self._before_pass()
        if self._of_active is not None:
            rows = self.comm.checked_barrier(Call.JOIN, not self._is_finished, *self._pass)
            active = sum(is_active for is_active, _, _ in rows)
            # A finished process makes no steps.
            self._pass = max(BackwardPass(*row[1:]) for row in rows)
            self.are_all_active = active == self.processes
            self._divisor = active if self._of_active else self.processes
        self.is_in_pass = True

    @not_compiled
    def average(self, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
        try:
            meter = self._transport.meter
            found, (is_first, is_last) = self.buckets.find(bucket)
            with contextlib.nullcontext() if meter is None else meter.in_hook(is_last):
                if is_first:
                    self._begin_pass()
                self._send(found)
                if is_last:
                    self._receive()
            if meter is not None and is_last and not self._is_finished:
                meter.time_reducer()
            return found.mean
        except BaseException:
            with self._session.abort_on_error():  # The others must hear of it at once.
                self.comm.abort()
                if self._quantized is not None:
                    self._quantized.release_buckets()
                raise

    def _ring_bytes(self, values: torch.Tensor) -> int:
        """Returns what a ring all-reduce sends from each process, and so from each node."""
        return 0 if values.is_sparse else 2 * (self.processes - 1) * values.nbytes // self.processes

    def _send(self, bucket: Bucket) -> None:
        gradients = bucket.gradients
        exact_bytes = self._ring_bytes(gradients)
        if self._quantized is not None and not gradients.is_sparse:
            self.compression.add_bucket(gradients, self._quantized.node_bytes(bucket), exact_bytes)
            self._quantized.start(bucket, self._pass, self._divisor, self._pass.number > 0)
            return
        is_narrowed = self._sends_bfloat16 and gradients.element_size() > 2 and exact_bytes > 0
        if is_narrowed:
            narrow_bytes = 2 * exact_bytes / gradients.element_size()
            self.compression.add_bucket(gradients, narrow_bytes, exact_bytes)
        gradients.mul_(1 / self._divisor)  # A division would not give DDP's bits.
        sent = gradients.bfloat16() if is_narrowed else gradients
        self._sums.append(_Sum(gradients, sent, self.comm.start_step_sum(sent)))
        self._bytes_sent += self._ring_bytes(sent)

    def _receive(self) -> None:
        """On a GPU it holds up only the stream, for which the end of the backward pass waits."""
        sums = self._sums
        self._sums = []
        self.is_in_pass = False
        handles = [one.handle for one in sums]
        if (sample := self.compression.take_sample()) is not None:
            handles.append(self.comm.start_step_sum(sample))
        if self._quantized is not None:
            self._quantized.finish()
        with self._transport.waiting():
            self.comm.wait_for_step(handles)
        for gradients, sent, _ in sums:
            if sent is not gradients:
                gradients.copy_(sent)
        if self._quantized is not None or self._sends_bfloat16:
            self.compression.end_pass(sample, self._divisor)
        self.buckets.end_pass()
        self.passes += 1
        self._pass = BackwardPass(self._pass.step, self._pass.number + 1)
