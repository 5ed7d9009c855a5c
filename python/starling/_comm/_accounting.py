"""Counts the time and the bytes that this process spends on communication, with no collective."""

import collections
import contextlib
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._base.gpu import _capture, _instants
from starling._base.gpu._instants import Instant

_MOST_PENDING = 1024  # A script may wait again and again without making a step.

Waits = list[tuple[Instant, Instant]]  # the begin and the end of each


class _Recording(NamedTuple):
    """The waits of a device's stream. While a GPU has work queued, a wait takes it no time."""

    device: torch.device
    waits: Waits


class ExchangeTotals:
    """On a GPU a wait is the time for which the stream stands still, which is known only later."""

    def __init__(self) -> None:
        self.bytes_between_nodes = 0
        self._device: torch.device | None = None
        self._waiting_ms = 0.0
        self._pending: collections.deque[tuple[Instant, Instant]] = collections.deque()
        self._recording: _Recording | None = None

    def add_bytes(self, between_nodes: int) -> None:
        self.bytes_between_nodes += between_nodes

    def time_waits_on(self, device: torch.device) -> None:
        self._device = device

    def now(self) -> Instant | None:
        """Returns None where a wait does not hold up the script, or cannot be timed."""
        device = self._device
        if device is None or threading.current_thread().name.startswith("starling"):
            return None
        if _capture.is_capturing(device):
            return None
        return _instants.now(device)

    def add_wait(self, begin: Instant) -> None:
        """Notes a wait that ends now."""
        assert self._device is not None
        self._pending.append((begin, _instants.now(self._device)))
        if len(self._pending) > _MOST_PENDING:
            self.waiting_seconds()

    @contextlib.contextmanager
    def waiting(self) -> Iterator[None]:
        """Encloses a wait of the host or of the current stream."""
        recording = self._recording
        begin = self.now()
        if recording is None:
            yield
        else:
            recorded_begin = _instants.now(recording.device)
            yield
            recording.waits.append((recorded_begin, _instants.now(recording.device)))
        if begin is not None:
            self.add_wait(begin)

    @contextlib.contextmanager
    def recorded(self, device: torch.device) -> Iterator[Waits]:
        """Yields a list that gets the waits inside. An enclosing recording does not get them."""
        enclosing = self._recording
        self._recording = _Recording(device, [])
        try:
            yield self._recording.waits
        finally:
            self._recording = enclosing

    def waiting_seconds(self) -> float:
        while self._pending and _instants.has_passed(self._pending[0][1]):
            self._waiting_ms += _instants.elapsed_ms(*self._pending.popleft())
        return self._waiting_ms / 1e3


totals = ExchangeTotals()  # over all communicators


class ProcessCounters(NamedTuple):
    """The process's counters at one time, or their change over some steps."""

    seconds: float
    waiting_seconds: float
    bytes_between_nodes: float


class StepClock:
    """Reads the totals at the end of a run's first step, and at the end of its latest.

    Several optimizers may end the same step, which then counts once.
    """

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self.steps = 0  # that lie between the two readings
        self._number = -1
        self._first: ProcessCounters | None = None
        self._latest: ProcessCounters | None = None
        self._is_captured = False

    def end_step(self, number: int) -> None:
        self._is_captured |= _capture.is_capturing(self._device)
        if self._is_captured:  # The graph's replays are steps that nobody counts.
            self.steps = 0
            return
        reading = ProcessCounters(
            time.perf_counter(), totals.waiting_seconds(), totals.bytes_between_nodes
        )
        if self._first is None:
            totals.time_waits_on(self._device)
        elif number != self._number:
            self.steps += 1
        if self.steps == 0:
            self._first = reading
        self._number = number
        self._latest = reading

    def measured(self) -> ProcessCounters | None:
        if not (self.steps and self._first and self._latest):
            return None
        return ProcessCounters(*(b - a for a, b in zip(self._first, self._latest, strict=True)))
