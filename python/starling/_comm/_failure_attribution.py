"""Identifies the dead or slow workers that caused an exchange to fail.

The peer that a worker waited for may have been waiting itself, and an all-reduce does not say who
is missing. So each worker that fails writes whom it waited for into torch.distributed's store.
Following these entries leads to the workers that wrote none.
"""

from collections.abc import Sequence

from starling._comm._store import JobStore, poll, with_timeout
from starling._comm._worker_mesh import WorkerMesh

# For how long the others may take to notice the failure.
_GRACE_SECONDS = 2.0


def _find_silent_workers(store: JobStore, this_worker: int, awaited: Sequence[int]) -> list[int]:
    silent = []
    seen = {this_worker, *awaited}
    to_visit = list(awaited)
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
    """Returns a clause that says who is dead or slow, after a wait for `awaited` has failed."""
    findings: list[list[int]] = []

    def investigate() -> None:
        store = mesh.job_store().scoped(str(mesh.rank_in_worker))
        store.set(str(mesh.worker), " ".join(map(str, awaited)))

        def search() -> bool:
            findings.append(_find_silent_workers(store, mesh.worker, awaited))
            return mesh.workers == 2  # With more, later entries can change the result.

        poll(search, _GRACE_SECONDS, pause=0.1)

    with_timeout(investigate, _GRACE_SECONDS + 1)
    suspects = findings[-1] if findings else awaited
    names = [mesh.name(worker) for worker in suspects]
    if not names:
        return (
            f"{' and '.join(map(mesh.name, awaited))} had given up: this worker was too slow, or "
            "the workers do not make the same calls"
        )
    if findings or len(names) == 1:
        verb = "is" if len(names) == 1 else "are"
        return f"{' and '.join(names)} {verb} dead or too slow"
    return (
        f"{' or '.join(names)} is dead or too slow; torch.distributed's store, which rank 0 or its "
        "launcher holds, does not answer either"
    )
