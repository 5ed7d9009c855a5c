"""Keeps the threads of Starling's gloo groups from spinning where all cores are busy."""

import contextlib
import os
from collections.abc import Iterator, Sequence

import torch
import torch.distributed as dist

Messages = Sequence[tuple[int, torch.Tensor]]  # each with a rank in the group


def _set_policy(policy: int) -> None:
    with contextlib.suppress(OSError):  # A sandbox may forbid it.
        os.sched_setscheduler(0, policy, os.sched_param(0))


@contextlib.contextmanager
def without_preemption() -> Iterator[None]:
    """Threads that are started inside take an idle core at once, but never a busy one.

    Otherwise gloo's receiving thread preempts the thread whose lock it needs, and spins for a whole
    time slice. The calling thread gets its policy back, and one that the user has chosen stays.
    """
    if os.sched_getscheduler(0) != os.SCHED_OTHER:
        yield
        return
    _set_policy(os.SCHED_BATCH)
    try:
        yield
    finally:
        _set_policy(os.SCHED_OTHER)


def post(
    group: "dist.ProcessGroup", receives: Messages, sends: Messages, tag: int = 0
) -> list["dist.Work"]:
    """Starts the receives and then the sends, each at the beginning of a time slice.

    A thread that has used up its slice is preempted while it holds the lock that gloo's spins for.
    """
    works = []
    os.sched_yield()
    for start, messages in (group.recv, receives), (group.send, sends):
        for rank, message in messages:
            works.append(start([message], rank, tag))
            os.sched_yield()
    return works
