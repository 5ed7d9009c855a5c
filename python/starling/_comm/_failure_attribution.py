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


def _find_silent_workers(store: JobStore, this_worker: int, awaited: Sequence[int]) -> list[int]:
    silent, seen, to_visit = [], {this_worker, *awaited}, list(awaited)
    while to_visit:
        worker = to_visit.pop()
        entry = store.get(str(worker))
        if entry is None:
            silent.append(worker)
            continue
        unseen = set(map(int, entry.split())) - seen
        seen |= unseen
        to_visit += unseen
    return sorted(silent)


def describe_failed_workers(mesh: WorkerMesh, awaited: Sequence[int]) -> str:
    """Returns a clause that says who is dead or slow, after a vain wait for `awaited`."""
    findings: list[list[int]] = []

    def investigate() -> None:
        store = mesh.job_store().scoped(str(mesh.rank_in_worker))
        store.set(str(mesh.worker), " ".join(map(str, awaited)))

        def search() -> bool:
            findings.append(_find_silent_workers(store, mesh.worker, awaited))
            return mesh.workers == 2  # With more, later entries can change the result.

        poll(search, _GRACE_SECONDS, pause=0.1)

    with_timeout(investigate, _GRACE_SECONDS + 1)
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
