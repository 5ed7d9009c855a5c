"""Starts the method for each optimizer of a model in starling.DataParallel.

That happens at an optimizer's first step, which all workers reach together.
"""

import gc
import os
from collections.abc import Callable
from typing import Any, cast

import torch

from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._checkpoints import _saved_state
from starling._loop._joint_training import JointTraining
from starling._loop._training import Training
from starling._loop._wrapped import DataParallelTrainings, owners_of
from starling._method.engine._session import Session
from starling._method.plan._options import Options
from starling._model import _wrapper_optimizers
from starling._model._optimizer_patch import OptimizerPatch, PatchOwner
from starling._model._optimizer_set import OptimizerSet, optimizers_in
from starling._model._parameters import checksum
from starling._model._wrapper_optimizers import parameters_of
from starling._profiling import _profile

_ONE_OPTIMIZER = "with train.sync_seconds, one optimizer must train the whole model"
_TOO_LATE = "with site= or a history, make all of the model's optimizers before any of them is used"
_FROZEN_BY_PYTHON = 1000  # an upper bound on the objects that some versions freeze at startup


class _PendingTraining:
    """A placeholder that receives an optimizer's calls until its Training starts."""

    def __init__(self, optimizer: torch.optim.Optimizer, was_displaced: bool = False) -> None:
        self.optimizer = optimizer
        self._was_displaced = was_displaced
        self._owners = owners_of(optimizer)  # They must live until it starts.
        self._torch_state = OptimizerPatch(optimizer, self).unpatched

    def state_dict(self) -> dict[str, Any]:
        if not _torch_internals.in_distributed_checkpoint():  # Worker 0 may save alone.
            return self._torch_state.state_dict()
        return self.start().state_dict()

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        # A site's framework has yet to name its terms, so the record waits in the group if it can.
        is_site = any(owner.options.site is not None for owner in self._owners)
        can_wait = is_site and _saved_state.in_first_group(state_dict) is not None
        if _saved_state.KEY in state_dict and not can_wait:  # torch would drop that key.
            self.start().load_state_dict(state_dict)
        else:
            self._torch_state.load_state_dict(state_dict)

    def step(
        self,
        closure: Callable[[], object] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> object:
        return self.start().step(closure, scale, found_inf)

    def start(self) -> PatchOwner:
        """Returns what receives the optimizer's calls from now on."""
        if self._receiver() is self:  # It may have started together with another.
            self._start_training()
        return self._receiver()

    def _receiver(self) -> PatchOwner:
        patch = OptimizerPatch.of(self.optimizer)
        return self if patch is None else patch.owner

    def _start_training(self) -> None:
        optimizer = self.optimizer
        owners = cast(list[PerOptimizerTrainings], owners_of(self.optimizer))
        base = owners[0].base.session
        assert isinstance(owners[0], PerOptimizerTrainings)
        if base.facts.is_elastic and len(pending := owners[0].pending_optimizers()) > 1:
            optimizer = OptimizerSet(pending)

        def prepare() -> tuple[torch.nn.Module, torch.optim.Optimizer]:
            if len({(type(owner), owner.facts.method) for owner in owners}) > 1:
                raise ConfigError("an optimizer trains modules that have different methods")
            if len({tuple(owner.base.session.mesh.peer_groups) for owner in owners}) > 1:
                raise ConfigError(
                    "an optimizer trains modules that mix among different processes; give each "
                    "process_group= or group= an optimizer of its own"
                )
            if base.facts.needs_steps and any(owner.first.is_running for owner in owners):
                raise ConfigError(_TOO_LATE if base.facts.is_elastic else _ONE_OPTIMIZER)
            if self._was_displaced:
                raise ConfigError(
                    "several optimizers take turns on the same parameters, which fits only plain "
                    "allreduce; give each parameter to one optimizer"
                )
            models = [owner.model for owner in owners]
            model = models[0] if len(models) == 1 else torch.nn.ModuleList(models)
            return model, optimizer

        # The largest mesh is used, so that an error in `prepare` reaches all processes.
        owners.sort(key=lambda owner: -len(owner.base.session.mesh.ranks))

        def make_session(options: Options) -> Session:
            return Session(options, base.parameters.device, prepare, lambda: optimizer.param_groups)

        training = owners[0].new_training(owners, make_session)
        if owners[0].init_sync:
            training.sync_initial_model()
        training.run()
        for owner in owners:
            assert isinstance(owner, PerOptimizerTrainings)  # They have the same method.
            owner.add(training)


class PerOptimizerTrainings(DataParallelTrainings):
    """The trainings of a DataParallel that needs one per optimizer. Its base never runs."""

    def __init__(
        self, base: Training, module: torch.nn.Module, options: Options, init_sync: bool
    ) -> None:
        super().__init__(base, module, options, init_sync)
        self._running: list[Training] = []
        self._has_run_forward = False
        self._closed_bytes = 0
        # The tokens of the latest step, which an optimizer that starts in it gets too, and how
        # many steps each training had made when they were added.
        self._tokens: list[float] = []
        self._steps_at_tokens: dict[Training, int] = {}
        self._checkpoint_checksums: list[float] | None = None
        self.base.on_close(self._close)
        parameters = self.base.session.parameters
        facts = self.base.session.facts
        if not parameters.is_copy:  # An optimizer of all of them will find them in place.
            parameters.flatten(facts.offsets, facts.bucket_ends[-1])
            parameters.release_views()
        self._search()

    def new_training(
        self, owners: list["PerOptimizerTrainings"], make_session: Callable[[Options], Session]
    ) -> Training:
        """Makes that of an optimizer which trains the models of `owners`, with this one first."""
        session = make_session(self.options)
        is_joint = isinstance(session.optimizer, OptimizerSet)
        return JointTraining(session) if is_joint else Training(session)

    def _search(self) -> None:
        """Patches optimizers before their first step, which GradScaler might skip."""
        for optimizer in self._find_optimizers():
            self.before_unpatched_step(optimizer)

    def _find_frozen_optimizers(self) -> list[torch.optim.Optimizer]:
        """Also finds the optimizers that gc.freeze() has hidden from the collector."""
        gc.collect()  # Garbage would be frozen too.
        gc.unfreeze()
        try:
            return self._find_optimizers()
        finally:
            gc.freeze()

    def _search_thoroughly(self) -> None:
        self._search()
        known = {id(p) for optimizer in self._optimizers for p in parameters_of(optimizer)}
        if any(id(p) not in known for p in self.base.session.parameters.params):
            if gc.get_freeze_count() > _FROZEN_BY_PYTHON:
                for optimizer in self._find_frozen_optimizers():
                    self.before_unpatched_step(optimizer)

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        if inner_optimizers := _wrapper_optimizers.inner_optimizers(optimizer):
            for inner in inner_optimizers:
                if self in owners_of(inner):
                    self.before_unpatched_step(inner)
            if OptimizerPatch.of(optimizer) is None:
                patch = _wrapper_optimizers.WrapperOptimizerPatch(optimizer, _saved_state.KEY)
                self.base.on_close(patch.release)
            return
        self._optimizers.add(optimizer)
        if OptimizerPatch.of(optimizer) is None:
            _PendingTraining(optimizer)

    def _pending(self) -> list[_PendingTraining]:
        """Returns the trainings that have not started, in an order that all workers share."""
        patches = [OptimizerPatch.of(optimizer) for optimizer in self._optimizers]
        found = [
            patch.owner for patch in patches if patch and isinstance(patch.owner, _PendingTraining)
        ]
        if len(found) > 1:
            order = {id(p): k for k, p in enumerate(self.model.parameters())}
            found.sort(
                key=lambda pending: [order.get(id(p), -1) for p in parameters_of(pending.optimizer)]
            )
        return found

    def pending_optimizers(self) -> list[torch.optim.Optimizer]:
        self._search_thoroughly()
        return [pending.optimizer for pending in self._pending()]

    @property
    def step(self) -> int:
        """The script's step. Until a method starts, it is read from the optimizer's state."""
        if self.first is not self.base:
            return super().step
        optimizers = self._all_optimizers()
        if not optimizers and gc.get_freeze_count() > _FROZEN_BY_PYTHON:
            optimizers = self._find_frozen_optimizers()
        groups = [
            group for optimizer in optimizers for group in vars(optimizer).get("param_groups", ())
        ]
        records = [group[_saved_state.KEY] for group in groups if _saved_state.KEY in group]
        return int(records[0].get("steps", 0)) if records else 0

    def running(self) -> list[Training]:
        if not self._has_run_forward:
            self._search_thoroughly()
        for pending in self._pending():
            if _saved_state.KEY in pending.optimizer.param_groups[0]:
                pending.start()
        return self._running

    def _running_in_forward(self) -> list[Training]:
        if len(self._optimizers) > len(self._running) or not self._has_run_forward:
            self.running()
            self._has_run_forward = True
        return self._running

    def after_checkpoint(self) -> None:
        # A site lacks the other workers' checksums, by which a resume recognizes their average.
        self._checkpoint_checksums = [*map(checksum, self.model.parameters())]
        for training in self._running:
            training.take_own_weights()

    def add(self, training: Training) -> None:
        def remove() -> None:
            session = training.session
            self._running.remove(training)
            self._closed_bytes += session.bytes_sent
            if self._has_spent_tokens(training):
                self._tokens = []
            if self.is_open:
                # An optimizer that is displaced after a single step shares its parameters.
                was_displaced = session.comm.progress.engine_steps == 1
                for optimizer in optimizers_in(session.optimizer):
                    _PendingTraining(optimizer, was_displaced)

        training.on_close(remove)
        if self._has_run_forward:
            training.mode.note_forward()
        checksums = self._checkpoint_checksums
        self._checkpoint_checksums = None
        if checksums and checksums == [*map(checksum, self.model.parameters())]:
            training.take_own_weights()
        if self._running:
            self._running[0].mode.cancel_profile(_profile.ONE_OPTIMIZER)
        else:
            training.mode.set_profiler(self.base.mode.set_profiler(None))
        self._running.append(training)
        self.first = self._running[0]
        for tokens in self._tokens:
            training.add_tokens(tokens)
        if self._join is not None:
            self._join.include(training.mode)

    def _has_spent_tokens(self, training: Training) -> bool:
        return training.session.comm.progress.engine_steps > self._steps_at_tokens.get(training, 0)

    def add_tokens(self, tokens: float) -> None:
        super().add_tokens(tokens)
        if any(map(self._has_spent_tokens, self._running)):
            self._tokens = []
        self._tokens.append(tokens)
        self._steps_at_tokens = {
            training: training.session.comm.progress.engine_steps for training in self._running
        }

    def start_for_steps(self) -> Training:
        self.base.session.check_usable()
        self._search_thoroughly()
        pending = self._pending()
        if not (pending or self._running):
            raise ConfigError("make the model's optimizer before calling steps()")
        facts = self.base.session.facts
        if facts.needs_steps and not facts.is_elastic and len(pending) + len(self._running) > 1:
            raise ConfigError(_ONE_OPTIMIZER)
        for training in pending:
            training.start()
        return self.first

    def skip_step(self) -> None:
        if not self._running:
            for pending in self._pending():
                pending.start()
        super().skip_step()

    def profile(
        self, folder: str | os.PathLike[str], steps: int, methods: _profile.Methods | None
    ) -> None:
        if len(self._running) + len(self._pending()) > 1:
            raise ConfigError(_profile.ONE_OPTIMIZER)
        super().profile(folder, steps, methods)

    @property
    def bytes_sent(self) -> int:
        return self._closed_bytes + super().bytes_sent

    def _close(self) -> None:
        for training in list(self._running):
            training.close()
        for pending in self._pending():
            patch = OptimizerPatch.of(pending.optimizer)
            if patch is not None and not owners_of(pending.optimizer):
                patch.release()
