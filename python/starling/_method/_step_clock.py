"""Measures a run from the end of its first step to the end of its latest, with no collective."""

import time
from typing import NamedTuple

import torch

from starling._base.gpu import _capture
from starling._comm._totals import totals


class ProcessCounters(NamedTuple):
    """The process's counters at one time, or their change over some steps."""

    seconds: float
    waiting_seconds: float
    bytes_between_nodes: float


class StepClock:
    """Several optimizers may end the same step, which then counts once."""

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
