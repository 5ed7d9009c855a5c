"""The interface through which the adapters, the sampler and `starling run` reach a training.

Beside it, _site_handle.py and the public classes, they may import nothing of this package
(tests/layering).
"""

import contextlib
import math
from typing import TYPE_CHECKING

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base._errors import ConfigError
from starling._checkpoints._record_age import has_outdated_record
from starling._checkpoints._replica_state import replica_parts, restore_replica_parts, steps_in
from starling._checkpoints._saved_state import without_record
from starling._ddp._hsdp_adapter import shard_group_of
from starling._loop import _metrics
from starling._loop._every_model import EveryModel
from starling._loop._training_mixin import TrainingMixin
from starling._loop._trainings import RankInWorker
from starling._method.plan._facts import Facts
from starling._method.plan._script_timeout import declare as declare_timeout
from starling._model._optimizer_patch import as_plain as as_plain_optimizer
from starling._model._optimizer_patch import unwrapped as unwrapped_optimizer
from starling._model._optimizer_state import has_trained
from starling._model._parameters import checksum

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup

__all__ = [
    "EveryModel",
    "TrainingHandle",
    "as_plain_optimizer",
    "checksum",
    "declare_timeout",
    "has_outdated_record",
    "replica_parts",
    "restore_replica_parts",
    "shard_group_of",
    "steps_in",
    "unwrapped_optimizer",
    "without_record",
]


class TrainingHandle:
    """An adapter's view of a starling.DataParallel or Optimizer: its step, facts and phase."""

    def __init__(self, run: TrainingMixin) -> None:
        self._trainings = run._trainings

    @property
    def step(self) -> int:
        """The number of the script's next step, counted from the start of the run."""
        return self._trainings.step

    @property
    def trained_steps(self) -> int:
        """The same without this site's idle steps, for which a plain loop reads no batches."""
        first = self._trainings.first
        timetable = first and first.stepper.timetable
        return timetable.trained_before(self.step) if timetable else self.step

    def use_loop_of_framework(self) -> None:
        """Says that a framework goes through every step, and saves and evaluates the average."""
        self._trainings.allow_local_steps()
        if self.facts.sync_seconds is not None:
            raise ConfigError(
                "train.sync_seconds does not work with the Trainer or Lightning, because a slow "
                'worker could skip an evaluation. Use method="auto" with site=, or a loop over '
                "steps() with DataParallel, Accelerate or Fabric"
            )

    def has_lost_step(self) -> bool:
        """Whether the script seems to resume from a checkpoint without a step, outside steps()."""
        trainings = self._trainings
        if trainings.current.is_in_iteration:
            return False
        return trainings.step == 0 and any(map(has_trained, trainings.all_optimizers()))

    @property
    def facts(self) -> Facts:
        """Under method="auto" they are its recipe's, also while it is all-reduce."""
        return self._trainings.facts

    @property
    def has_local_steps(self) -> bool:
        return self._trainings.has_local_steps

    def gradient_group(self) -> "ProcessGroup | None":
        """Returns the processes that now average their gradients in every step, if any do."""
        return self._trainings.settled().gradient_group()

    @property
    def in_worker(self) -> RankInWorker:
        return self._trainings.in_worker

    @property
    def inner_optimizer(self) -> torch.optim.Optimizer | None:
        """The torch optimizer of a starling.Optimizer."""
        return self._trainings.only_optimizer or self._trainings.base.optimizer

    @property
    def has_worker_state(self) -> bool:
        """False where the checkpoint of any process serves all, as under DDP."""
        return not self._trainings.base.plan.is_plain_ddp

    @property
    def has_ended(self) -> bool:
        return self._trainings.base.has_ended

    @property
    def is_inside_averaged(self) -> bool:
        return self._trainings.current.is_inside_averaged

    def average_of_step(
        self, evaluates: bool, is_final: bool | None = None, asks_once: bool = False
    ) -> contextlib.AbstractContextManager[None]:
        """Inside, the model is the one to evaluate or save. Its weights travel once per step.

        Args:
            evaluates: Whether something may decide on the result, which must then be a new model.
            is_final: Whether the run ends with this step. None leaves that to steps().
            asks_once: Lets a site make the further calls of a step without the other sites.
        """
        return self._trainings.settled().averaged(
            lambda training: training.average_of_step(evaluates, is_final, asks_once)
        )

    def log_values(self) -> dict[str, float]:
        """Returns metrics() for a framework's logs, which under all-reduce stay those of DDP."""
        if self.has_ended or (self.facts.workers_are_equal and not self.facts.is_elastic):
            return {}
        values = _metrics.metrics(self._trainings).items()
        return {f"starling/{name}": value for name, value in values if math.isfinite(value)}

    def reshard(self) -> None:
        """Drops the whole parameters that FSDP2 keeps after an evaluation."""
        self._trainings.base.parameters.reshard()

    def before_forward(self) -> None:
        """Announces a training pass that calls neither the wrapper nor its module."""
        self._trainings.before_forward(syncs=True)

    @property
    def ddp(self) -> DistributedDataParallel | None:
        """The DDP that averages the gradients of the next step, if one does."""
        replicas = self._trainings.replicas
        return None if replicas is None else replicas.ddp

    def checksums(self) -> list[float]:
        return [*map(checksum, self._trainings.base.parameters.params)]

    def start_at(self, steps: int) -> None:
        """Starts the method from a checkpoint that holds nothing of it."""
        current = self._trainings.ready_to_count()
        current.start_counting()
        current.counters[0].start_at(steps)

    def end_with_average(self) -> None:
        """Follows the run's last update, as in steps(). All processes call it."""
        self._trainings.settled().end_with_average()

    def forget_average(self) -> None:
        """Makes average() exchange the weights again, which the script has changed since."""
        self._trainings.settled().forget_average()

    def after_checkpoint(self) -> None:
        """Reports that the model and the optimizer were loaded from the same checkpoint."""
        self._trainings.engine.after_checkpoint()
