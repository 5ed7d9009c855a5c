"""Keeps the threads of Starling's gloo groups from spinning where all cores are busy."""

import contextlib
import os
from collections.abc import Iterator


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
