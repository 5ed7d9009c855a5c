"""Keeps a late peer from timing out the script's process groups inside a worker.

torch times a collective from its posting, and NCCL's watchdog ends the process on a timeout. Only
mixing.timeout_seconds should decide how late a peer may be.
"""

import datetime
import itertools
import weakref

import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._comm._store import poll, with_timeout
from starling._comm._watchdog import CommProgress
from starling._comm._worker_mesh import groups_of_script, ranks_of


class ScriptGroupTimeouts:
    """Keeps a worker's DDP or FSDP2 groups from timing out while a rank waits for its peers.

    `limit` must exceed the timeout of that wait.
    """

    def __init__(
        self, progress: CommProgress, device: torch.device, limit: datetime.timedelta
    ) -> None:
        self._progress = progress
        self._device = device
        self._limit = limit
        self._barriers = itertools.count(1)
        worker_ranks = set(progress.mesh.worker_ranks)
        # Each group's number of collectives at its last extension.
        self._extended_at: weakref.WeakKeyDictionary[dist.ProcessGroup, int]
        self._extended_at = weakref.WeakKeyDictionary(
            {group: -1 for group in groups_of_script() if worker_ranks.issuperset(ranks_of(group))}
        )

    def extend_timeouts(self) -> None:
        """Call it after posting an exchange, behind which the GPU may queue their collectives."""
        for group, before in list(self._extended_at.items()):
            count = _torch_internals.collectives(group)
            if count != before:  # Unused extensions would add up.
                self._extended_at[group] = count
                _torch_internals.extend_timeout(group, self._device, self._limit)

    def report_failure(self, text: str) -> None:
        """Makes `barrier` raise `text` in all workers."""
        with_timeout(lambda: self._progress.store.set("failure", text))

    def barrier(self) -> None:
        """Waits on the host for the worker's other processes.

        After `limit` none of them can still be waiting for a peer, so the group's own timeout takes
        over.
        """
        store = self._progress.store
        mesh = self._progress.mesh
        key = f"barrier/{mesh.worker}"
        arrivals = next(self._barriers) * len(mesh.worker_ranks)
        seconds = self._limit.total_seconds()
        failure: str | None = None

        def has_ended() -> bool:
            nonlocal failure
            if store.count(key) >= arrivals:
                return True
            failure = store.get("failure")
            return bool(failure)

        def arrive_and_wait() -> None:
            store.add(key)
            poll(has_ended, seconds)

        with_timeout(arrive_and_wait, seconds)
        if failure:
            raise RunError(failure)
