"""A small all-gather on the host, by which replicas tell each other where their scripts are."""

import contextlib
import enum
import json
import threading
from collections.abc import Sequence
from typing import NamedTuple

import torch

from starling._base import _torch_internals
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._comm._store import TIMEOUT_SECONDS

_WIDTH = 20  # Every status has the same size, so that any two can meet.
_TICK_SECONDS = 0.2
_WAITING_KEY = "waiting in backward"
_MOST_STALLS = 3

Rows = list[list[float]]  # by process


class StepPhase(enum.IntEnum):
    """Where a process is. It is the first number of a status."""

    IN_BACKWARD = enum.auto()
    IN_COLLECTIVE = enum.auto()  # It has left out a backward pass, and waits for those who make it.
    AT_UPDATE = enum.auto()
    BETWEEN_STEPS = enum.auto()


class PendingStatus(NamedTuple):
    """An all-gather in flight."""

    number: int
    handle: int
    table: torch.Tensor


def _collectives() -> dict[str, int]:
    groups = _torch_internals.process_groups()
    return {group.group_name: _torch_internals.collectives(group) for group in groups}


class StatusExchange:
    """Gathers the replicas' statuses. The n-th status of each process meets the others' n-th.

    One process may wait in a further backward pass, while another has gone on to a collective of
    the script. A thread then answers for the latter. It does so only if this process has begun a
    collective that the waiting one has not, so mere slowness never changes a result.
    """

    def __init__(self, comm: ProcessGroupCommunicator) -> None:
        self._comm = comm
        self._posts = 0
        self._is_waiting = False
        self._waits_in_backward = False
        self._answer: PendingStatus | None = None  # of the thread
        self._collectives_at_update: dict[str, int] = {}
        self.stalls = 0  # how often a thread had to answer
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="starling-status", daemon=True)
        if not comm.orders_streams:  # Only the script's thread may use NCCL.
            self._thread.start()

    @property
    def stalls_often(self) -> bool:
        return self.stalls >= _MOST_STALLS

    def set_stalls(self, stalls: int) -> None:
        self.stalls = stalls

    def _post(self, position: StepPhase, numbers: Sequence[float] = ()) -> PendingStatus:
        row = [position, *numbers] + (_WIDTH - 1 - len(numbers)) * [0]
        self._posts += 1
        handle, table = self._comm.start_gather(
            torch.tensor(row, dtype=torch.float64, device="cpu")
        )
        return PendingStatus(self._posts, handle, table)

    def _wait(self, posted: PendingStatus, place: str) -> Rows:
        with self._comm.progress.calling(place):
            self._comm.wait(posted.handle)
        rows: Rows = posted.table.tolist()
        self.stalls += any(row[0] == StepPhase.IN_COLLECTIVE for row in rows)
        return rows

    def _take_answer(self) -> bool:
        """Keeps the thread from answering, and returns whether it has done so."""
        with self._lock:
            self._is_waiting = True
            answer = self._answer
            self._answer = None
        if answer is not None:
            self._wait(answer, "a collective")
        return answer is not None

    def announce_backward(self, numbers: Sequence[float]) -> PendingStatus | None:
        """Returns None if it is known already that the replicas make different passes."""
        if self._take_answer():
            self._is_waiting = False
            return None
        return self._post(StepPhase.IN_BACKWARD, numbers)

    def has_arrived(self, posted: PendingStatus) -> bool:
        return self._comm.has_ended(posted.handle)

    def are_all_in_backward(self, posted: PendingStatus) -> bool:
        """Waits for the result of `announce_backward`, whose numbers must be equal too."""
        self._waits_in_backward = True
        try:
            first, *others = self._wait(posted, "backward()")
        finally:
            self._waits_in_backward = False
            self._is_waiting = False
        return all(row == first for row in others)

    def gather(self, position: StepPhase, numbers: Sequence[float], place: str) -> Rows:
        """Waits until no process is in a backward pass, and returns their positions and numbers."""
        self._take_answer()
        try:
            while True:
                rows = self._wait(self._post(position, numbers), place)
                if all(row[0] > StepPhase.IN_COLLECTIVE for row in rows):
                    self._collectives_at_update = _collectives()
                    return rows
        finally:
            self._is_waiting = False

    def _collectives_since_update(self) -> dict[str, int]:
        earlier = self._collectives_at_update
        return {name: count - earlier.get(name, 0) for name, count in _collectives().items()}

    def _watch(self) -> None:
        last_posts = -1
        while not self._closed.wait(_TICK_SECONDS):
            is_stalled = self._posts == last_posts
            last_posts = self._posts
            # The store or a group may be gone, and the script may be making a group.
            with contextlib.suppress(RuntimeError, ValueError):
                if is_stalled and self._waits_in_backward:
                    waiting = json.dumps([last_posts, self._collectives_since_update()])
                    self._comm.progress.store.set(_WAITING_KEY, waiting)
                elif is_stalled and not self._is_waiting:
                    self._answer_if_ahead()

    def _answer_if_ahead(self) -> None:
        waiting = self._comm.progress.store.get(_WAITING_KEY)
        if waiting is None:
            return
        number, of_waiting = json.loads(waiting)
        with self._lock:
            if self._is_waiting or self._answer is not None or number != self._posts + 1:
                return
            own = self._collectives_since_update()
            if any(own.get(name, 0) > count for name, count in of_waiting.items()):
                self._answer = self._post(StepPhase.IN_COLLECTIVE)

    def close(self) -> None:
        self._closed.set()
        if self._thread.is_alive() and self._thread is not threading.current_thread():
            self._thread.join(TIMEOUT_SECONDS)
