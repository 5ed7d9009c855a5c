"""Stops all processes after the same step, through torch.distributed's store.

A process that sees a stop request answers with the step that it has begun, and pauses before the
next one. The highest answer becomes everyone's last step. A background thread answers, because the
script may be waiting for a worker that has paused. experiments/monitor/stop_agreement.h does the
same for `starling train`.
"""

import contextlib
import itertools
import os
import threading

import torch.distributed as dist

from starling._base._errors import RunError
from starling._comm._store import TIMEOUT_SECONDS, JobStore, poll, with_timeout
from starling._comm._worker_mesh import WorkerMesh

_TICK_SECONDS = 0.2
_POSITIONS_PER_JOIN = 1 << 48

_agreement_numbers = itertools.count()


class StopAgreement:
    """The protocol behind should_stop(), by which all processes agree on their last step.

    It covers the whole job, even if only some of its processes mix with each other.
    """

    def __init__(self, mesh: WorkerMesh, timeout: float) -> None:
        self._timeout = timeout
        self._rank = mesh.rank
        self._processes = dist.get_world_size()
        name = mesh.token
        if not mesh.is_whole_job:  # The job's other meshes do not know this one's token.
            name = f"{os.environ.get('TORCHELASTIC_RESTART_COUNT', 0)}/{next(_agreement_numbers)}"
        self._store = JobStore(f"starling/{name}/stop")
        # A position counts the calls that follow a step. The steps themselves would not do: they go
        # back with a checkpoint, and the stages of a pipeline may count them differently.
        self._steps = 0
        self._position = 0
        self._begun = 0
        self._request = 0  # Requests are numbered, because a script may continue after a stop.
        self._has_answered = False
        self._has_stopped = False
        self._last: int | None = None
        self._lock = threading.Lock()  # No step may begin once the answer is fixed.
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._listen, name="starling-stop", daemon=True)
        self._thread.start()

    def _listen(self) -> None:
        with contextlib.suppress(RuntimeError):  # The store may be gone.
            while not self._closed.wait(_TICK_SECONDS):
                request = self._request
                if self._has_answered:
                    # The store's host may have exited by the end of a long step.
                    self._fetch_last(request)
                elif self._store.count(f"{request}/asked"):
                    self._answer(request)

    def _answer(self, request: int) -> None:
        with self._lock:
            if self._has_answered or request != self._request:
                return
            self._has_answered = True
        store = self._store.scoped(str(request))
        store.set(str(self._rank), str(self._begun))
        if store.add("answers") == self._processes:
            last = max(int(store.get_existing(str(rank))) for rank in range(self._processes))
            store.set("last", str(last))

    def _fetch_last(self, request: int) -> int | None:
        if self._last is not None:
            return self._last
        last = self._store.get(f"{request}/last")
        if last is not None:
            with self._lock:
                if self._last is None and request == self._request:
                    self._last = int(last)
                    self._store.add(f"{request}/heard")
        return self._last

    def _await_last(self) -> int:
        request = self._request
        poll(
            lambda: self._fetch_last(request) is not None,
            self._timeout,
            pause=0.02,
            max_pause=_TICK_SECONDS,
        )
        if self._last is None:
            ranks = range(self._processes)
            silent = [rank for rank in ranks if self._store.get(f"{request}/{rank}") is None]
            raise RunError(
                f"the ranks {silent} have not answered the request to stop in "
                f"{self._timeout:g} s (mixing.timeout_seconds). They are dead, or do not call "
                "should_stop(), which every process must"
            )
        return self._last

    def is_due(self, requested: bool, steps: int, is_common: bool) -> bool:
        """Returns whether to stop now.

        `is_common` says that every process makes this call, after the same number of steps.
        """
        if self._has_stopped and steps != self._steps:
            with self._lock:
                self._request += 1
                self._has_answered = False
                self._has_stopped = False
                self._last = None
        try:
            if requested and not self._has_answered:
                self._store.add(f"{self._request}/asked")
                self._answer(self._request)
            return is_common and self._ends_after(steps)
        except RunError:
            raise
        except RuntimeError as error:
            raise RunError(f"the workers cannot agree on a step to stop at: {error}") from error

    def _ends_after(self, steps: int) -> bool:
        if steps != self._steps:
            self._position += 1
        self._steps = steps
        with self._lock:
            if not self._has_answered:
                self._begun = self._position + 1
                return False
        self._has_stopped = self._position >= self._await_last()
        return self._has_stopped

    def after_join(self, steps: int) -> None:
        """Realigns the workers' positions, after they have made different numbers of calls."""
        self._steps = steps
        self._position = (self._position // _POSITIONS_PER_JOIN + 1) * _POSITIONS_PER_JOIN

    def close(self) -> None:
        """Leaves an answer for workers that are behind, and may yet be asked to stop."""
        self._closed.set()
        self._thread.join(TIMEOUT_SECONDS)
        with_timeout(self._answer_before_exit)

    def _answer_before_exit(self) -> None:
        self._answer(self._request)
        # The store may end with this process, and the others must know their last step by then.
        if self._has_stopped:
            key = f"{self._request}/heard"
            poll(lambda: self._store.count(key) >= self._processes, 10 * _TICK_SECONDS)
