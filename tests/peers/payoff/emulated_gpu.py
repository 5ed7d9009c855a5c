"""Sleeps in place of a GPU, so that a site has a known speed on any processor."""

import contextlib
import time

_MAX_CREDIT_STEPS = 4


def blocked_seconds() -> float:
    """Reads a clock that runs only while this thread neither computes nor waits for a core."""
    queued = 0.0
    with contextlib.suppress(OSError), open("/proc/thread-self/schedstat") as file:
        queued = int(file.read().split()[1]) / 1e9
    return time.monotonic() - time.thread_time() - queued


class EmulatedGpu:
    """Shortens each sleep by the time that the thread has computed or queued since the last."""

    def __init__(self, step_seconds: float, slowness: float) -> None:
        self._step_seconds = step_seconds
        self._slowness = slowness
        self._busy_seconds: float | None = None  # at the end of the last sleep
        self._credit = 0.0

    def compute(self, steps: float) -> None:
        seconds = steps * self._step_seconds * self._slowness
        begin = time.monotonic()
        if self._busy_seconds is not None:
            self._credit += begin - blocked_seconds() - self._busy_seconds
            self._credit = min(self._credit, _MAX_CREDIT_STEPS * self._step_seconds)
        time.sleep(max(0, seconds - self._credit))
        self._credit += time.monotonic() - begin - seconds
        self._busy_seconds = time.monotonic() - blocked_seconds()
