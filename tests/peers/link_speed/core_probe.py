"""Measures how fast a core is during a run, since that drifts on a shared host."""

import statistics
import time

import numpy as np
import torch

_WINDOW_STEPS = 50
_TRIMMED_SHARE = 0.1  # at each end of a window's times, which leaves out interruptions
_MATRIX_SIZE = 128
_SMALL_OPERATIONS = 30


def _trimmed_mean(values: np.ndarray) -> float:
    cut = int(_TRIMMED_SHARE * len(values))
    return float(np.sort(values)[cut : len(values) - cut].mean())


class CoreProbe:
    """Times a fixed piece of work, which mixes arithmetic and dispatch as a step does."""

    def __init__(self) -> None:
        self._matrix = torch.ones(_MATRIX_SIZE, _MATRIX_SIZE)
        self._vector = torch.ones(16)
        self._seconds: list[float] = []

    def _work(self) -> None:
        torch.mm(self._matrix, self._matrix)
        for _ in range(_SMALL_OPERATIONS):
            torch.add(self._vector, self._vector)

    def sample(self) -> None:
        self._work()  # What a system has done to the caches must not count as a slower core.
        # Reading the thread's own clock would let a system's background threads take the core.
        begin = time.perf_counter()
        self._work()
        self._seconds.append(time.perf_counter() - begin)

    def window_seconds(self, steps: int) -> list[float]:
        """Returns the probe's time in each window of a run that has this many steps."""
        windows = np.array_split(np.array(self._seconds), max(1, steps // _WINDOW_STEPS))
        return [_trimmed_mean(window) for window in windows]


def seconds_on_slower_core(windows_by_worker: list[list[float]]) -> float:
    """Workers that wait for each other keep the pace of whichever core is slower at the time."""
    return statistics.fmean(map(max, zip(*windows_by_worker, strict=True)))
