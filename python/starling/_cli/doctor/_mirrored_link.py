"""Lets one GPU play a process of a cluster: a transfer holds up a stream for its duration.

Kernels, launches and Python are real. NCCL's own kernels and the peers' delays are left out.
"""

import contextlib
import functools
import itertools
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._base.gpu import _device, _instants
from starling._ddp._transport import Messages

_NVLINK_BYTES_PER_SECOND = 300e9
_LATENCY_SECONDS = 30e-6
_TIMED_CYCLES = 10**8


class Cluster(NamedTuple):
    """The GPUs of a node share its network card, which is full duplex."""

    nodes: int
    gpus_per_node: int
    gbit_per_second: float


@functools.cache
def _cycles_per_second(device: torch.device) -> float:
    _torch_internals.spin_gpu(_TIMED_CYCLES)  # It loads the kernel and raises the clock rate.
    begin = _instants.now(device)
    _torch_internals.spin_gpu(_TIMED_CYCLES)
    end = _instants.now(device)
    torch.cuda.synchronize(device)
    return 1e3 * _TIMED_CYCLES / _instants.elapsed_ms(begin, end)


class MirroredLink:
    """The Transport of rank 0, whose peers send zeros. As in NCCL, operations follow each other."""

    def __init__(self, cluster: Cluster, device: torch.device) -> None:
        self.ranks = range(cluster.nodes * cluster.gpus_per_node)
        self.node_of_rank = [rank // cluster.gpus_per_node for rank in self.ranks]
        self._cluster = cluster
        self._cycles_per_second = _cycles_per_second(device)
        self._stream = torch.cuda.Stream(device, priority=-1)
        self._handles = itertools.count()
        self._ends: dict[int, torch.cuda.Event] = {}

    @contextlib.contextmanager
    def _transfer(self, bytes_inside_node: float, bytes_of_node: float) -> Iterator[int]:
        """Yields the handle. The transfers inside the node and between nodes overlap."""
        seconds = _LATENCY_SECONDS + max(
            bytes_inside_node / _NVLINK_BYTES_PER_SECOND,
            8 * bytes_of_node / (1e9 * self._cluster.gbit_per_second),
        )
        handle = next(self._handles)
        self._stream.wait_stream(torch.cuda.current_stream(self._stream.device))
        with _device.on_stream(self._stream):
            _torch_internals.spin_gpu(round(seconds * self._cycles_per_second))
            yield handle
        self._ends[handle] = self._stream.record_event()

    def warm_up(self, peers: list[int]) -> None:
        """It has no connections to open."""

    def exchange(self, sends: Messages, receives: Messages) -> int:
        inside = 0
        between = 0
        for rank, buffer in sends:
            if self.node_of_rank[rank] == 0:
                inside += _device.view(buffer).nbytes
            else:
                between += _device.view(buffer).nbytes
        with self._transfer(inside, between * self._cluster.gpus_per_node) as handle:
            for _, buffer in receives:
                _device.view(buffer).zero_()
        return handle

    def start_step_sum(self, values: torch.Tensor) -> int:
        """Takes as long as a ring at the link's full rate."""
        of_node = 2 * (1 - 1 / self._cluster.nodes) * values.nbytes
        with self._transfer(2 * values.nbytes, of_node) as handle:
            return handle

    def wait_in_step(self, handle: int) -> None:
        torch.cuda.current_stream(self._stream.device).wait_event(self._ends.pop(handle))

    def wait_for_step(self, handles: Sequence[int]) -> None:
        for handle in handles:
            self.wait_in_step(handle)
