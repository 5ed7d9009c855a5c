"""Finds out whose fault a failed exchange is.

The peer that a worker has waited for may have been waiting itself, and an all-reduce does not say
who is missing. So each worker that fails writes whom it has waited for into torch.distributed's
store. Following these entries leads to those who have written none.
"""

import time
from collections.abc import Sequence
from typing import Any

from starling import _torch_internals
from starling._comm import _watchdog
from starling._comm._worker_mesh import WorkerMesh

# For how long the others may take to notice the failure.
_GRACE_SECONDS = 2.0


def _silent(store: Any, prefix: str, own: int, awaited: Sequence[int]) -> list[int]:
    silent, seen, open_ = [], {own, *awaited}, list(awaited)
    while open_:
        worker = open_.pop()
        if store.add(f"{prefix}/{worker}/failed", 0) == 0:  # `get` would wait for the key.
            silent.append(worker)
            continue
        theirs = set(map(int, store.get(f"{prefix}/{worker}").split())) - seen
        seen |= theirs
        open_ += theirs
    return sorted(silent)


def describe_failed_workers(mesh: WorkerMesh, awaited: Sequence[int]) -> str:
    """Returns a clause that says who is dead or slow, after a vain wait for `awaited`."""
    prefix = f"starling/{mesh.token}/{mesh.rank_in_worker}"
    findings: list[list[int]] = []

    def call() -> None:
        store = _torch_internals.default_store()
        store.set(f"{prefix}/{mesh.worker}", " ".join(map(str, awaited)))
        store.add(f"{prefix}/{mesh.worker}/failed", 1)
        end = time.monotonic() + _GRACE_SECONDS
        while time.monotonic() < end:
            findings.append(_silent(store, prefix, mesh.worker, awaited))
            if mesh.workers == 2:
                return
            time.sleep(0.1)

    _watchdog.with_timeout(call, _GRACE_SECONDS + 1)
    names = [mesh.name(worker) for worker in (findings[-1] if findings else awaited)]
    if not names:
        return (
            f"{' and '.join(map(mesh.name, awaited))} had given up: this worker was too slow, or "
            "the workers do not make the same calls"
        )
    if findings or len(names) == 1:
        return " and ".join(names) + (" is" if len(names) == 1 else " are") + " dead or too slow"
    return (
        f"{' or '.join(names)} is dead or too slow; torch.distributed's store, which rank 0 or its "
        "launcher holds, does not answer either"
    )
