"""Finds the optimizers of a model in starling.DataParallel, and starts the method for each.

Plain all-reduce averages gradients in backward and leaves the optimizers alone, as DDP does. Any
other method starts at an optimizer's first step, which all workers reach together.
"""

import contextlib
import dataclasses
import gc
import weakref
from collections.abc import Iterator
from typing import Any

import torch

from starling._errors import ConfigError
from starling._gpu import _device
from starling._loop import _training
from starling._loop._optimizer import Optimizer
from starling._loop._training import Training
from starling._loop.checkpoints import _saved_state
from starling._loop.engine._loop_plan import Options
from starling._loop.engine._phase import Phase
from starling._loop.engine._stepper import Stepper
from starling._loop.model import _audits, _inner
from starling._loop.model._parameters import local
from starling._loop.profiling import _profile
from starling._loop.stepping._join import Join

_ONE_OPTIMIZER = (
    "with site=, a history or train.sync_seconds, one optimizer must train the whole model"
)

_open: list["Wrapped"] = []


def _parameters_of(optimizer: torch.optim.Optimizer) -> list[torch.Tensor]:
    return [p for group in vars(optimizer).get("param_groups", ()) for p in group["params"]]


def _owners(optimizer: torch.optim.Optimizer) -> list["Wrapped"]:
    if isinstance(optimizer, Optimizer) or _inner.is_proxy(optimizer):
        return []
    ids = {id(parameter) for parameter in _parameters_of(optimizer)}
    return [one for one in _open if any(id(p) in ids for p in one.model.parameters())]


class _Waiting:
    """Stands for an optimizer's Training until that starts."""

    def __init__(self, optimizer: torch.optim.Optimizer, was_displaced: bool = False) -> None:
        self._optimizer, self._was_displaced = optimizer, was_displaced
        self._adoption = _inner.Adoption(optimizer, self)

    def state_dict(self) -> Any:
        if _inner.caller("") is None:  # Worker 0 may save alone.
            return self._adoption.plain_state_dict()
        return self.start().state_dict()

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        if _saved_state.KEY in state_dict:  # of a starling.Optimizer, which torch would drop
            return self.start().load_state_dict(state_dict)
        self._adoption.plain_load_state_dict(state_dict)

    def step(self, closure: Any, *of_scaler: Any) -> Any:
        own_step = self._adoption.own_step
        training = self.start()
        adoption = _inner.Adoption.of(self._optimizer)
        assert adoption is not None
        adoption.own_step = own_step
        try:
            return training.step(closure, *of_scaler)
        finally:
            adoption.own_step = None

    def start(self) -> Training:
        optimizer, owners = self._optimizer, _owners(self._optimizer)

        def prepare() -> tuple[torch.nn.Module, torch.optim.Optimizer]:
            if len({owner.base.stepper.facts["method"] for owner in owners}) > 1:
                raise ConfigError("an optimizer trains modules that have different methods")
            if owners[0].base.stepper.needs_steps and any(one.trainings() for one in owners):
                raise ConfigError(_ONE_OPTIMIZER)
            if self._was_displaced:
                raise ConfigError(
                    "several optimizers take turns on the same parameters, which fits only plain "
                    "allreduce; give each parameter to one optimizer"
                )
            models = [owner.model for owner in owners]
            return models[0] if len(models) == 1 else torch.nn.ModuleList(models), optimizer

        device = owners[0].base.stepper.parameters.device
        stepper = Stepper(owners[0].options, device, prepare, lambda: optimizer.param_groups)
        training = Training(stepper)
        if owners[0].equalizes:
            training.equalize()
        training.run()
        for owner in owners:
            owner.add(training)
        return training


def _on_unknown_step(optimizer: torch.optim.Optimizer) -> None:
    if not _open:
        return
    for owner in _owners_by_optimizer(optimizer):
        owner.before_plain_step(optimizer)


_known: "weakref.WeakKeyDictionary[Any, tuple[Any, list[Wrapped]]]" = weakref.WeakKeyDictionary()


def _owners_by_optimizer(optimizer: torch.optim.Optimizer) -> list["Wrapped"]:
    """Returns `_owners`, which is too slow for every step."""
    key = [*map(id, _open)], len(optimizer.param_groups)
    if optimizer not in _known or _known[optimizer][0] != key:
        _known[optimizer] = key, _owners(optimizer)
    return _known[optimizer][1]


class Wrapped:
    """Making one is a collective call."""

    def __init__(self, model: torch.nn.Module, options: Options, equalizes: bool) -> None:
        self.model, self.options, self.equalizes = model, options, equalizes
        self._trainings: list[Training] = []
        self._optimizers: weakref.WeakSet[torch.optim.Optimizer] = weakref.WeakSet()
        self._join: Join | None = None
        self._has_searched = self._buffers_are_stale = self._has_warned = False
        self._closed_bytes = 0
        self._early_tokens: list[Any] = []  # that were added before any optimizer had started
        self._strays = _audits.Strays(model, _training.synchronized)
        groups = [{"params": list(model.parameters())}]
        whole = dataclasses.replace(options, gradients_only=True)
        stepper = Stepper(whole, _device.of(model), lambda: (model, None), lambda: groups)
        self.base = Training(stepper)
        self.base.on_close.append(self._close)
        if equalizes:
            self.base.equalize()
        if stepper.defers:
            self.base.run()
            stepper.syncs = False  # until a forward pass of the wrapper
            self._trainings.append(self.base)
        self.first = self.base  # the training that has started first, if any
        _open.append(self)
        if _on_unknown_step not in _inner.on_unknown_step:
            _inner.on_unknown_step.append(_on_unknown_step)
        _inner.watch_steps()
        self._search()

    def _find_optimizers(self) -> list[torch.optim.Optimizer]:
        found = (one for one in gc.get_objects() if issubclass(type(one), torch.optim.Optimizer))
        return [optimizer for optimizer in found if self in _owners(optimizer)]

    def _search(self) -> None:
        """Adopts optimizers before their first step, which GradScaler might leave out."""
        for optimizer in [] if self.base.stepper.defers else self._find_optimizers():
            self._adopt(optimizer)

    def _adopt(self, optimizer: torch.optim.Optimizer) -> None:
        self._optimizers.add(optimizer)
        if _inner.Adoption.of(optimizer) is None:
            _Waiting(optimizer)

    def _waiting(self) -> list[tuple[torch.optim.Optimizer, _Waiting]]:
        """Returns the optimizers that have not started, in an order that all workers share."""
        adoptions = [_inner.Adoption.of(optimizer) for optimizer in self._optimizers]
        found = [(a.optimizer, a.owner) for a in adoptions if a and isinstance(a.owner, _Waiting)]
        if len(found) > 1:
            order = {id(p): k for k, p in enumerate(self.model.parameters())}
            found.sort(key=lambda one: [order.get(id(p), -1) for p in _parameters_of(one[0])])
        return found

    def trainings(self, start_loaded: bool = False) -> list[Training]:
        """With `start_loaded` it is a collective call, which resumes from loaded checkpoints."""
        if start_loaded and not self.base.stepper.defers:
            if not self._has_searched:
                self._search()
            for optimizer, waiting in self._waiting():
                if _saved_state.KEY in optimizer.param_groups[0]:
                    waiting.start()
        return self._trainings

    def add(self, training: Training) -> None:
        def remove() -> None:
            stepper = training.stepper
            self._trainings.remove(training)
            self._closed_bytes += stepper.bytes_sent
            if self in _open and stepper.optimizer is not None:
                # An optimizer that is displaced after a single step shares its parameters.
                _Waiting(stepper.optimizer, was_displaced=stepper.wire.progress.steps == 1)

        training.on_close.append(remove)
        if not self._trainings:
            self.first = training
            # Until now the base has held it.
            training.stepper.profiler, self.base.stepper.profiler = self.base.stepper.profiler, None
        elif (profiler := self.first.stepper.profiler) is not None:
            profiler.give_up(self.first.stepper, _profile.ONE_OPTIMIZER)
        self._trainings.append(training)
        for tokens in self._early_tokens:
            training.add_tokens(tokens)
        if self._join is not None:
            self._join.include(training.stepper)

    def start_for_steps(self) -> Training:
        """Returns the training whose steps count. It is a collective call."""
        base = self.base.stepper
        base.check_usable()
        if base.defers:
            optimizers = self._find_optimizers() if base.steps == 0 else []
            if any(map(_training.has_trained, optimizers)):
                raise ConfigError(
                    "under plain allreduce, starling.DataParallel saves no step number from which "
                    "steps() could resume; count with range(), or use starling.Optimizer"
                )
            return self.base
        self._search()
        waiting = self._waiting()
        if not (waiting or self._trainings):
            raise ConfigError("make the model's optimizer before calling steps()")
        if base.needs_steps and len(waiting) + len(self._trainings) > 1:
            raise ConfigError(_ONE_OPTIMIZER)
        for _, one in waiting:
            one.start()
        return self.first

    def profile(self, folder: Any, steps: int, methods: _profile.Methods | None) -> None:
        if len(self._trainings) + len(self._waiting()) > 1:
            raise ConfigError(_profile.ONE_OPTIMIZER)
        stepper = (self._trainings[0] if self._trainings else self.base).stepper
        stepper.profiler = _profile.Profiler(stepper, folder, steps, methods)

    def add_tokens(self, tokens: Any) -> None:
        if all(training.stepper.renewal.is_first_step for training in self._trainings):
            self._early_tokens.append(tokens)
        for training in self._trainings or [self.base]:
            training.add_tokens(tokens)

    @property
    def bytes_sent(self) -> int:
        return self._closed_bytes + sum(one.stepper.bytes_sent for one in self._trainings)

    def before_forward(self, syncs: bool) -> None:
        """Before a forward pass that records gradients."""
        base = self.base.stepper
        if base.phase.is_final:  # A new wrapper may have closed it, and nothing would synchronize.
            if self.model.training:
                base.check_usable()
            return
        if base.defers and base.phase is not Phase.AVERAGED:
            if base.phase is Phase.REDUCED:
                base.enter(Phase.IDLE)
            elif base.syncs and base.buffers and base.announce is None and self.model.training:
                with base.failing():  # DDP does so between two forward passes too.
                    base.broadcast_buffers()
        elif len(self._optimizers) > len(self._trainings) or not self._has_searched:
            self.trainings(start_loaded=True)
            self._has_searched = True
        for training in self._trainings:
            training.stepper.syncs = syncs
            if self.model.training or base.defers:
                training.stepper.on_forward()
        self._strays.tick()

    def before_plain_step(self, optimizer: torch.optim.Optimizer) -> None:
        base = self.base.stepper
        if not base.defers:
            return self._adopt(optimizer)
        if base.phase is Phase.AVERAGED or _inner.only_makes_state(optimizer):
            return
        if base.unreduced:  # The last backward pass was inside no_sync(), or past the wrapper.
            base.reduce()
        base.syncs = False
        if optimizer not in self._optimizers:
            self._optimizers.add(optimizer)
            if base.wire.orders_streams:
                hook = optimizer.register_state_dict_pre_hook(base.before_save)
                self.base.on_close.append(hook.remove)
            known = {id(p) for owner in _open for p in owner.model.parameters()}
            if any(id(p) not in known and local(p).numel() for p in _parameters_of(optimizer)):
                _audits.warn(
                    "the optimizer has parameters that are in no starling.DataParallel, and each "
                    "worker trains them alone; wrap every module that is trained"
                )

    def skip_step(self) -> None:
        for _, waiting in [] if self._trainings else self._waiting():
            waiting.start()
        for training in self._trainings:
            training.stepper.skip()

    @contextlib.contextmanager
    def join(self, throws: bool, of_active: bool) -> Iterator[None]:
        steppers = lambda: [training.stepper for training in self._trainings]  # noqa: E731
        self._join = Join(self.base.stepper, steppers, throws, of_active)
        try:
            with self._join.entered():
                yield
        finally:
            self._join = None

    def _close(self) -> None:
        _open.remove(self)
        for training in [one for one in self._trainings if one is not self.base]:
            training.close()
        for optimizer, _ in self._waiting():
            adoption = _inner.Adoption.of(optimizer)
            if adoption is not None and not _owners(optimizer):
                adoption.release()
