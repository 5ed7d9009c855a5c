"""Measures what a step on a CPU would take without Starling.

Starling takes time from the script's thread in two ways: by running its own code there, and by
threads of the transport that compete for the same core. A GPU hides both.
"""

import contextlib
import operator
import os
import threading
import time
import weakref
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._model._background_thread_clock import BackgroundThreadClock

# Its second number is the nanoseconds for which the thread has waited for a core.
_SCHEDULER_STATISTICS = "/proc/thread-self/schedstat"


class ScriptTime(NamedTuple):
    """The seconds that a thread has spent outside Starling, in all or in some steps."""

    in_script: float = 0
    without_core: float = 0  # the part of that in which the thread was ready, but did not run
    of_other_threads: float = 0  # the processor time of those that are not the script's

    def plus(self, other: "ScriptTime") -> "ScriptTime":
        return ScriptTime(*map(operator.add, self, other))

    def minus(self, other: "ScriptTime") -> "ScriptTime":
        return ScriptTime(*map(operator.sub, self, other))

    @property
    def contention(self) -> float:
        """Leaves out what a lone worker would lose too, to other processes or its own threads."""
        return max(0, min(self.without_core, self.of_other_threads))

    @property
    def alone(self) -> float:
        return self.in_script - self.contention


class _CoreWaits:
    """The kernel's count of how long the thread that has made this object has waited for a core."""

    def __init__(self) -> None:
        self._process = os.getpid()
        self._file: int | None = None
        with contextlib.suppress(OSError):  # Some kernels and sandboxes do not count it.
            self._file = os.open(_SCHEDULER_STATISTICS, os.O_RDONLY)
            weakref.finalize(self, os.close, self._file).atexit = False

    def seconds(self) -> float:
        if self._file is None or os.getpid() != self._process:
            return 0
        return int(os.pread(self._file, 64, 0).split()[1]) / 1e9


class ScriptClock(threading.local):
    """Runs while a thread is in the script's code, which includes its optimizer's update.

    Each start and stop costs a system call, so it only runs while it has a reader.
    """

    def __init__(self) -> None:
        self._readers: weakref.WeakSet[ScriptTimeReader] = weakref.WeakSet()
        self._core_waits: _CoreWaits | None = None  # until it is first read
        self._background_clock = BackgroundThreadClock()
        self._is_in_script = True
        self._in_script = 0.0
        self._without_core = 0.0
        self._last_reading = 0.0, 0.0

    def _advance(self) -> None:
        if self._core_waits is None or not self._readers:
            return
        now = time.perf_counter()
        waited = self._core_waits.seconds()
        if self._is_in_script:
            then, waited_then = self._last_reading
            self._in_script += now - then
            self._without_core += waited - waited_then
        self._last_reading = now, waited

    @contextlib.contextmanager
    def _switched(self, is_in_script: bool) -> Iterator[None]:
        was_in_script = self._is_in_script
        self._advance()
        self._is_in_script = is_in_script
        try:
            yield
        finally:
            self._advance()
            self._is_in_script = was_in_script

    def stopped(self) -> contextlib.AbstractContextManager[None]:
        """Encloses Starling's own work, and its waits."""
        return self._switched(False) if self._is_in_script else contextlib.nullcontext()

    def running(self) -> contextlib.AbstractContextManager[None]:
        """Encloses the script's work inside `stopped`."""
        return contextlib.nullcontext() if self._is_in_script else self._switched(True)

    def remove_reader(self, reader: "ScriptTimeReader") -> None:
        self._readers.discard(reader)

    def read(self, reader: "ScriptTimeReader") -> ScriptTime:
        """Returns totals, of which only the growth between two readings has a meaning."""
        self._readers.add(reader)
        if self._core_waits is None:
            self._core_waits = _CoreWaits()
            self._last_reading = time.perf_counter(), self._core_waits.seconds()
        self._advance()
        return ScriptTime(self._in_script, self._without_core, self._seconds_of_other_threads())

    def _seconds_of_other_threads(self) -> float:
        if torch.get_num_threads() > 1:  # Most of them would be those of the script's kernels.
            return 0
        of_script = time.thread_time() + self._background_clock.seconds()
        return time.process_time() - of_script


script_clock = ScriptClock()


class ScriptTimeReader:
    """Divides the script's time among steps. On a GPU, all its times are 0."""

    def __init__(self, device: torch.device) -> None:
        self._is_on_cpu = device.type == "cpu"
        self._earlier: ScriptTime | None = None

    def take(self) -> ScriptTime:
        """Returns the time since the last call. The first call only begins to count."""
        if not self._is_on_cpu:
            return ScriptTime()
        earlier = self._earlier
        self._earlier = script_clock.read(self)
        return ScriptTime() if earlier is None else self._earlier.minus(earlier)

    def stop(self) -> None:
        """Makes the next call of `take` a first one."""
        self._earlier = None
        script_clock.remove_reader(self)
