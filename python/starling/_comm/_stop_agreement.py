"""Stops all processes after the same step, through torch.distributed's store.

A process that hears of a request answers which step it has begun, and holds before the next one.
The furthest answer is the last step of all. A thread answers, because the script may be waiting for
a worker that holds. experiments/monitor/stop_agreement.h does the same for `starling train`.
"""

import contextlib
import itertools
import os
import threading
import time

import torch.distributed as dist

from starling import _torch_internals
from starling._comm import _watchdog
from starling._comm._worker_mesh import WorkerMesh
from starling._errors import RunError

_TICK_SECONDS = 0.2
_POLL_SECONDS = 0.01
_PER_JOIN = 1 << 48  # positions

_of_job = itertools.count()


class StopAgreement:
    """It covers all processes of the job, also where only some of them mix with each other."""

    def __init__(self, mesh: WorkerMesh, timeout: float) -> None:
        self._store, self._timeout = _torch_internals.default_store(), timeout
        self._rank, self._processes, self._name = mesh.rank, dist.get_world_size(), mesh.token
        if not mesh.is_whole_job:  # The other teams do not know this one's token.
            self._name = f"{os.environ.get('TORCHELASTIC_RESTART_COUNT', 0)}/{next(_of_job)}"
        # A position counts the calls that follow a step. The steps themselves would not do: they go
        # back with a checkpoint, and the stages of a pipeline may count them differently.
        self._steps = self._position = self._begun = 0
        self._request = 0  # its number, because a script may go on after a stop
        self._has_answered = self._has_stopped = False
        self._last: int | None = None
        self._lock = threading.Lock()  # No step may begin once the answer is fixed.
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._listen, name="starling-stop", daemon=True)
        self._thread.start()

    def _key(self, request: int, what: object) -> str:
        return f"starling/{self._name}/stop/{request}/{what}"

    def _listen(self) -> None:
        with contextlib.suppress(RuntimeError):  # The store may be gone.
            while not self._closed.wait(_TICK_SECONDS):
                request = self._request
                if self._has_answered:
                    self._hear_last(request)  # Its host may have left by the end of a long step.
                elif self._store.add(self._key(request, "asked"), 0):
                    self._answer(request)

    def _answer(self, request: int) -> None:
        with self._lock:
            if self._has_answered or request != self._request:
                return
            self._has_answered = True
        _watchdog.write(self._store, self._key(request, self._rank), str(self._begun))
        if self._store.add(self._key(request, "answers"), 1) == self._processes:
            keys = [self._key(request, rank) for rank in range(self._processes)]
            last = max(int(self._store.get(key)) for key in keys)
            _watchdog.write(self._store, self._key(request, "last"), str(last))

    def _hear_last(self, request: int) -> int | None:
        if self._last is None and (last := self._read(request, "last")):
            with self._lock:
                if self._last is None and request == self._request:
                    self._last = int(last)
                    self._store.add(self._key(request, "heard"), 1)
        return self._last

    def _await_last(self) -> int:
        end, pause = time.monotonic() + self._timeout, _POLL_SECONDS
        while (last := self._hear_last(self._request)) is None:
            if time.monotonic() > end:
                ranks = range(self._processes)
                silent = [rank for rank in ranks if not self._read(self._request, rank)]
                raise RunError(
                    f"the ranks {silent} have not answered the request to stop in "
                    f"{self._timeout:g} s (mixing.timeout_seconds). They are dead, or do not call "
                    "should_stop(), which every process must"
                )
            time.sleep(pause := min(2 * pause, _TICK_SECONDS))
        return last

    def _read(self, request: int, what: object) -> str:
        return _watchdog.read(self._store, self._key(request, what))[1]

    def is_due(self, requested: bool, steps: int, is_common: bool) -> bool:
        """`is_common` says that every process makes this call, after as many steps."""
        if self._has_stopped and steps != self._steps:
            with self._lock:
                self._request += 1
                self._has_answered, self._has_stopped, self._last = False, False, None
        try:
            if requested and not self._has_answered:
                self._store.add(self._key(self._request, "asked"), 1)
                self._answer(self._request)
            return is_common and self._ends_after(steps)
        except RunError:
            raise
        except RuntimeError as error:
            raise RunError(f"the workers cannot agree on a step to stop at: {error}") from error

    def _ends_after(self, steps: int) -> bool:
        self._position += steps != self._steps
        self._steps = steps
        with self._lock:
            if not self._has_answered:
                self._begun = self._position + 1
                return False
        self._has_stopped = self._position >= self._await_last()
        return self._has_stopped

    def after_join(self, steps: int) -> None:
        """Gives the workers one position again, after they have made different numbers of calls."""
        self._steps, self._position = steps, (self._position // _PER_JOIN + 1) * _PER_JOIN

    def close(self) -> None:
        """Leaves an answer for workers that are behind, and may yet be asked to stop."""
        self._closed.set()
        _watchdog.with_timeout(self._thread.join)
        _watchdog.with_timeout(self._leave)

    def _leave(self) -> None:
        self._answer(self._request)
        # The store may end with this process, and the others must know their last step by then.
        key, end = self._key(self._request, "heard"), time.monotonic() + 10 * _TICK_SECONDS
        while self._has_stopped and self._store.add(key, 0) < self._processes:
            if time.monotonic() > end:
                return
            time.sleep(_POLL_SECONDS)
