"""Records what happens in the steps of the own loop, and writes it in Chrome's trace format."""

import contextlib
import time
from collections.abc import Iterator
from typing import Any

import torch

from starling._gpu import _device

# The kinds of events. The first two enclose a span, and the next two a message.
BEGIN, END, POSTED, ARRIVED, FORWARD, GRADIENT, STEP_END = range(7)
WAIT, OPTIMIZER = "wait", "optimizer"  # All other spans are the method's work.

Event = tuple[float, int, Any]  # ms, kind and detail

_NOT_RECORDED = contextlib.nullcontext()


class Recording:
    """On a GPU its moments are events of the stream, because the GPU runs behind the program."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._gpu = getattr(torch, device.type) if _device.is_gpu(device) else None
        self._events: list[tuple[Any, int, Any]] = []

    def _now(self) -> Any:
        if self._gpu is None:
            return time.perf_counter()
        event = self._gpu.Event(enable_timing=True)
        event.record(self._gpu.current_stream(self._device))
        return event

    def add(self, kind: int, detail: Any = None) -> None:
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
        recording = None if recording is self else recording

    def events(self) -> list[Event]:
        """Times count from now and are negative, so workers that have just met share a clock."""
        now = self._now()
        if self._gpu is None:
            return [(1e3 * (at - now), kind, detail) for at, kind, detail in self._events]
        self._gpu.synchronize(self._device)
        return [(-at.elapsed_time(now), kind, detail) for at, kind, detail in self._events]


# One for the whole process, so that waiting in any of its connections is told from computing.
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
        yield events[before][0], events[before + 1 : last + 1]


def passes_of(start: float, events: list[Event]) -> tuple[float, dict[int, float]]:
    """Returns when a step's first forward pass began, and when each gradient was complete."""
    forward = next((ms for ms, kind, _ in events if kind == FORWARD), start)
    return forward, {index: ms for ms, kind, index in events if kind == GRADIENT}


def bucket_times(gradients: dict[int, float], buckets: list[range]) -> list[float]:
    """Returns when the first gradient was complete, and then when each bucket could leave."""
    times = [min(gradients.values())]
    for bucket in buckets:
        times.append(max([times[-1], *(gradients[i] for i in bucket if i in gradients)]))
    return times


_TRACKS = ("steps", "passes", "buckets", "method")


def _slices(events: list[Event], buckets: list[range]) -> Iterator[tuple[str, str, float, float]]:
    for start, step_events in steps_of(events):
        yield "steps", f"step {step_events[-1][2]}", start, step_events[-1][0]
        forward, gradients = passes_of(start, step_events)
        if gradients:
            times = bucket_times(gradients, buckets)
            yield "passes", "forward", min(forward, times[0]), times[0]
            yield "passes", "backward", times[0], times[-1]
            for number in range(len(buckets)):
                yield "buckets", f"bucket {number}", times[number], times[number + 1]
    begins = []
    for ms, kind, name in events:
        if kind == BEGIN:
            begins.append(ms)
        elif kind == END:
            yield "method", name, begins.pop(), ms


def trace(workers: list[list[Event]], buckets: list[range]) -> dict[str, Any]:
    """Returns what Perfetto opens: a process for each worker."""
    first = min(events[0][0] for events in workers)
    trace_events: list[dict[str, Any]] = []

    def add(worker: int, track: int, phase: str, name: str, **fields: Any) -> None:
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
        slices = sorted(_slices(events, buckets), key=lambda one: (one[2], -one[3]))
        for track, name, begin, end in slices:
            times = {"ts": us(begin), "dur": us(end) - us(begin)}
            add(worker, base + _TRACKS.index(track), "X", name, cat=track, **times)
        posted = {}
        for number, (ms, kind, detail) in enumerate(events):
            if kind == POSTED:
                posted[detail[0]] = ms, *detail[1:]
            elif kind == ARRIVED and detail in posted:
                begin, name, arguments = posted.pop(detail)
                message = {"cat": "messages", "id": f"{worker}.{number}"}
                add(worker, base, "b", name, ts=us(begin), args=arguments, **message)
                add(worker, base, "e", name, ts=us(ms), **message)
    return {"traceEvents": trace_events, "displayTimeUnit": "ms"}
