"""Attends to callbacks that change the weights while the model holds the workers' average."""

import contextlib
from collections.abc import Iterator

import torch.distributed as dist

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._loop._handle import TrainingHandle
from starling._loop._training_mixin import TrainingMixin


def _checksums(run: TrainingMixin) -> list[float]:
    handle = TrainingHandle(run)
    return [] if handle.facts.workers_are_equal else handle.checksums()


class EditGuard:
    """Refuses a callback's edit that is undone when each worker gets its own model back."""

    def __init__(self, hooks: str, instead: str) -> None:
        self._message = (
            f"a callback has changed the weights in {hooks}, where the model is the workers' "
            f"average, so the change would be lost. Make it in {instead}"
        )
        self._run: TrainingMixin | None = None  # inside `around`
        self._unedited: list[list[float]] = []

    @contextlib.contextmanager
    def around(
        self, run: TrainingMixin | None, averaged: contextlib.AbstractContextManager[object]
    ) -> Iterator[None]:
        """Enters `averaged`. Of nested calls, only the outermost checks."""
        is_nested = self._run is not None
        with averaged:
            if run is None or is_nested or not TrainingHandle(run).is_inside_averaged:
                yield
                return
            self._run = run
            self._unedited = [_checksums(run)]
            try:
                yield
            finally:
                self._run = None
            at_end = _checksums(run)
        # The edit stays if the callback has called average(), or while the method is all-reduce.
        if at_end not in self._unedited and at_end != _checksums(run):
            raise ConfigError(self._message)

    def after_evaluation(self, *_: object) -> None:
        """Accepts what forward passes have changed, such as an embedding with max_norm."""
        if self._run is not None:
            self._unedited.append(_checksums(self._run))


class FinalEdits:
    """Remembers the final average before a framework's last callbacks run."""

    def __init__(self, run: TrainingMixin, is_site: bool) -> None:
        self._run = run
        self._is_site = is_site
        self._checksums = _checksums(run)

    def reconcile(self) -> None:
        """Averages again if a callback has given each worker its own weights.

        All processes call it. An edit by some workers stays theirs, as under DDP.
        """
        handle = TrainingHandle(self._run)
        checksums = _checksums(self._run)
        has_changed = checksums != self._checksums
        if self._is_site:  # It has left the run.
            if has_changed:
                _warnings.warn("this site ends with the weights that a callback has given it")
            return
        own = self._run.worker, has_changed, (handle.in_worker.rank, *checksums)
        reports = [own] * dist.get_world_size()
        dist.all_gather_object(reports, own)
        editors = {worker for worker, has_edited, _ in reports if has_edited}
        differ = len({shard for _, _, shard in reports}) > handle.in_worker.processes
        if differ and len(editors) == self._run.workers:
            handle.forget_average()
            self._run.average()
            _warnings.warn(
                "a callback has given the workers different weights at the end, such as their own "
                "moving averages, so they were averaged again"
            )
