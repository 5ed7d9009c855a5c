"""Lets a DataLoader's workers survive the signal that announces a time limit.

torchrun and Slurm signal a whole process group. torch ends a worker on any SIGTERM, and the
training process then raises in the middle of a step, before it can save.
"""

import contextlib
import dataclasses
import multiprocessing
import os
import pathlib
import re
import signal
import weakref
from collections.abc import Callable, Iterator
from multiprocessing.process import BaseProcess
from typing import Any

from torch.utils.data import DataLoader

from starling import _engine
from starling._base import _torch_internals, _warnings

_SIGNALS = {signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGXCPU}

# The child processes that are protected, or that `warn_if_unprotected` has seen.
_known: "weakref.WeakSet[BaseProcess]" = weakref.WeakSet()


@dataclasses.dataclass
class _WorkerInit:
    """A worker_init_fn that installs the signal handlers, and then calls the script's."""

    owner: int
    of_script: Callable[[int], object] | None

    def __call__(self, worker: int) -> None:
        for number in _SIGNALS:
            if number == signal.SIGTERM or signal.getsignal(number) == signal.SIG_DFL:
                _engine.exit_only_with(self.owner, number)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
        if self.of_script is not None:
            self.of_script(worker)


def _forks(loader: "DataLoader[Any]") -> bool:
    context = loader.multiprocessing_context or multiprocessing
    return context.get_start_method() == "fork"


@contextlib.contextmanager
def _starting_workers(loader: "DataLoader[Any]") -> Iterator[None]:
    earlier_children = set(multiprocessing.active_children())
    of_script = loader.worker_init_fn
    loader.worker_init_fn = _WorkerInit(os.getpid(), of_script)
    # A worker inherits the mask, which holds back signals until it has its handlers. The other
    # start methods would also pass the mask to their servers.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS if _forks(loader) else ())
    try:
        yield
    finally:
        loader.worker_init_fn = of_script
        _known.update(set(multiprocessing.active_children()) - earlier_children)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def protect() -> None:
    """Protects the workers that any DataLoader starts from now on."""
    _torch_internals.around_worker_starts(_starting_workers)


def _dies_of_sigterm(worker: BaseProcess) -> bool:
    try:
        status = pathlib.Path(f"/proc/{worker.pid}/status").read_text()
    except OSError:
        return False
    masks = re.findall(r"Sig(?:Ign|Blk):\s*(\w+)", status)
    return not any(int(mask, 16) >> (signal.SIGTERM - 1) & 1 for mask in masks)


def warn_if_unprotected() -> None:
    """Warns if the script handles SIGTERM, and has workers that began before `protect`."""
    if not callable(signal.getsignal(signal.SIGTERM)):
        return
    unknown = {child for child in multiprocessing.active_children() if child not in _known}
    if not unknown:
        return
    _known.update(unknown)
    if any(map(_dies_of_sigterm, unknown.intersection(_torch_internals.loader_workers()))):
        _warnings.warn(
            "a DataLoader has started its workers before Starling got the model. A SIGTERM to the "
            "whole process group, as torchrun and Slurm send it, would end them, and the script "
            "would fail before it saves. Begin to iterate over the loader after Starling's line"
        )
