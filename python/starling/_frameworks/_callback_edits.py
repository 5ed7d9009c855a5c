"""Notices callbacks that change the weights while the model holds the workers' average."""

import torch.distributed as dist

from starling import _warnings
from starling._loop._handle import TrainingHandle
from starling._loop._training_mixin import TrainingMixin


class CallbackEdits:
    """Remembers the model before a framework's callbacks run."""

    def __init__(self, run: TrainingMixin) -> None:
        self._run = run
        self._handle = TrainingHandle(run)
        self._checksums = self._current_checksums()

    def _current_checksums(self) -> list[float]:
        return [] if self._handle.facts.workers_are_equal else self._handle.checksums()

    def warn_if_lost(self) -> None:
        # After a callback's own average(), the model stays as it is.
        if self._handle.is_inside_averaged and self._current_checksums() != self._checksums:
            _warnings.warn(
                "a callback has changed the weights in on_save, where the model is the workers' "
                "average, so the change is lost. Make it in on_step_end"
            )

    def warn_if_final(self) -> None:
        if self._current_checksums() != self._checksums:
            _warnings.warn(
                "a callback has changed the weights after the final average. If it has loaded a "
                "moving average, that is this worker's own, and the workers' models differ"
            )

    def average_if_final(self) -> None:
        """Averages again if callbacks have made the workers differ. All processes call it."""
        checksums = self._current_checksums()
        own = checksums != self._checksums, (self._handle.in_worker.rank, *checksums)
        reports = [own] * dist.get_world_size()
        dist.all_gather_object(reports, own)
        differ = len({shard for _, shard in reports}) > self._handle.in_worker.processes
        if differ and any(has_changed for has_changed, _ in reports):
            self._handle.forget_average()
            self._run.average()
            _warnings.warn(
                "a callback has given the workers different weights at the end, such as their own "
                "moving averages, so they were averaged again. What it has saved or evaluated "
                "during training is one worker's"
            )
