"""Lets a preempted site stop waiting for other sites, with a state that it can save.

A script checks for signals between steps, and a site that waits for others never gets there. So the
wait checks on its behalf. The site then leaves the run, and finishes its step alone.
"""

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from typing import NamedTuple

from starling._comm._watchdog import CommProgress
from starling._method.lanes._executor import THREAD_NAME

# Schedulers announce a time limit with these, but scripts have other uses for them too.
_SIGNALS_WITH_SHOULD_STOP = {
    signal.SIGINT,
    signal.SIGHUP,
    signal.SIGUSR1,
    signal.SIGUSR2,
    signal.SIGXCPU,
}
# One step brings the script to should_stop(), whose processes may agree on one more.
_STEPS_ALONE = 2


class _Pipe(NamedTuple):
    """The file descriptors of a pipe."""

    read_fd: int
    write_fd: int


class _SignalListener:
    """Observes the signals that have a Python handler, without replacing those handlers."""

    def __init__(self) -> None:
        self._pipe: _Pipe | None = None
        os.register_at_fork(after_in_child=self.close)

    def open(self) -> None:
        if self._pipe is None and threading.current_thread() is threading.main_thread():
            self._pipe = _Pipe(*os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC))
            previous_fd = signal.set_wakeup_fd(self._pipe.write_fd, warn_on_full_buffer=False)
            if previous_fd != -1:  # An event loop owns it.
                signal.set_wakeup_fd(previous_fd)

    def take(self) -> set[int]:
        try:
            return set(os.read(self._pipe.read_fd, 4096) if self._pipe else b"")
        except BlockingIOError:
            return set()

    def close(self) -> None:
        if self._pipe is None or threading.current_thread() is not threading.main_thread():
            return
        pipe = self._pipe
        self._pipe = None
        previous_fd = signal.set_wakeup_fd(-1)
        if previous_fd != pipe.write_fd:
            signal.set_wakeup_fd(previous_fd)
        for end in pipe:
            os.close(end)


_signals = _SignalListener()


class PreemptionHandler:
    """Decides from signals and stop requests when a waiting site should leave the run.

    The engine calls `log`, `wants_to_leave` and `interrupt` while this process waits.
    """

    def __init__(self, progress: CommProgress) -> None:
        self._progress = progress
        self._stopping_signals: set[int] = {signal.SIGTERM}
        self._requested: Callable[[], object] = lambda: False
        self._iteration = 0
        self.was_signalled = False
        self._asked_in = -2
        self._raised: BaseException | None = None
        self._steps_alone = 0
        self.has_left = False  # voluntarily
        self.is_in_loop = False

    def log(self, text: str) -> None:
        # All lanes report the same, so only the first prints. It runs outside the lanes' threads.
        if self._progress.mesh.rank == 0 and threading.current_thread().name != THREAD_NAME:
            print(f"starling: {text}\n", end="", file=sys.stderr, flush=True)  # one write

    @contextlib.contextmanager
    def in_loop(self) -> Iterator[None]:
        _signals.open()
        self.is_in_loop = True
        try:
            yield
        finally:
            self.is_in_loop = False
            self._poll_signals()
            _signals.close()

    def _poll_signals(self) -> None:
        stopping_signals = self._stopping_signals
        if self._iteration == 0:  # The script has had no occasion to call should_stop().
            stopping_signals = stopping_signals | (_SIGNALS_WITH_SHOULD_STOP - {signal.SIGHUP})
        if _signals.take() & stopping_signals:
            self.was_signalled = True
            self.request_stop()

    def is_time_up(self) -> bool:
        """Returns whether a stop is due to a time limit, as opposed to the end of training."""
        self._poll_signals()
        return self.was_signalled or self.is_stop_requested or bool(self._requested())

    def request_stop(self) -> None:
        self._asked_in = self._iteration

    @property
    def is_stop_requested(self) -> bool:
        """Whether a stop is requested. That expires if the script trains a whole iteration more."""
        return self._iteration - self._asked_in <= 1

    def on_should_stop(self, requested: object) -> None:
        self._stopping_signals |= _SIGNALS_WITH_SHOULD_STOP
        self._poll_signals()
        if callable(requested):
            self._requested = requested
        elif requested and self.is_stop_requested:
            self.request_stop()

    def after_iteration(self) -> None:
        self._poll_signals()
        self._iteration += 1
        self.raise_interruption()

    def _leave_if(self, wants: bool) -> bool:
        """Returns whether the site leaves, which it does once any of its processes wants to."""
        self.has_left |= wants
        with contextlib.suppress(RuntimeError):  # The store may be gone.
            self.has_left = self._progress.store.add("leaves", int(wants)) > 0
        return self.has_left

    def refresh_has_left(self) -> None:
        """Updates `has_left` from the site's other processes."""
        self._leave_if(False)

    def wants_to_leave(self) -> bool:
        self._poll_signals()
        return self._leave_if(self.is_stop_requested or bool(self._requested()))

    def interrupt(self, error: BaseException) -> None:
        """Leaves the run, and defers a signal handler's exception until the step is complete."""
        self._raised = error
        self._leave_if(True)

    def raise_interruption(self) -> None:
        error = self._raised
        self._raised = None
        if error is not None:
            raise error from None

    def allows_step_alone(self) -> bool:
        self._steps_alone += 1
        return self.has_left and self._steps_alone <= _STEPS_ALONE
