"""Closes the trainings that a script has dropped without close().

Each process collects its garbage at another time, so such a close must need no other process.
Where that is impossible, the training waits here for the next one to start, or for the exit.
"""

import os
import sys
import threading
import traceback
from typing import Protocol

from starling._comm._worker_mesh import WorkerMesh
from starling._method.engine._session import Session
from starling._stepping._replica_drift import EndReport

# A collection may interrupt these modules while they hold a lock or iterate over a table.
_NOT_REENTRANT = "starling.", "torch.distributed", "threading"


class _Trainings(Protocol):
    """The part of a model's Trainings that this module uses."""

    base: Session
    pid: int

    @property
    def has_pending(self) -> bool: ...
    def close_alone(self) -> list[EndReport]: ...


_waiting: list[_Trainings] = []
_end_reports: list[tuple[int, EndReport]] = []  # with the process that made each


def _may_close_here() -> bool:
    interrupted = sys._getframe(2).f_back  # the caller of the finalizer
    if interrupted is None or threading.current_thread() is not threading.main_thread():
        return False
    frames = traceback.walk_stack(interrupted)
    return not any(
        str(frame.f_globals.get("__name__")).startswith(_NOT_REENTRANT) for frame, _ in frames
    )


def _close(trainings: _Trainings) -> None:
    if trainings.pid != os.getpid():  # A fork lacks their threads.
        return
    _waiting.remove(trainings)
    _end_reports.extend((trainings.pid, report) for report in trainings.close_alone())


def add(trainings: _Trainings) -> None:
    """Takes the trainings of one model from their finalizer."""
    _waiting.append(trainings)
    if _may_close_here() and not trainings.has_pending:
        _close(trainings)


def close_waiting(mesh: WorkerMesh) -> None:
    """Also closes those with an exchange in flight that no process needs. All of `mesh` call it."""
    by_token = {trainings.base.mesh.token: trainings for trainings in list(_waiting)}
    everywhere = set.intersection(*mesh.gather(lambda: set(by_token)))
    for token, trainings in by_token.items():
        # Aborting an exchange of NCCL's would end the process groups that trainings share.
        may_abort = mesh.is_whole_job and not trainings.base.comm.orders_streams
        if not trainings.has_pending or (may_abort and token in everywhere):
            _close(trainings)


def close_at_exit(has_crashed: bool) -> None:
    for trainings in list(_waiting):
        _close(trainings)
    while _end_reports:
        pid, report = _end_reports.pop()
        if pid == os.getpid() and not has_crashed:
            report.warn_of_own_model()
