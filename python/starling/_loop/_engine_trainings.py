"""Runs a method on the engine, with a Training for each of a model's optimizers."""

import contextlib
import functools
import weakref
from collections.abc import Callable, Generator, Iterator, Mapping
from typing import TYPE_CHECKING, Any, NoReturn, cast

import torch
import torch.distributed as dist

from starling._base._errors import ConfigError
from starling._checkpoints._saved_state import KEY
from starling._ddp._replicas import Replicas
from starling._loop import _discovery, _named_optimizer, _training
from starling._loop._by_worker import ByWorker
from starling._loop._ddp_arguments import process_group_of
from starling._loop._discovery import PendingTraining
from starling._loop._joint_training import JointTraining
from starling._loop._kind import Block, LoopRequest, Owner
from starling._loop._training import Training
from starling._method import _checks
from starling._method.engine._session import Session
from starling._method.engine._stepper import Phase
from starling._model import _wrapper_optimizers
from starling._model._optimizer_patch import OptimizerPatch
from starling._model._optimizer_set import OptimizerSet
from starling._model._parameters import checksum
from starling._model._wrapper_optimizers import parameters_of
from starling._profiling import _profile
from starling._stepping._join import Join
from starling._stepping._schedulers import with_schedulers

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup

_ONE_OPTIMIZER = "with train.sync_seconds, one optimizer must train the whole model"
_TOO_LATE = "with site= or a history, make all of the model's optimizers before any of them is used"


class EngineTrainings:
    """The TrainingKind of local steps, gossip, sites and most compressors.

    An optimizer's Training starts in its first step, or when a loop or a checkpoint needs it. That
    of starling.Optimizer runs `base` from the start.
    """

    def __init__(
        self,
        base: Session,
        optimizers: "weakref.WeakSet[torch.optim.Optimizer]",
        replicas: Replicas | None,
    ) -> None:
        self.started: list[Training] = []  # and not closed
        self.first: Training | None = None  # the oldest one that runs, or else the last that did
        self._earlier_updates = 0
        self._earlier_bytes = 0
        self._base = base
        self._optimizers = optimizers
        self._replicas = replicas
        self._join: Join | None = None
        self._waiting_profiler: _profile.Profiler | None = None
        self._unsynced_check = _checks.UnsyncedParameterCheck(base.model, _training.synchronized)
        self._wrapper_patches: list[OptimizerPatch] = []
        self._checkpoint_checksums: list[float] | None = None

    @property
    def step(self) -> int:
        if self.first is not None:
            return self.first.steps_made
        optimizers = _discovery.current(self._optimizers)
        groups = [group for one in optimizers for group in vars(one).get("param_groups", ())]
        records = [group[KEY] for group in groups if KEY in group]
        return int(records[0].get("steps", 0)) if records else 0

    @property
    def updates(self) -> int:
        return self._earlier_updates + sum(training.updates for training in self.started)

    @property
    def counters(self) -> list[Training]:
        return self.started

    @property
    def bytes_sent(self) -> int:
        return self._earlier_bytes + sum(one.session.bytes_sent for one in self.started)

    @property
    def is_in_iteration(self) -> bool:
        return self.first is not None and self.first.stepper.current_iteration is not None

    @property
    def is_inside_averaged(self) -> bool:
        return self.first is not None and self.first.stepper.phase is Phase.AVERAGED

    # Optimizers.

    def take(
        self, owner: Owner, optimizer: torch.optim.Optimizer, was_displaced: bool = False
    ) -> None:
        is_patched = OptimizerPatch.of(optimizer) is not None
        if inner_optimizers := _wrapper_optimizers.inner_optimizers(optimizer):
            for inner in inner_optimizers:
                if owner in _discovery.owners_of(inner):
                    self.take(owner, inner)
            if not is_patched:
                patch = _wrapper_optimizers.WrapperOptimizerPatch(optimizer, KEY)
                self._wrapper_patches.append(patch)
            return
        self._optimizers.add(optimizer)
        if not is_patched:
            start = functools.partial(start_training, optimizer, was_displaced)
            PendingTraining(optimizer, start, can_wait=owner.options.site is not None)

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        """The patch that `take` has made receives this step."""

    def pending(self) -> list[PendingTraining]:
        """Returns the trainings that have not started, in an order that all workers share."""
        found = [*filter(None, map(PendingTraining.of, _discovery.current(self._optimizers)))]
        if len(found) > 1:
            order = {id(p): k for k, p in enumerate(self._base.model.parameters())}
            found.sort(key=lambda one: [order.get(id(p), -1) for p in parameters_of(one.optimizer)])
        return found

    def needs_settling(self, is_training: bool) -> bool:
        return len(self._optimizers) > len(self.started)

    def settle(self, may_communicate: bool) -> None:
        if len(self._optimizers) > len(self.started):
            for pending in self.pending():
                if KEY in pending.optimizer.param_groups[0]:
                    pending.start()

    def add(self, training: Training) -> None:
        replicas = self._replicas
        if replicas is not None and replicas.hook is not None:
            training.watch(replicas.check_before_step, replicas.share_buffers)
        checksums = self._checkpoint_checksums
        self._checkpoint_checksums = None
        if checksums and checksums == [*map(checksum, self._base.model.parameters())]:
            training.take_own_weights()
        if self.started:
            self.started[0].mode.cancel_profile(_profile.ONE_OPTIMIZER)
        elif self._waiting_profiler is not None:
            training.mode.set_profiler(self._waiting_profiler)
            self._waiting_profiler = None
        self.started.append(training)
        self.first = self.started[0]
        if self._join is not None:
            self._join.include(training.mode)

    def discard(self, training: Training) -> None:
        """Forgets a training that has closed."""
        self.started.remove(training)
        self._earlier_bytes += training.session.bytes_sent
        self.count_earlier(training.updates)

    def count_earlier(self, updates: int) -> None:
        self._earlier_updates += updates

    def after_checkpoint(self) -> None:
        """Gives a worker its own weights, once a framework has loaded a whole checkpoint."""
        if self._base.options.gradients_only:
            # A site lacks the other workers' checksums, by which a resume knows their average.
            self._checkpoint_checksums = [*map(checksum, self._base.model.parameters())]
            for training in self.started:
                training.take_own_weights()

    def step_optimizer(
        self,
        inner: torch.optim.Optimizer | None,
        closure: Callable[[], Any] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> Any:
        return cast(Training, self.first).step(closure, scale, found_inf)

    def state_dict(self, inner: torch.optim.Optimizer | None) -> dict[str, Any]:
        return cast(Training, self.first).state_dict(at_top=True)

    def load_state_dict(self, inner: torch.optim.Optimizer | None, state: dict[str, Any]) -> None:
        cast(Training, self.first).load_state_dict(state)

    # Steps.

    def before_forward(self, syncs: bool) -> None:
        base = self._base
        facts = base.facts
        is_training = base.model.training
        base.comm.progress.record_thread()
        if facts.defers_update and is_training and not facts.is_elastic:
            for pending in self.pending():  # The first backward pass must leave the mean too.
                pending.start()
        for training in self.started:
            training.mode.on_forward_of_wrapper(syncs, is_training)
        if base.options.is_module and facts.workers > 1:
            self._unsynced_check.tick(self._optimizers)

    def start_counting(self) -> None:
        if not (self._optimizers or self.started):
            raise ConfigError(_discovery.NO_OPTIMIZER)
        pending = self.pending()
        facts = self._base.facts
        if facts.needs_steps and not facts.is_elastic and len(pending) + len(self.started) > 1:
            raise ConfigError(_ONE_OPTIMIZER)
        for training in pending:
            training.start()

    def begin_loop(self, owner: Owner, total: int) -> None:
        had_started = bool(self.started)
        self.start_counting()
        if not had_started:
            owner.stop.hand_to(self.started[0].session)

    def steps(self, owner: Owner, request: LoopRequest) -> Iterator[int]:
        total, share, find_schedulers, idling = request
        assert self.first is not None
        if find_schedulers:
            share = with_schedulers(self.first.session, share)
        numbers = self.first.steps(total, share, idling)
        return numbers if idling.is_yielded else self._ending_with_average(owner, numbers, total)

    def _ending_with_average(
        self, owner: Owner, numbers: Iterator[int], total: int
    ) -> Iterator[int]:
        """Makes each optimizer's last update end with the average, which is the run's result.

        Inside join() no worker knows which update is the last of all.
        """

        def set_last_iteration(is_last: bool) -> None:
            for training in self.started:
                training.set_last_iteration(is_last)

        if self.step < total:
            for training in self.started:
                training.averager.undo_final()
        with contextlib.closing(cast(Generator[int, None, None], numbers)):
            try:
                for step in numbers:
                    set_last_iteration(step + 1 >= total and self._join is None)
                    yield step
            finally:
                set_last_iteration(False)
        # An optimizer may have rested in the last iteration, or the checkpoint was of the end.
        if 0 < self.step == total and self._join is None and not owner.base.facts.is_elastic:
            self.end_with_average()

    def skip_step(self) -> None:
        if self._replicas is not None:
            self._replicas.check_all_skip()
        if not self.started:
            for pending in self.pending():
                pending.start()
        # The others mix in the script's order, which a resume does not keep in `started`.
        for training in sorted(self.started, key=lambda one: one.last_turn):
            training.skip_step()

    def join(self, owner: Owner, throws: bool, of_active: bool) -> Block:
        return self._joining(
            Join(self._base, lambda: [one.mode for one in self.started], throws, of_active)
        )

    @contextlib.contextmanager
    def _joining(self, join: Join) -> Iterator[None]:
        if self._base.facts.defers_update:  # A process may have no forward pass that does it.
            for pending in self.pending():
                pending.start()
        self._join = join
        try:
            with join.entered():
                yield
        finally:
            self._join = None

    def join_hook(self, owner: Owner, of_active: bool) -> NoReturn:
        raise ConfigError("this method does not take torch's Join; use `with model.join():`")

    def stay_synchronous(self, obstacle: str) -> bool:
        return False

    def gradient_group(self) -> "ProcessGroup | None":
        if self._base.facts.workers_are_equal:
            return dist.group.WORLD
        group = (self.first.session if self.first else self._base).options.group
        return None if group is None else process_group_of(group)

    # Averages.

    def average(self, exact: bool) -> None:
        for training in self.started:
            training.average(exact)

    @contextlib.contextmanager
    def averaged(self, of_training: Callable[[Training], Block]) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for training in self.started:
                stack.enter_context(of_training(training))
            yield

    def end_with_average(self) -> None:
        for training in self.started:
            training.end_with_average()

    def forget_average(self) -> None:
        for training in self.started:
            training.stepper.set_average(False)

    # Measurements.

    @property
    def profiler(self) -> object:
        return self.started[0].mode.profiler if self.started else self._waiting_profiler

    def set_profiler(self, profiler: _profile.Profiler) -> None:
        if self.started:
            self.started[0].mode.set_profiler(profiler)
        else:
            self._waiting_profiler = profiler

    def distance_to_average(self) -> float | None:
        if self.first is None or self.first.session.facts.workers_are_equal:
            return 0
        return self.first.averager.distance_to_average()

    def by_worker(self) -> ByWorker:
        if self.first is None or not self.first.is_running:
            return ByWorker({}, {}, {})
        return ByWorker.of_engine(self.first.session)

    def remove(self, owner: Owner) -> None:
        for wrapper_patch in self._wrapper_patches:
            wrapper_patch.release()
        for pending in filter(None, map(PendingTraining.of, self._optimizers)):
            patch = OptimizerPatch.of(pending.optimizer)
            if patch is not None and not _discovery.owners_of(pending.optimizer):
                patch.release()
        if self._waiting_profiler is not None:
            self._waiting_profiler.cancel("training ended before all steps were recorded")


def start_training(
    optimizer: torch.optim.Optimizer,
    was_displaced: bool = False,
    loaded: Mapping[str, Any] | None = None,
) -> None:
    """Starts the method for an optimizer, in all wrappers whose models it trains."""
    owners = _discovery.owners_of(optimizer)
    base = owners[0].base
    _discovery.set_retired(optimizer, False)
    if base.facts.is_elastic:
        owners[0].search_thoroughly()
        if len(pending := owners[0].engine.pending()) > 1:
            optimizer = OptimizerSet([one.optimizer for one in pending])

    def prepare() -> tuple[torch.nn.Module, torch.optim.Optimizer]:
        kinds = {(type(one.current), one.facts.method) for one in owners}
        if len(kinds) > 1:
            raise ConfigError(_discovery.DIFFERENT_METHODS)
        if len({tuple(owner.base.mesh.peer_groups) for owner in owners}) > 1:
            raise ConfigError(
                "an optimizer trains modules that mix among different processes; give each "
                "process_group= or group= an optimizer of its own"
            )
        if base.facts.needs_steps and any(owner.engine.started for owner in owners):
            raise ConfigError(_TOO_LATE if base.facts.is_elastic else _ONE_OPTIMIZER)
        if was_displaced:
            raise ConfigError(
                "several optimizers take turns on the same parameters, which needs the DDP of "
                "plain allreduce; give each parameter to one optimizer"
            )
        models = [owner.model for owner in owners]
        return models[0] if len(models) == 1 else torch.nn.ModuleList(models), optimizer

    # The largest mesh is used, so that an error in `prepare` reaches all processes.
    first = max(owners, key=lambda owner: len(owner.base.mesh.ranks))
    session = Session(
        first.options, base.parameters.device, prepare, lambda: optimizer.param_groups
    )
    _training.make_way_for(session)
    _named_optimizer.check(session, first.all_optimizers())
    session.connect()
    training_class = JointTraining if isinstance(optimizer, OptimizerSet) else Training
    training = training_class(session, first.regimes)
    if first.starts_from_mean and loaded is None:
        training.start_from_mean()
    training.run(loaded=loaded)
    for owner in owners:
        owner.add(training)
