"""Lets a site that is told to stop leave a wait, with a state that it can save.

A script looks at its signals between steps, which a site that waits for others never reaches. So
the wait looks for it. The site then leaves the run, and finishes its step alone.
"""

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator

from starling._comm._watchdog import CommProgress
from starling._loop.lanes._executor import THREAD_NAME

# Schedulers announce a time limit with these, but scripts have other uses for them too.
_SIGNALS_WITH_SHOULD_STOP = {
    signal.SIGINT,
    signal.SIGHUP,
    signal.SIGUSR1,
    signal.SIGUSR2,
    signal.SIGXCPU,
}
# One brings the script to should_stop(), whose processes may agree on one more.
_STEPS_ALONE = 2


class _SignalListener:
    """Hears of the signals that have a handler in Python, and leaves the handlers as they are."""

    def __init__(self) -> None:
        self._pipe: tuple[int, int] | None = None
        os.register_at_fork(after_in_child=self.close)

    def open(self) -> None:
        if self._pipe is None and threading.current_thread() is threading.main_thread():
            self._pipe = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
            previous_fd = signal.set_wakeup_fd(self._pipe[1], warn_on_full_buffer=False)
            if previous_fd != -1:  # of an event loop
                signal.set_wakeup_fd(previous_fd)

    def take(self) -> set[int]:
        try:
            return set(os.read(self._pipe[0], 4096) if self._pipe else b"")
        except BlockingIOError:
            return set()

    def close(self) -> None:
        if self._pipe is None or threading.current_thread() is not threading.main_thread():
            return
        pipe, self._pipe = self._pipe, None
        if (previous_fd := signal.set_wakeup_fd(-1)) != pipe[1]:
            signal.set_wakeup_fd(previous_fd)
        for end in pipe:
            os.close(end)


_signals = _SignalListener()


class PreemptionHandler:
    """The engine calls `tell`, `wants_to_leave` and `interrupt` while this process waits."""

    def __init__(self, progress: CommProgress) -> None:
        self._progress = progress
        self._stopping_signals: set[int] = {signal.SIGTERM}
        self._requested: Callable[[], object] = bool
        self._iteration, self._asked_in = 0, -2
        self._raised: BaseException | None = None
        self._steps_alone = 0
        self.has_left = False  # because it wanted to
        self.is_in_loop = False

    def tell(self, text: str) -> None:
        # Each lane of a process has the same news, and the first has no thread of its own.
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
        if _signals.take() & self._stopping_signals:
            self.ask()

    def ask(self) -> None:
        self._asked_in = self._iteration

    @property
    def is_asked(self) -> bool:
        """A script that trains on for a whole iteration does not mean to stop."""
        return self._iteration - self._asked_in <= 1

    def on_should_stop(self, requested: object) -> None:
        self._stopping_signals |= _SIGNALS_WITH_SHOULD_STOP
        self._poll_signals()
        if callable(requested):
            self._requested = requested
        elif requested and self.is_asked:
            self.ask()

    def after_iteration(self) -> None:
        self._poll_signals()
        self._iteration += 1
        self.raise_interruption()

    def _leave_if(self, wants: bool) -> bool:
        """All of the site's processes follow the first one."""
        self.has_left |= wants
        with contextlib.suppress(RuntimeError):  # The store may be gone.
            self.has_left = self._progress.store.add("leaves", int(wants)) > 0
        return self.has_left

    def follow(self) -> None:
        self._leave_if(False)

    def wants_to_leave(self) -> bool:
        self._poll_signals()
        return self._leave_if(self.is_asked or bool(self._requested()))

    def interrupt(self, error: BaseException) -> None:
        """Keeps what a signal's handler has raised until the step is whole."""
        self._raised = error
        self._leave_if(True)

    def raise_interruption(self) -> None:
        error, self._raised = self._raised, None
        if error is not None:
            raise error from None

    def allows_step_alone(self) -> bool:
        self._steps_alone += 1
        return self.has_left and self._steps_alone <= _STEPS_ALONE
