"""Detects deadlocks of workers that are out of step, and wait for each other in different calls.

A thread samples this process once a second. While the process is blocked in a wait of Starling's or
in a collective of torch.distributed, the thread publishes that in torch.distributed's store. Two
workers are in a deadlock if each waits for something that the other has not begun. A worker that is
merely slow waits for nobody, and is left to mixing.timeout_seconds.
"""

import contextlib
import itertools
import json
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, TypedDict

from starling._base import _torch_internals
from starling._comm._store import TIMEOUT_SECONDS, with_timeout
from starling._comm._worker_mesh import WorkerMesh, ranks_of

_TICK_SECONDS = 1.0
_DIAGNOSIS_KEY = "verdict"
_PEERS_PER_TICK = 16  # The store serves all workers.
_POINT_TO_POINT = {"batch_isend_irecv", "irecv", "isend", "recv", "send"}


class _WaitState(TypedDict):
    """What a blocked process waits for, as it is published to its peers in JSON."""

    where: str  # for the error message
    ranks: list[int]  # that it waits for
    counts: dict[str, list[int]]  # its [steps, calls], by the token of each communicator
    communicator: str | None  # the token, or None in a collective of the script
    needs: list[int]  # the [steps, calls] that a peer must reach on that communicator


class Wait(NamedTuple):
    """A wait for other workers, with a snapshot of `CommProgress` at its start.

    The snapshot is needed because on a GPU the host runs ahead of the wait.
    """

    workers: Sequence[int]
    steps: int
    in_step: bool
    calls: int
    call: str


class CommProgress:
    """The counts of steps and calls on one communicator, and this process's current wait.

    The watchdog calls `interrupt` to end that wait once it has diagnosed a deadlock.
    """

    def __init__(self, mesh: WorkerMesh, interrupt: Callable[[], None]) -> None:
        self.mesh = mesh
        self._interrupt = interrupt
        self.store = mesh.job_store()
        self.engine_steps = 0  # that the engine has ended
        self._in_step = False
        self.has_step_collectives = False  # and not those of a call between steps
        self.calls = 0  # that have begun
        self._call = ""  # the one whose beginning this process waits for
        self.wait: Wait | None = None
        self.diagnosis = ""
        self.thread = threading.get_ident()  # in which the script's loop runs

    def record_thread(self) -> None:
        self.thread = threading.get_ident()

    def new_wait(self, workers: Sequence[int]) -> Wait:
        return Wait(workers, self.engine_steps, self._in_step, self.calls, self._call)

    @contextlib.contextmanager
    def calling(self, name: str) -> Iterator[None]:
        self.calls += 1
        self._call = name
        try:
            yield
        finally:
            self._call = ""

    def set_in_step(self, in_step: bool) -> None:
        self._in_step = in_step

    @contextlib.contextmanager
    def ahead_of_step(self) -> Iterator[None]:
        """Encloses a collective that belongs to the next step."""
        was_in_step = self._in_step
        self._in_step = True
        self.has_step_collectives = True
        yield
        self._in_step = was_in_step
        self.has_step_collectives = False

    @contextlib.contextmanager
    def ending_step(self) -> Iterator[None]:
        self.has_step_collectives = True
        yield
        self.engine_steps += 1
        self._in_step = False
        self.has_step_collectives = False

    def set_wait(self, wait: Wait | None) -> None:
        self.wait = wait

    def fail_with(self, diagnosis: str) -> None:
        self.diagnosis = diagnosis
        self._interrupt()


def out_of_step_message(here: str, there: str) -> str:
    return (
        f"the workers are out of step: {here}, and {there}. All must make the same calls in the "
        "same order. If their numbers of batches differ, train inside join(), or accumulate inside "
        "no_sync(); where one worker alone leaves out optimizer.step(), call skip_step() in its "
        "place. Their losses differ too, so leave a decision such as early stopping to "
        "should_stop()"
    )


def _state_of_wait(wait: Wait, mesh: WorkerMesh, counts: dict[str, list[int]]) -> _WaitState:
    is_step = wait.in_step and not wait.call
    if is_step:
        steps = wait.steps + 1
        where = f"is in its step {steps}"
    else:
        steps = wait.steps
        where = f"is in {wait.call or 'a call between steps'} after {wait.steps} steps"
    return {
        "where": where,
        "ranks": [mesh.peer_ranks[worker] for worker in wait.workers],
        # Workers that wait in the same step wait for a third one, or for a slow link.
        "counts": {**counts, mesh.token: [steps, wait.calls]},
        "communicator": mesh.token,
        "needs": [0, wait.calls] if wait.call else [steps, 0],
    }


def _current_state(progresses: list[CommProgress]) -> _WaitState | None:
    """Returns what this process waits for, if anything."""
    counts = {
        progress.mesh.token: [progress.engine_steps, progress.calls] for progress in progresses
    }
    for progress in progresses:
        wait = progress.wait  # Another thread may reset it.
        if wait is not None:
            return _state_of_wait(wait, progress.mesh, counts)
    for thread in sorted({progress.thread for progress in progresses}):
        call = _torch_internals.call_of_thread(thread)
        if call is None:
            continue
        function, group = call
        if function not in _POINT_TO_POINT:
            steps = max(progress.engine_steps for progress in progresses)
            return {
                "where": f"is in torch.distributed.{function}() after {steps} steps",
                "ranks": ranks_of(group),
                "counts": counts,
                "communicator": None,
                "needs": [],
            }
    return None


def _is_blocked_by(state: _WaitState, rank: int, counts: dict[str, list[int]]) -> bool:
    """Returns whether `state` waits for something that `rank`, with `counts`, has not begun."""
    if rank not in state["ranks"]:
        return False
    token = state["communicator"]
    if token is None:
        return True
    reached = counts.get(token, state["needs"])
    return any(needed > count for needed, count in zip(state["needs"], reached, strict=True))


def _find_ended_peer(progress: CommProgress, state: _WaitState, workers: Sequence[int]) -> str:
    """Returns a diagnosis if one of `workers` ended before it reached what `state` waits for."""
    mesh = progress.mesh
    for worker in workers:
        rank = mesh.peer_ranks[worker]
        final_counts = progress.store.get(f"ended/{rank}")
        if final_counts is None:
            continue
        steps, calls = json.loads(final_counts)
        if _is_blocked_by(state, rank, {mesh.token: [steps, calls]}):
            return out_of_step_message(
                f"{mesh.name(mesh.worker)} {state['where']}",
                f"{mesh.name(worker)} has ended its training after {steps} steps",
            )
    return ""


class _Watchdog(threading.Thread):
    """The thread that publishes this process's wait, and compares it with those of its peers."""

    def __init__(self) -> None:
        super().__init__(name="starling-watchdog", daemon=True)
        self.progresses: list[CommProgress] = []
        self.stop = threading.Event()
        self._writes: dict[int, list[int]] = {}  # by rank: the versions of its state in a deadlock

    def run(self) -> None:
        last: _WaitState | None = None
        ticks = itertools.count()
        while not self.stop.wait(_TICK_SECONDS):
            # The store or the script's groups may be gone.
            with contextlib.suppress(RuntimeError, ValueError, KeyError, AttributeError):
                progresses = list(self.progresses)
                state = _current_state(progresses) if progresses else None
                if state is None or state != last:
                    self._writes.clear()
                else:
                    self._publish_and_diagnose(progresses, state, next(ticks))
                last = state

    def _publish_and_diagnose(
        self, progresses: list[CommProgress], state: _WaitState, tick: int
    ) -> None:
        for watched in progresses:
            watched.store.set(f"waits/{watched.mesh.rank}", json.dumps(state))
            watched.store.add(f"waits/{watched.mesh.rank}/writes")
        progress = next(
            (progress for progress in progresses if progress.mesh.token == state["communicator"]),
            None,
        )
        if progress is None or progress.diagnosis:
            return
        workers = [progress.mesh.peer_ranks.index(rank) for rank in state["ranks"]]
        # Each batch of peers gets three ticks, which it takes to confirm a deadlock.
        first = tick // 3 * _PEERS_PER_TICK % max(1, len(workers))
        workers = (workers[first:] + workers[:first])[:_PEERS_PER_TICK]
        found = (
            progress.store.get(_DIAGNOSIS_KEY)  # Over NCCL, a peer's abort may go unnoticed.
            or _find_ended_peer(progress, state, workers)
            or self._find_deadlock(progress, state, workers)
        )
        if found:
            progress.store.set(_DIAGNOSIS_KEY, found)
            progress.fail_with(found)

    def _find_deadlock(self, progress: CommProgress, state: _WaitState, workers: list[int]) -> str:
        mesh = progress.mesh
        for worker in workers:
            rank = mesh.peer_ranks[worker]
            writes = progress.store.count(f"waits/{rank}/writes")
            peer_state = (
                json.loads(progress.store.get_existing(f"waits/{rank}")) if writes else None
            )
            if not (
                peer_state
                and _is_blocked_by(state, rank, peer_state["counts"])
                and _is_blocked_by(peer_state, mesh.rank, state["counts"])
            ):
                self._writes.pop(rank, None)
                continue
            self._writes.setdefault(rank, []).append(writes)
            if len(set(self._writes[rank])) > 2:  # Otherwise the peer may have continued since.
                return out_of_step_message(
                    f"{mesh.name(mesh.worker)} {state['where']}",
                    f"{mesh.name(worker)} {peer_state['where']}",
                )
        return ""


_watchdog: _Watchdog | None = None


def watch(progress: CommProgress) -> None:
    global _watchdog
    if _watchdog is None or not _watchdog.is_alive():  # A forked process has no threads.
        _watchdog = _Watchdog()
        _watchdog.start()
    _watchdog.progresses.append(progress)


def unwatch(progress: CommProgress, has_ended: bool) -> None:
    """Stops watching a communicator. `has_ended` tells the peers that it closed without error."""
    global _watchdog
    if has_ended:
        counts = json.dumps([progress.engine_steps, progress.calls])
        with_timeout(lambda: progress.store.set(f"ended/{progress.mesh.rank}", counts))
    if _watchdog is not None and progress in _watchdog.progresses:
        _watchdog.progresses.remove(progress)
        if not _watchdog.progresses:
            _watchdog.stop.set()
            _watchdog.join(TIMEOUT_SECONDS)
            _watchdog = None


def diagnosis(progress: CommProgress, wait: Wait) -> str:
    """After `wait` has failed, returns who was out of step, if anybody was."""
    if progress.diagnosis:
        return progress.diagnosis
    state = _state_of_wait(wait, progress.mesh, {})

    def look_up() -> str:
        return progress.store.get(_DIAGNOSIS_KEY) or _find_ended_peer(progress, state, wait.workers)

    return with_timeout(look_up) or ""
