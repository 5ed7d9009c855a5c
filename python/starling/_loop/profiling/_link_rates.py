"""Measures a process group's rates and latencies, in the terms of cluster/cluster.proto."""

import statistics
import time
from collections.abc import Callable
from typing import Any

import torch

from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._worker_mesh import WorkerMesh
from starling._gpu import _device

_MAX_MESSAGES = 16
# Transfers grow to the size of the model within these bounds, or until they take this long.
_MIN_BYTES, _MAX_BYTES, _LONG_SECONDS = 4 << 20, 128 << 20, 0.3
_REPEATS, _CPU_REPEATS = 5, 3
_OVERLAP_FACTOR = 1.25  # Computing lasts so much longer than the transfer did alone.
# A smaller lag of all-reduce may be chance, and would be taken for a limit on faster links.
_NOISE = 0.1
_TCP_PAYLOAD = 0.956  # 1448 bytes in a frame of 1514

_PostMessage = Callable[
    [int, int], int | None
]  # posts a message: first element and count -> ticket


def lost_seconds(post: Callable[[], Any], seconds: float) -> float:
    """Calls `post`, computes until `seconds` have passed, and returns how many it could not use.

    Short pieces of work show interruptions whatever the speed of the processor is at the time.
    """
    # torch gives a thread no fewer elements.
    values = torch.ones(torch.get_num_threads() << 15, dtype=torch.float32, device="cpu")
    results, durations = torch.sin(values), list[float]()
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
    """Posts as many messages at once as the model has buckets, because the loop does."""

    def __init__(
        self,
        mesh: WorkerMesh,
        comm: ProcessGroupCommunicator,
        device: torch.device,
        buckets: list[int],
    ) -> None:
        self._mesh, self._comm, self._device = mesh, comm, device
        self.messages = min(len(buckets), _MAX_MESSAGES)
        self._max_count = min(max(sum(buckets), _MIN_BYTES), _MAX_BYTES) // 4 // self.messages
        self._half = self._max_count * self.messages
        self._values = torch.zeros(2 * self._half, dtype=torch.float32, device=device)
        self.address = _device.address_of(self._values)

    def all_reduce(self, first: int, count: int) -> int:
        return self._comm.start_sum(self._values[first : first + count])

    def ring(self, members: range) -> _PostMessage:
        """Each of `members` sends to the next."""

        def start(first: int, count: int) -> int | None:
            if self._mesh.worker not in members:
                return None
            index = members.index(self._mesh.worker)
            sent, received = (
                (self.address + 4 * offset, count, "F32") for offset in (first, self._half + first)
            )
            return self._comm.exchange(
                [(members[(index + 1) % len(members)], sent)], [(members[index - 1], received)]
            )

        return start

    def _post(self, start: _PostMessage, count: int) -> list[int]:
        handles = [start(k * count, count) for k in range(self.messages)]
        return [handle for handle in handles if handle is not None]

    def _seconds(self, start: _PostMessage, count: int, repeats: int) -> float:
        """Returns the median of the slowest worker's times, which all get alike."""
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
        """Returns the us that a message takes whatever its size, and the Gbit/s beyond that."""
        empty, count = self._seconds(start, 1, 3 * _REPEATS), max(self._max_count >> 8, 1)
        while self._seconds(start, count, 1) < empty + _LONG_SECONDS and count < self._max_count:
            count = min(4 * count, self._max_count)
        full = self._seconds(start, count, _REPEATS)
        # Where latency hides the transfer, its rate is only known to be high.
        transfer = max(full - empty, 0.1 * full)
        self._last = start, count, full
        return 1e6 * empty / self.messages, 32e-9 * count * self.messages / transfer

    def cpu_ms_per_mb(self) -> float | None:
        """Returns what the messages that were measured last take from computing beside them."""
        if _device.is_gpu(self._device):
            return None
        comm, (start, count, full), handles = self._comm, self._last, list[int]()
        seconds, lost = _OVERLAP_FACTOR * full, []
        for _ in range(_CPU_REPEATS):
            baseline = lost_seconds(lambda: None, seconds)
            comm.sum(torch.zeros(1, device="cpu"))
            with_messages = lost_seconds(lambda: handles.extend(self._post(start, count)), seconds)
            lost.append(with_messages - baseline)
            while handles:
                comm.wait(handles.pop(0))
        median = torch.tensor([statistics.median(lost)], dtype=torch.float64, device="cpu")
        return max(1e3 * float(comm.average(median)), 0) / (4e-6 * count * self.messages)


def measure(
    mesh: WorkerMesh,
    comm: ProcessGroupCommunicator,
    device: torch.device,
    buckets: list[int],
    per_node: int,
) -> dict[str, Any]:
    """Returns fields of a ClusterSpec. All workers call it, with no exchange in flight."""
    probe, workers = _LinkProbe(mesh, comm, device, buckets), mesh.workers
    local_rank, rates = mesh.worker % per_node, {}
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
    # A ring's sum sends this much through its slowest link.
    ring, slowest = sum_gbps * 2 * (workers - 1) / workers, min(rates.values())
    if per_node < workers:  # NCCL's sum may use more of a machine's links than a pair does.
        rates["communicator_gbps"] = max(pair_gbps, min(ring, rates["nic_gbps"]))
    fields: dict[str, Any] = {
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
    # A message takes collective + hop, and a ring's sum collective + 2 (workers - 1) hops.
    hop_us = min(max(sum_us - message_us, 0) / (2 * workers - 3), sum_us / (2 * workers - 2))
    return {
        **fields,
        "collective_latency_us": max(message_us - hop_us, 0),
        "hop_latency_us": hop_us,
    }
