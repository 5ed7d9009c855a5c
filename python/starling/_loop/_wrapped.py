"""The trainings of a starling.DataParallel, and the discovery of its model's optimizers.

Plain all-reduce averages gradients in backward and leaves the optimizers alone, as DDP does.
_per_optimizer.py has the other methods.
"""

import dataclasses
import functools
import gc
import itertools
import weakref
from typing import NamedTuple

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._checkpoints._saved_state import StepSource
from starling._comm._terms import FrameworkReport, Term
from starling._loop import _first_step, _training
from starling._loop._training import Training
from starling._loop._training_mixin import TrainingMixin
from starling._loop._trainings import Trainings
from starling._method import _checks
from starling._method.engine._stepper import Phase
from starling._method.plan._options import Options
from starling._model import _hooks, _inner_optimizer, _optimizer_patch, _optimizer_state
from starling._model._parameters import local
from starling._model._wrapper_optimizers import parameters_of
from starling._stepping._overlap import GradientsOnlyMode


class _CachedOwners(NamedTuple):
    """The result of `owners_of` for one optimizer, which is too slow to compute in every step."""

    key: tuple[list[int], int]  # the open wrappers' numbers, and the count of parameter groups
    owners: list[int]


_numbers = itertools.count()
_open: "weakref.WeakValueDictionary[int, DataParallelTrainings]" = weakref.WeakValueDictionary()
_owner_cache: "weakref.WeakKeyDictionary[torch.optim.Optimizer, _CachedOwners]" = (
    weakref.WeakKeyDictionary()
)


def owners_of(optimizer: torch.optim.Optimizer) -> list["DataParallelTrainings"]:
    """Returns the trainings of each open DataParallel that has parameters in `optimizer`."""
    if isinstance(optimizer, TrainingMixin) or _optimizer_patch.is_proxy(optimizer):
        return []
    ids = {id(parameter) for parameter in parameters_of(optimizer)}
    return [
        owner for owner in _open.values() if any(id(p) in ids for p in owner.model.parameters())
    ]


def _on_unknown_step(optimizer: torch.optim.Optimizer) -> None:
    if not _open:
        return
    key = list(_open), len(optimizer.param_groups)
    if optimizer not in _owner_cache or _owner_cache[optimizer].key != key:
        numbers = [owner.number for owner in owners_of(optimizer)]
        _owner_cache[optimizer] = _CachedOwners(key, numbers)
    for number in _owner_cache[optimizer].owners:
        if owner := _open.get(number):
            owner.before_unpatched_step(optimizer)


def _is_stateless(optimizer: torch.optim.Optimizer) -> bool:
    has_momentum = any(group.get("momentum") for group in optimizer.param_groups)
    return isinstance(optimizer, torch.optim.SGD) and not has_momentum


class DataParallelTrainings(Trainings):
    """The trainings of a model that is wrapped in starling.DataParallel.

    The base training covers the whole model. `options` apply to those that start for an optimizer.
    """

    def __init__(
        self, base: Training, module: torch.nn.Module, options: Options, init_sync: bool
    ) -> None:
        super().__init__(base, module)
        self.model = base.session.model
        self.options = options
        self.init_sync = init_sync
        self._optimizers: weakref.WeakSet[torch.optim.Optimizer] = weakref.WeakSet()
        self._unsynced_check = _checks.UnsyncedParameterCheck(self.model, _training.synchronized)
        self.number = next(_numbers)
        _open[self.number] = self
        base.on_close(self._unlist)
        # A script may drop a wrapper that it never calls, and train the module itself.
        self._held_by_module = _hooks.keep_alive(module, self)
        _optimizer_patch.watch_steps(_on_unknown_step)

    def _unlist(self) -> None:
        _open.pop(self.number, None)
        self._held_by_module.remove()

    @property
    def is_open(self) -> bool:
        return self.number in _open

    def require_equal(self, term: Term, value: object) -> None:
        terms = {**self.options.terms, term: value}
        self.options = dataclasses.replace(self.options, terms=terms)

    def set_framework_report(self, report: FrameworkReport) -> None:
        self.options = dataclasses.replace(self.options, framework_report=report)
        super().set_framework_report(report)

    def _find_optimizers(self) -> list[torch.optim.Optimizer]:
        optimizers = (
            obj for obj in gc.get_objects() if issubclass(type(obj), torch.optim.Optimizer)
        )
        return [optimizer for optimizer in optimizers if self in owners_of(optimizer)]

    def _all_optimizers(self) -> list[torch.optim.Optimizer]:
        return list(self._optimizers) or self._find_optimizers()

    def before_forward(self, syncs: bool) -> None:
        """Runs before each forward pass that records gradients."""
        if self.base.session.has_ended:  # A new wrapper may have closed it.
            if self.model.training:  # Nothing would synchronize.
                self.base.session.check_usable()
            return
        self._held_by_module.remove()
        self.base.session.comm.progress.record_thread()
        for training in self._running_in_forward():
            training.mode.on_forward_of_wrapper(syncs, self.model.training)
        if self._lets_workers_differ:
            self._unsynced_check.tick(self._optimizers)

    @property
    def _lets_workers_differ(self) -> bool:
        """Under all-reduce every gradient is the mean, so a script may update weights by hand."""
        return self.facts.workers > 1 and not self.facts.replicated

    def _running_in_forward(self) -> list[Training]:
        return self._running

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        """Runs before the step() of an optimizer that Starling has not patched."""
        raise NotImplementedError


class AllReduceTrainings(DataParallelTrainings):
    """Plain all-reduce, in which the base training averages the gradients of all optimizers."""

    _SAVES_STEP = False  # Its checkpoints are those of DDP.

    def __init__(
        self, base: Training, module: torch.nn.Module, options: Options, init_sync: bool
    ) -> None:
        super().__init__(base, module, options, init_sync)
        self._resumed_at = 0
        self._is_step_settled = False
        self.base.run()

    @functools.cached_property
    def _has_optimizer(self) -> bool:
        return bool(self._all_optimizers())

    @property
    def step(self) -> int:
        """The script's step. Checkpoints are DDP's, so it resumes from the optimizer's count."""
        if self._is_step_settled:
            return self.base.stepper.steps
        if self.base.stepper.steps == 0:
            states = [optimizer.state for optimizer in self._all_optimizers()]
            self._resumed_at = max(map(_optimizer_state.update_count, states), default=0)
        elif not self._has_optimizer:  # The script updates the weights itself.
            return self.base.session.comm.progress.engine_steps
        return self._resumed_at + self.base.stepper.steps

    def has_lost_step(self) -> bool:
        if self.step == 0 and self.base.has_loaded_weights:
            # With a stateless optimizer, loaded weights are the only sign of a resume.
            if any(map(_is_stateless, self._all_optimizers())):
                return True
        return super().has_lost_step()

    def begin_loop(self, total: int, start: int | None) -> Training:
        base = super().begin_loop(total, start)
        self._is_step_settled |= start is not None or base.stepper.resumed_at > 0
        self._is_step_settled |= base.step_source is StepSource.NEW_RUN
        if self._is_step_settled or base.stepper.steps > 0:
            return base
        if any(map(_optimizer_state.has_trained_moments, self._find_optimizers())):
            raise ConfigError(
                "under plain allreduce, starling.DataParallel saves no step number from which "
                f"steps() could resume; {_first_step.REMEDY}, or count with range()"
            )
        if self.has_lost_step():
            _warnings.warn(
                "steps() counts from 0 although weights were loaded, because a checkpoint of plain "
                f"allreduce holds no step. If this is a resume, {_first_step.REMEDY}"
            )
        return base

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        base = self.base
        if base.stepper.phase is Phase.AVERAGED:
            return
        if _optimizer_state.only_allocates(optimizer, base.mode.follows_forward):
            return
        assert isinstance(base.mode, GradientsOnlyMode)
        base.mode.before_unpatched_step()
        if optimizer in self._optimizers:
            return
        _inner_optimizer.check_dense(optimizer)
        self._optimizers.add(optimizer)
        if base.session.comm.orders_streams:
            base.on_close(optimizer.register_state_dict_pre_hook(base.session.before_save).remove)
        wrapped_ids = {id(p) for owner in _open.values() for p in owner.model.parameters()}
        if any(id(p) not in wrapped_ids and local(p).numel() for p in parameters_of(optimizer)):
            _warnings.warn(
                "the optimizer has parameters that are in no starling.DataParallel, and each "
                "worker trains them alone; wrap every module that is trained"
            )
