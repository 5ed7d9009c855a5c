"""Checks that a script's dropped trainings are freed, on CPUs or on emulated GPUs."""

import gc
import os
import threading
from collections.abc import Callable

import torch.distributed as dist
from starling._method.engine._session import Session


def live_sessions() -> int:
    """Counts them without weak references, which the collector also clears for revived objects."""
    gc.collect()
    gc.collect()  # It takes what the finalizers of the first collection have released.
    return sum(type(obj) is Session for obj in gc.get_objects())


def check_freed(train: Callable[[], object], most_sessions: int = 0) -> None:
    """`most_sessions` may stay until the next training starts."""
    kept = []
    threads = []
    for _ in range(3):
        kept.append(train())
        dist.barrier()
        assert live_sessions() <= most_sessions, live_sessions()
        dist.barrier()
        for thread in threading.enumerate():
            if thread.name == "starling-close":
                thread.join()
        threads.append(len(os.listdir("/proc/self/task")))
    assert threads[2] <= threads[0] + 2, threads
