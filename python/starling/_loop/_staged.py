"""The sets of trainings for method="auto" in one job, where it begins as exact all-reduce.

Scripts keep seeing a worker for each process, whatever the stage groups, because they may choose
their data by that.
"""

import contextlib
import dataclasses
import os
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, cast

import torch
import torch.distributed as dist

from starling._auto._stages import AutoStages, JoinRules
from starling._base import _torch_internals, _warnings
from starling._base._errors import ConfigError
from starling._loop._per_optimizer import PerOptimizerTrainings
from starling._loop._staged_training import StagedModel, StagedTraining
from starling._loop._training import Training
from starling._loop._trainings import RankInWorker, Trainings
from starling._method.engine._session import Session
from starling._method.plan._auto_request import CHOICES
from starling._method.plan._facts import Facts
from starling._method.plan._options import Options
from starling._method.plan._stages import Method
from starling._model import _hooks
from starling._model._optimizer_patch import StateDictMethods
from starling._profiling import _profile
from starling._stored import _histories

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup


class _StagedTrainings(Trainings):
    """What the two public classes have in common under stages."""

    staged: StagedModel

    @property
    def _stages(self) -> AutoStages:
        return self.staged.stages

    @property
    def _method(self) -> Method:
        return self._stages.current.method

    def _start_all(self) -> None:
        self.running()

    def _before_any_forward(self) -> None:
        if _torch_internals.running_node() is None:  # Otherwise checkpointing repeats the pass.
            self._stages.replicas.reducer.end_pass()

    def running(self) -> list[Training]:
        self.staged.follow_loads()
        return super().running()

    def start_for_steps(self) -> Training:
        self.staged.follow_loads()
        return super().start_for_steps()

    def skip_step(self) -> None:
        self._start_all()
        self.staged.skip_step(cast(list[StagedTraining], self._running))

    @property
    def is_in_join(self) -> bool:
        return self._stages.is_in_join

    @contextlib.contextmanager
    def join(self, throws: bool, of_active: bool) -> Iterator[None]:
        self._start_all()
        self._stages.set_join(JoinRules(throws, of_active))
        try:
            yield
            self.staged.follow_until_all_finish()
        finally:
            self._stages.set_join(None)
        self._after_join()

    def profile(
        self, folder: str | os.PathLike[str], steps: int, methods: _profile.Methods | None
    ) -> None:
        self.running()
        if self._method is not Method.NODES or self._stages.replicas.is_alone:
            super().profile(folder, steps, methods)
        elif self.worker == 0:
            _warnings.warn(
                f'no profile is written to {folder}, because method="auto" has made a worker of '
                'each node by now. Call profile() before the first step, or pass group="process"'
            )

    @property
    def facts(self) -> Facts:
        return self._stages.recipe_facts

    @property
    def worker(self) -> int:
        return self._stages.connections.job.rank

    @property
    def listed_workers(self) -> int:
        return self.facts.workers

    @property
    def in_worker(self) -> RankInWorker:
        return RankInWorker(rank=0, processes=1)

    @property
    def members(self) -> list[int]:
        return list(range(self.facts.workers))

    @property
    def has_local_steps(self) -> bool:
        return not self._method.is_all_reduce

    def gradient_group(self) -> "ProcessGroup | None":
        self.running()
        replicas = self._stages.replicas
        if replicas.is_alone:
            return None
        if replicas.group is self._stages.connections.job:
            return dist.group.WORLD
        return self._stages.connections.process_group_of_node()

    def history(self) -> dict[str, Any]:
        history = super().history()
        if self._method is Method.PROCESSES:
            return history
        choices = self._stages.history(history.get(CHOICES))
        return _histories.marked({**history, CHOICES: choices})

    def _by_rank(self, by_worker: dict[int, float]) -> dict[int, float]:
        if self._method is not Method.NODES:
            return by_worker
        nodes = enumerate(self._stages.connections.node_of_rank)
        return {rank: by_worker[node] for rank, node in nodes if node in by_worker}

    def _for_all(self, value: float) -> dict[int, float]:
        return dict.fromkeys(self.members, value) if self.step else {}

    @property
    def _is_all_reduce(self) -> bool:
        return self.first.is_waiting or self.first.session.options.is_exact_stage

    def contributions(self) -> dict[int, float]:
        if self._is_all_reduce:
            return self._for_all(1 / len(self.members))
        processes = len(self.first.session.mesh.worker_ranks)
        shares = self._by_rank(super().contributions())
        return {rank: share / processes for rank, share in shares.items()}

    def _norms(self) -> dict[int, float]:
        if self._is_all_reduce:
            return self._for_all(float(self._stages.finite_check.norm))
        return self._by_rank(super()._norms())

    def _rejections(self) -> dict[int, float]:
        if self._is_all_reduce:
            dropped = self._stages.finite_check.dropped
            return self._for_all(dropped) if dropped else {}
        return self._by_rank(super()._rejections())

    def metrics(self) -> dict[str, float]:
        return super().metrics() | {"members": len(self.members)}


class StagedOptimizerTrainings(_StagedTrainings):
    """That of starling.Optimizer. `planned` has checked the recipe, and is never started."""

    def __init__(self, planned: Session, base_state: StateDictMethods) -> None:
        model = planned.model
        optimizer = planned.optimizer
        assert optimizer is not None

        def parameters() -> list[torch.Tensor]:
            trained = {id(one) for group in optimizer.param_groups for one in group["params"]}
            return [parameter for parameter in model.parameters() if id(parameter) in trained]

        stages = AutoStages(planned, parameters, lambda: training.mode.may_sync())
        self.staged = StagedModel(stages)
        options = dataclasses.replace(planned.options, is_exact_stage=True)
        device = planned.parameters.device
        session = Session(options, device, lambda: (model, optimizer), planned.groups)
        training = StagedTraining(session, planned.options, self.staged)
        training.on_close(lambda: stages.close(training.waits_at_close))
        training.sync_initial_model()
        training.run(base_state)
        super().__init__(training, model)
        for module in _hooks.roots_of(model):
            hook = _hooks.BeforeForward(_hooks.weakly(self._before_forward), optional=True)
            training.on_close(_torch_internals.before_forward(module, hook).remove)

    def _before_forward(self) -> None:
        self._before_any_forward()
        if any(training.has_deferred_load for training in self.staged.trainings):
            self.staged.follow_loads()
            self.base.mode.on_forward_of_wrapper(self.base.mode.syncs, is_training=True)


class StagedModuleTrainings(_StagedTrainings, PerOptimizerTrainings):
    """That of starling.DataParallel."""

    def __init__(
        self, base: Training, module: torch.nn.Module, options: Options, init_sync: bool
    ) -> None:
        model = base.session.model
        self._syncs = _SyncFlag()
        self.staged = StagedModel(
            AutoStages(base.session, lambda: list(model.parameters()), self._syncs.is_set)
        )
        super().__init__(base, module, options, init_sync)
        base.on_close(self._leave_stages)

    def _leave_stages(self) -> None:
        replicas = self._stages.replicas
        others = [member for member in replicas.members if member.model is not self.model]
        if others:
            replicas.set_members(others)
        else:
            self._stages.close(self.base.waits_at_close)

    @property
    def _lets_workers_differ(self) -> bool:
        return self.has_local_steps

    def before_forward(self, syncs: bool) -> None:
        if not self.base.session.has_ended:
            self._before_any_forward()
            self._syncs.set(syncs)
            self.staged.follow_loads()
        super().before_forward(syncs)

    def _start_all(self) -> None:
        self.running()
        for pending in self._pending():
            pending.start()

    def new_training(
        self, owners: list[PerOptimizerTrainings], make_session: Callable[[Options], Session]
    ) -> Training:
        if not all(isinstance(owner, StagedModuleTrainings) for owner in owners):
            raise ConfigError("an optimizer trains modules that have different methods")
        self._stages.await_backward_passes()
        for owner in cast(list[StagedModuleTrainings], owners):
            owner.share_stages_of(self)
        session = make_session(dataclasses.replace(self.options, is_exact_stage=True))
        return StagedTraining(session, self.options, self.staged)

    def share_stages_of(self, leader: "StagedModuleTrainings") -> None:
        """One optimizer trains both models, so they must change their method together."""
        own = self.staged
        if own is leader.staged:
            return
        own.stages.await_backward_passes()
        members = own.stages.replicas.members
        own.stages.close(wait=True)
        for training in list(own.trainings):
            training.move_to(leader.staged)
        replicas = leader.staged.stages.replicas
        replicas.set_members([*replicas.members, *members])
        self.staged = leader.staged
        self._syncs = leader._syncs


class _SyncFlag:
    """Whether the last forward pass of a wrapper was outside no_sync()."""

    def __init__(self) -> None:
        self._is_set = True

    def set(self, is_set: bool) -> None:
        self._is_set = is_set

    def is_set(self) -> bool:
        return self._is_set
