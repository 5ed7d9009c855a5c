"""Measures a process group's rates and latencies, in the terms of cluster/cluster.proto."""

import statistics
import time
from collections.abc import Callable

import torch

from starling._base.gpu import _device
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._worker_mesh import WorkerMesh

_MAX_MESSAGES = 16
# Transfers grow to the size of the model within these bounds, or until they take this long.
_MIN_BYTES = 4 << 20
_MAX_BYTES = 128 << 20
_LONG_SECONDS = 0.3
_REPEATS = 5
_CPU_REPEATS = 3
_OVERLAP_FACTOR = 1.25  # Overlapping compute lasts this many times as long as the transfer alone.
# A smaller lag of all-reduce may be chance, and would be taken for a limit on faster links.
_NOISE = 0.1
_TCP_PAYLOAD = 0.956  # 1448 bytes in a frame of 1514

# Posts a message, given its first element and its count, and returns a handle to wait for.
_PostMessage = Callable[[int, int], int | None]


def lost_seconds(post: Callable[[], object], seconds: float) -> float:
    """Calls `post`, computes until `seconds` have passed, and returns how many it could not use.

    Short pieces of work show interruptions whatever the speed of the processor is at the time.
    """
    # torch gives a thread at least 2**15 elements, so this size occupies all threads.
    values = torch.ones(torch.get_num_threads() << 15, dtype=torch.float32, device="cpu")
    results = torch.sin(values)
    durations: list[float] = []
    begin = time.perf_counter()
    post()
    last = time.perf_counter()
    while last < begin + seconds or not durations:
        torch.sin(values, out=results)
        now = time.perf_counter()
        durations.append(now - last)
        last = now
    return last - begin - len(durations) * statistics.median(durations)


class _LinkProbe:
    """A benchmark of the latency, bandwidth and CPU cost of messages between workers.

    Like the training loop, it posts as many messages at once as the model has buckets.
    """

    def __init__(
        self,
        mesh: WorkerMesh,
        comm: ProcessGroupCommunicator,
        device: torch.device,
        buckets: list[int],
    ) -> None:
        self._mesh = mesh
        self._comm = comm
        self._device = device
        self.messages = min(len(buckets), _MAX_MESSAGES)
        max_bytes = min(max(sum(buckets), _MIN_BYTES), _MAX_BYTES)
        self._max_count = max_bytes // 4 // self.messages
        self._half = self._max_count * self.messages
        self._values = torch.zeros(2 * self._half, dtype=torch.float32, device=device)
        self.address = _device.address_of(self._values)

    def all_reduce(self, first: int, count: int) -> int:
        return self._comm.start_sum(self._values[first : first + count])

    def ring(self, members: range) -> _PostMessage:
        """Returns a function with which each of `members` sends to the next."""

        def start(first: int, count: int) -> int | None:
            if self._mesh.worker not in members:
                return None
            index = members.index(self._mesh.worker)
            successor = members[(index + 1) % len(members)]
            predecessor = members[index - 1]
            sent = (self.address + 4 * first, count, "F32")
            received = (self.address + 4 * (self._half + first), count, "F32")
            return self._comm.exchange([(successor, sent)], [(predecessor, received)])

        return start

    def _post(self, start: _PostMessage, count: int) -> list[int]:
        handles = [start(k * count, count) for k in range(self.messages)]
        return [handle for handle in handles if handle is not None]

    def _seconds(self, start: _PostMessage, count: int, repeats: int) -> float:
        """Returns the median of the slowest worker's times. All workers get the same result."""
        comm = self._comm
        times = torch.zeros(self._mesh.workers, repeats, dtype=torch.float64, device="cpu")
        for repeat in range(repeats):
            comm.sum(torch.zeros(1, device="cpu"))  # All begin together.
            begin = time.perf_counter()
            for handle in self._post(start, count):
                comm.wait(handle)
            comm.synchronize()
            _device.synchronize(self._device)
            times[self._mesh.worker, repeat] = time.perf_counter() - begin
        comm.sum(times.view(-1))
        return float(statistics.median(times.max(0).values.tolist()))

    def measure(self, start: _PostMessage) -> tuple[float, float]:
        """Returns a message's latency in microseconds, and the bandwidth in Gbit/s."""
        empty = self._seconds(start, 1, 3 * _REPEATS)
        count = max(self._max_count >> 8, 1)
        while self._seconds(start, count, 1) < empty + _LONG_SECONDS and count < self._max_count:
            count = min(4 * count, self._max_count)
        full = self._seconds(start, count, _REPEATS)
        # Where latency hides the transfer, its rate is only known to be high.
        transfer = max(full - empty, 0.1 * full)
        self._last = start, count, full
        latency_us = 1e6 * empty / self.messages
        gbps = 32e-9 * count * self.messages / transfer
        return latency_us, gbps

    def cpu_ms_per_mb(self) -> float | None:
        """Returns the CPU time that the last measured messages take from overlapping compute."""
        if _device.is_gpu(self._device):
            return None
        comm = self._comm
        start, count, full = self._last
        handles: list[int] = []
        seconds = _OVERLAP_FACTOR * full
        lost = []
        for _ in range(_CPU_REPEATS):
            baseline = lost_seconds(lambda: None, seconds)
            comm.sum(torch.zeros(1, device="cpu"))
            with_messages = lost_seconds(lambda: handles.extend(self._post(start, count)), seconds)
            lost.append(with_messages - baseline)
            while handles:
                comm.wait(handles.pop(0))
        median = torch.tensor([statistics.median(lost)], dtype=torch.float64, device="cpu")
        lost_ms = max(1e3 * float(comm.average(median)), 0)
        megabytes = 4e-6 * count * self.messages
        return lost_ms / megabytes


def measure(
    mesh: WorkerMesh,
    comm: ProcessGroupCommunicator,
    device: torch.device,
    buckets: list[int],
    per_node: int,
) -> dict[str, object]:
    """Returns fields of a ClusterSpec. All workers call it, with no exchange in flight."""
    probe = _LinkProbe(mesh, comm, device, buckets)
    workers = mesh.workers
    local_rank = mesh.worker % per_node
    rates = {}
    try:
        if per_node > 1:
            node_workers = range(mesh.worker - local_rank, mesh.worker - local_rank + per_node)
            message_us, rates["node_gbps"] = probe.measure(probe.ring(node_workers))
        if per_node < workers:
            message_us, pair_gbps = probe.measure(probe.ring(range(local_rank, workers, per_node)))
            rates["nic_gbps"] = pair_gbps * per_node
        send_cpu = probe.cpu_ms_per_mb()
        if per_node < workers:
            if per_node > 1:
                _, pair_gbps = probe.measure(probe.ring(range(0, workers, per_node)))
            rates["communicator_gbps"] = pair_gbps
        sum_us, sum_gbps = probe.measure(probe.all_reduce)
        sum_cpu = probe.cpu_ms_per_mb()
    finally:
        _device.free(probe.address)
    # A ring all-reduce sends this much through its slowest link.
    ring = sum_gbps * 2 * (workers - 1) / workers
    slowest = min(rates.values())
    if per_node < workers:  # NCCL's all-reduce may use more of a machine's links than a pair.
        rates["communicator_gbps"] = max(pair_gbps, min(ring, rates["nic_gbps"]))
    fields: dict[str, object] = {
        "source": f"sends took {message_us:.0f} us and reached {slowest:.3g} Gbit/s; all-reduces "
        f"took {sum_us:.0f} us and reached a bus bandwidth of {ring:.3g} Gbit/s",
        # A single machine says nothing of the links to others. 0 allows any number.
        "nodes": int(per_node == workers),
        "workers_per_node": per_node,
        "library": comm.library,
        "collective": "RING",
        **rates,
    }
    if send_cpu is not None and sum_cpu is not None:
        fields["send_cpu_ms_per_mb"] = send_cpu
        fields["sum_cpu_ms_per_mb"] = sum_cpu * workers / (2 * (workers - 1))
    if per_node == workers:
        fields["node_gbps"] = ring  # Inside a machine, predictions know one rate for both.
    elif ring < (1 - _NOISE) * slowest:
        fields["sum_gbps"] = 1 / (1 / ring - 1 / slowest)
    if comm.library == "gloo":  # With nominal rates in the file, --link_gbps is nominal too.
        fields["payload_share"] = _TCP_PAYLOAD
        fields.update({name: rates[name] / _TCP_PAYLOAD for name in rates if name != "node_gbps"})
    # A message takes collective + hop, and a ring all-reduce collective + 2 (workers - 1) hops.
    hop_us = min(max(sum_us - message_us, 0) / (2 * workers - 3), sum_us / (2 * workers - 2))
    return {
        **fields,
        "collective_latency_us": max(message_us - hop_us, 0),
        "hop_latency_us": hop_us,
    }
