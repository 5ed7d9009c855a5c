"""Finds out whose fault a failed exchange is.

The peer that a worker has waited for may have been waiting itself, and an all-reduce does not say
who is missing. So each worker that fails writes whom it has waited for into torch.distributed's
store. Following these entries leads to those who have written none.
"""

from collections.abc import Sequence

from starling._comm._store import JobStore, poll, with_timeout
from starling._comm._worker_mesh import WorkerMesh

# For how long the others may take to notice the failure.
_GRACE_SECONDS = 2.0


def _silent(store: JobStore, own: int, awaited: Sequence[int]) -> list[int]:
    silent, seen, open_ = [], {own, *awaited}, list(awaited)
    while open_:
        worker = open_.pop()
        entry = store.get(str(worker))
        if entry is None:
            silent.append(worker)
            continue
        theirs = set(map(int, entry.split())) - seen
        seen |= theirs
        open_ += theirs
    return sorted(silent)


def describe_failed_workers(mesh: WorkerMesh, awaited: Sequence[int]) -> str:
    """Returns a clause that says who is dead or slow, after a vain wait for `awaited`."""
    findings: list[list[int]] = []

    def call() -> None:
        store = mesh.job_store().scoped(str(mesh.rank_in_worker))
        store.set(str(mesh.worker), " ".join(map(str, awaited)))

        def search() -> bool:
            findings.append(_silent(store, mesh.worker, awaited))
            return mesh.workers == 2  # With more, later entries can change the result.

        poll(search, _GRACE_SECONDS, pause=0.1)

    with_timeout(call, _GRACE_SECONDS + 1)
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
