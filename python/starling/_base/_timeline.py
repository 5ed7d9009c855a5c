"""Records the events of a script's training steps, and writes them in Chrome's trace format."""

import contextlib
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

import torch

from starling._base.gpu import _device

# The kinds of events. The first two enclose a span, and the next two a message.
BEGIN, END, POSTED, ARRIVED, FORWARD, GRADIENT, STEP_END = range(7)
# The names of two spans. All other spans are the method's work.
WAIT = "wait"
OPTIMIZER = "optimizer"

# Milliseconds, kind, and a detail whose type depends on the kind. Workers exchange them as JSON.
Event = tuple[float, int, Any]

_NOT_RECORDED = contextlib.nullcontext()


class Recording:
    """A list of timestamped events of this process.

    On a GPU the timestamps are events of the stream, because the GPU runs behind the host.
    """

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._gpu = getattr(torch, device.type) if _device.is_gpu(device) else None
        # A timestamp is a float on the host, and an event of the runtime on a GPU.
        self._events: list[tuple[Any, int, object]] = []

    def _now(self) -> "float | torch.cuda.Event":
        if self._gpu is None:
            return time.perf_counter()
        event = self._gpu.Event(enable_timing=True)
        event.record(self._gpu.current_stream(self._device))
        return event

    def add(self, kind: int, detail: object = None) -> None:
        self._events.append((self._now(), kind, detail))

    @contextlib.contextmanager
    def span(self, name: str) -> Iterator[None]:
        self.add(BEGIN, name)
        try:
            yield
        finally:
            self.add(END, name)

    def stop(self) -> None:
        global recording
        if recording is self:
            recording = None

    def events(self) -> list[Event]:
        """Returns the events with times relative to now, so a barrier aligns workers' clocks."""
        now = self._now()
        if self._gpu is None:
            return [(1e3 * (at - now), kind, detail) for at, kind, detail in self._events]
        self._gpu.synchronize(self._device)
        return [(-at.elapsed_time(now), kind, detail) for at, kind, detail in self._events]


# It is global, so that no wait in any of the process's communicators counts as compute time.
recording: Recording | None = None


def record(device: torch.device) -> Recording:
    global recording
    recording = Recording(device)
    return recording


def span(name: str) -> contextlib.AbstractContextManager[None]:
    return _NOT_RECORDED if recording is None else recording.span(name)


def steps_of(events: list[Event]) -> Iterator[tuple[float, list[Event]]]:
    """Yields the start and the events of each step. It lasts until the method has ended it."""
    ends = [i for i, (_, kind, _) in enumerate(events) if kind == STEP_END]
    for before, last in zip(ends, ends[1:], strict=False):
        start, _, _ = events[before]
        yield start, events[before + 1 : last + 1]


def passes_of(start: float, events: list[Event]) -> tuple[float, dict[int, float]]:
    """Returns when a step's first forward pass began, and when each gradient was complete."""
    forward = next((ms for ms, kind, _ in events if kind == FORWARD), start)
    return forward, {index: ms for ms, kind, index in events if kind == GRADIENT}


def bucket_times(gradients: dict[int, float], buckets: list[range]) -> list[float]:
    """Returns when the first gradient was complete, and then when each bucket was ready."""
    times = [min(gradients.values())]
    for bucket in buckets:
        times.append(max([times[-1], *(gradients[i] for i in bucket if i in gradients)]))
    return times


_TRACKS = ("steps", "passes", "buckets", "method")


class _Slice(NamedTuple):
    """A named interval on one track of the trace, in ms."""

    track: str
    name: str
    begin: float
    end: float


def _slices(events: list[Event], buckets: list[range]) -> Iterator[_Slice]:
    for start, step_events in steps_of(events):
        end, _, step = step_events[-1]
        yield _Slice("steps", f"step {step}", start, end)
        forward, gradients = passes_of(start, step_events)
        if gradients:
            times = bucket_times(gradients, buckets)
            yield _Slice("passes", "forward", min(forward, times[0]), times[0])
            yield _Slice("passes", "backward", times[0], times[-1])
            for number in range(len(buckets)):
                yield _Slice("buckets", f"bucket {number}", times[number], times[number + 1])
    begins = []
    for ms, kind, name in events:
        if kind == BEGIN:
            begins.append(ms)
        elif kind == END:
            yield _Slice("method", name, begins.pop(), ms)


def trace(workers: list[list[Event]], buckets: list[range]) -> dict[str, object]:
    """Returns a trace that Perfetto opens, with a process for each worker."""
    first = min(events[0][0] for events in workers)
    trace_events: list[dict[str, object]] = []

    def add(worker: int, track: int, phase: str, name: str, **fields: object) -> None:
        trace_events.append(
            {"pid": worker + 1, "tid": track + 1, "ph": phase, "name": name, **fields}
        )

    def us(ms: float) -> int:
        return round(1e3 * (ms - first))

    for worker, events in enumerate(workers):
        base = worker * len(_TRACKS)
        add(worker, base, "M", "process_name", args={"name": f"worker {worker}"})
        for number, track in enumerate(_TRACKS):
            add(worker, base + number, "M", "thread_name", args={"name": track})
        # Of two that begin together, the outer one must come first.
        slices = sorted(_slices(events, buckets), key=lambda part: (part.begin, -part.end))
        for track, name, begin, end in slices:
            times = {"ts": us(begin), "dur": us(end) - us(begin)}
            add(worker, base + _TRACKS.index(track), "X", name, cat=track, **times)
        posted = {}
        for number, (ms, kind, detail) in enumerate(events):
            if kind == POSTED:
                exchange_id, name, arguments = detail
                posted[exchange_id] = ms, name, arguments
            elif kind == ARRIVED and detail in posted:
                begin, name, arguments = posted.pop(detail)
                message = {"cat": "messages", "id": f"{worker}.{number}"}
                add(worker, base, "b", name, ts=us(begin), args=arguments, **message)
                add(worker, base, "e", name, ts=us(ms), **message)
    return {"traceEvents": trace_events, "displayTimeUnit": "ms"}
