"""Plain all-reduce under starling.DataParallel, which leaves the optimizers alone, as DDP does.

Its checkpoints are DDP's and hold no step, so a resumed run counts from the optimizer's updates.
"""

import functools
import weakref
from collections.abc import Callable

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._checkpoints._saved_state import StepSource
from starling._loop import _discovery, _first_step
from starling._loop._training import Training
from starling._method.engine._stepper import Phase
from starling._model import _inner_optimizer, _optimizer_state
from starling._model._parameters import local
from starling._model._wrapper_optimizers import parameters_of
from starling._stepping._overlap import GradientsOnlyMode


def _is_stateless(optimizer: torch.optim.Optimizer) -> bool:
    has_momentum = any(group.get("momentum") for group in optimizer.param_groups)
    return isinstance(optimizer, torch.optim.SGD) and not has_momentum


def warn_of_unwrapped_parameters(optimizer: torch.optim.Optimizer) -> None:
    owners = _discovery.owners_of(optimizer)
    wrapped_ids = {id(one) for owner in owners for one in owner.model.parameters()}
    if any(id(one) not in wrapped_ids and local(one).numel() for one in parameters_of(optimizer)):
        _warnings.warn(
            "the optimizer has parameters that are in no starling.DataParallel, and each "
            "worker trains them alone; wrap every module that is trained"
        )


class PlainAllReduce:
    """Counts the steps of the `optimizers` whose gradients `training` averages."""

    def __init__(
        self, training: Training, optimizers: Callable[[], list[torch.optim.Optimizer]]
    ) -> None:
        self._training = training
        self._optimizers = optimizers
        self._checked: weakref.WeakSet[torch.optim.Optimizer] = weakref.WeakSet()
        self._resumed_at = 0
        self._is_step_settled = False

    @functools.cached_property
    def _has_optimizer(self) -> bool:
        return bool(self._optimizers())

    @property
    def step(self) -> int:
        steps = self._training.steps_made
        if self._is_step_settled:
            return steps
        if steps == 0:
            states = [optimizer.state for optimizer in self._optimizers()]
            self._resumed_at = max(map(_optimizer_state.update_count, states), default=0)
        elif not self._has_optimizer:  # The script updates the weights itself.
            return self._training.session.comm.progress.engine_steps
        return self._resumed_at + steps

    def has_only_loaded_weights(self) -> bool:
        """With a stateless optimizer, loaded weights are the only sign of a resume."""
        is_loaded = self.step == 0 and self._training.has_loaded_weights
        return is_loaded and any(map(_is_stateless, self._optimizers()))

    def check_first_step(self, start: int | None, found: list[torch.optim.Optimizer]) -> None:
        """Follows _first_step.settle(). `found` are all of the model's optimizers."""
        training = self._training
        self._is_step_settled |= start is not None or training.stepper.resumed_at > 0
        self._is_step_settled |= training.step_source is StepSource.NEW_RUN
        if self._is_step_settled or training.steps_made > 0:
            return
        if any(map(_optimizer_state.has_trained_moments, found)):
            raise ConfigError(
                "under plain allreduce, starling.DataParallel saves no step number from which "
                f"steps() could resume; {_first_step.REMEDY}, or count with range()"
            )
        has_trained = self.step == 0 and any(map(_optimizer_state.has_trained, self._optimizers()))
        if has_trained or self.has_only_loaded_weights():
            _warnings.warn(
                "steps() counts from 0 although weights were loaded, because a checkpoint of plain "
                f"allreduce holds no step. If this is a resume, {_first_step.REMEDY}"
            )

    def before_step(self, optimizer: torch.optim.Optimizer) -> bool:
        """Returns whether this call of step() is a step of the run."""
        training = self._training
        if training.stepper.phase is Phase.AVERAGED:
            return False
        if _optimizer_state.only_allocates(optimizer, training.mode.follows_forward):
            return False
        assert isinstance(training.mode, GradientsOnlyMode)
        training.mode.before_unpatched_step()
        if optimizer not in self._checked:
            _inner_optimizer.check_dense(optimizer)
            self._checked.add(optimizer)
            if training.session.comm.orders_streams:
                hook = optimizer.register_state_dict_pre_hook(training.session.before_save)
                training.on_close(hook.remove)
            warn_of_unwrapped_parameters(optimizer)
        return True
