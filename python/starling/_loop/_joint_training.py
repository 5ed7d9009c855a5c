"""One method over all optimizers of a model, as a site needs, which is one member of its run.

Each optimizer updates its parameters when the script steps it. The engine's step ends once all have
stepped, or else when the script saves, averages or ends the iteration.
"""

import contextlib
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, cast

import torch

from starling._base._errors import RunError
from starling._checkpoints import _saved_state
from starling._loop._training import Training
from starling._method.engine._stepper import Phase
from starling._model import _optimizer_patch, _optimizer_state
from starling._model._inner_optimizer import InnerOptimizer
from starling._model._optimizer_patch import OptimizerPatch, StateDictMethods
from starling._model._optimizer_set import optimizers_in
from starling._model._parameters import local
from starling._model._wrapper_optimizers import parameters_of
from starling._stepping._steps import Idling


class _OptimizerCalls:
    """Receives the calls of one optimizer. Only the first one's state_dict has Starling's state."""

    def __init__(self, training: "JointTraining", optimizer: torch.optim.Optimizer) -> None:
        session = training.session
        self._training = training
        self._optimizer = optimizer
        self._is_first = optimizer is optimizers_in(session.optimizer)[0]
        self._inner = InnerOptimizer(optimizer, session.parameters)
        if not session.facts.replicated:
            self._inner.require_local()
        if not self._is_first:
            optimizer.param_groups[0].pop(_saved_state.KEY, None)
        self.patch = OptimizerPatch(optimizer, self)

    def state_dict(self) -> dict[str, Any]:
        return (self._training if self._is_first else self.patch.unpatched).state_dict()

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        if self._is_first:
            self._training.load_state_dict(state_dict)
        else:
            self.patch.unpatched.load_state_dict(_saved_state.without_record(state_dict))

    def step(
        self,
        closure: Callable[[], object] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> object:
        training = self._training
        follows_forward = training.mode.follows_forward or closure is not None
        if _optimizer_state.only_allocates(self._optimizer, follows_forward):
            _optimizer_patch.update(self._optimizer)
            return None
        with torch.enable_grad():
            loss = closure() if closure else None
        if found_inf is not None:
            self._check_scaler_has_seen_mean()
        with torch.no_grad():
            training.mode.before_own_update()
            if not (found_inf or training.stepper.is_idle):
                self._update(scale)
        training.after_update(self._optimizer)
        return loss

    def _check_scaler_has_seen_mean(self) -> None:
        """A later all-reduce would bring in the other sites' overflows, and mix their scales."""
        training = self._training
        is_unreduced = training.stepper.phase in (Phase.IDLE, Phase.BEGUN)
        if training.session.facts.defers_update and is_unreduced:
            raise RunError(
                "with several optimizers at a site, GradScaler must see the sites' mean gradient; "
                "make the last backward pass of each step outside no_sync()"
            )

    def _update(self, scale: torch.Tensor | None) -> None:
        session = self._training.session
        if scale is not None:
            for parameter in parameters_of(self._optimizer):
                if parameter.grad is not None:
                    local(parameter.grad).div_(scale.to(parameter.device))
        control = session.local_engine.stream_control()
        scales = (control.lr_scale(), control.decay_scale()) if control else ()
        with session.abort_on_error():
            self._inner.update_model(*scales)


class JointTraining(Training):
    """A Training whose session has an OptimizerSet."""

    def _patch_optimizer(self, optimizer: torch.optim.Optimizer) -> None:
        self._updated: set[torch.optim.Optimizer] = set()  # in the step that has begun
        patches = [_OptimizerCalls(self, one).patch for one in optimizers_in(optimizer)]
        self._torch_state = patches[0].unpatched
        self._on_close[:0] = [patch.release for patch in patches]

    def _state_for_joiners(self) -> StateDictMethods:
        assert self.session.optimizer is not None
        return self.session.optimizer

    def after_update(self, optimizer: torch.optim.Optimizer) -> None:
        self._updated.add(optimizer)
        if len(self._updated) == len(optimizers_in(self.session.optimizer)):
            self._complete_step()

    def _complete_step(self) -> None:
        is_open = bool(self._updated) and self.stepper.phase in (Phase.BEGUN, Phase.REDUCED)
        self._updated.clear()
        if not is_open:
            return
        self._make_step(None, None)
        # An outer step reuses the gradients' memory, which the script may have zeroed already.
        if self.session.facts.has_outer_step and self.session.parameters.has_g:
            self.session.parameters.g.zero_()

    def steps(self, total: int, share: Iterable[object], idling: Idling) -> Iterator[int]:
        steps = super().steps(total, share, idling)
        return self._with_whole_steps(cast(Generator[int, None, None], steps))

    def _with_whole_steps(self, steps: Generator[int, None, None]) -> Iterator[int]:
        with contextlib.closing(steps):
            for step in steps:
                yield step
                self._complete_step()
