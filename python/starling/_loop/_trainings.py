"""Holds what trains one model now, and changes that between steps."""

import atexit
import contextlib
import dataclasses
import functools
import gc
import os
import sys
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import torch
import torch.distributed as dist

from starling._base import _loader_workers, _timeline, _torch_internals, _warnings
from starling._base._errors import ConfigError, Error
from starling._checkpoints._saved_state import KEY
from starling._comm._terms import FrameworkReport, Term
from starling._ddp._replicas import Replicas
from starling._loop import _abandoned, _discovery, _initial_model, _named_optimizer, _training
from starling._loop._closing_report import RunMetrics, print_report
from starling._loop._ddp_arguments import process_group_of
from starling._loop._discovery import PendingTraining
from starling._loop._joint_training import JointTraining
from starling._loop._plain_all_reduce import PlainAllReduce, warn_of_unwrapped_parameters
from starling._loop._stages import Stages, Wrapper
from starling._loop._stop import Stop
from starling._loop._synchronous import SynchronousTraining
from starling._loop._training import Training
from starling._method import _checks
from starling._method._step_clock import StepClock
from starling._method.engine._schedule import read_choices
from starling._method.engine._session import Session
from starling._method.engine._tokens import checked_count
from starling._method.plan._auto_request import begins_as_ddp
from starling._method.plan._facts import Facts
from starling._method.plan._options import Options
from starling._model import _hooks, _optimizer_patch, _wrapper_optimizers
from starling._model._optimizer_patch import OptimizerPatch, StateDictMethods
from starling._model._optimizer_set import OptimizerSet, optimizers_in
from starling._model._optimizer_state import has_trained
from starling._model._parameters import checksum
from starling._model._wrapper_optimizers import parameters_of
from starling._profiling import _profile
from starling._stepping import _overlap
from starling._stepping._join import Join
from starling._stepping._replica_drift import EndReport

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.utils.hooks import RemovableHandle

_ONE_OPTIMIZER = "with train.sync_seconds, one optimizer must train the whole model"
_TOO_LATE = "with site= or a history, make all of the model's optimizers before any of them is used"

_open: "weakref.WeakKeyDictionary[Trainings, None]" = weakref.WeakKeyDictionary()  # oldest first


@atexit.register
def close_all() -> None:
    crashed = hasattr(sys, "last_value")
    for trainings in reversed([*_open]):
        if trainings.pid == os.getpid():
            with contextlib.suppress(Error):
                trainings.close(wait=not crashed, at_exit=True, is_end=not crashed)
    _abandoned.close_at_exit(crashed)


def _make_way_for(base: Session) -> None:
    """Closes what the script has dropped, and what else trains the parameters of `base`."""
    if any(earlier.updates for earlier in _open):
        gc.collect()  # The script may have dropped one, whose memory this one needs.
    _abandoned.close_waiting(base.mesh)
    trained_ids = {*map(id, base.parameters.params)}
    for earlier in list(_open):
        if not trained_ids.isdisjoint(map(id, earlier.base.parameters.params)):
            earlier.close(is_end=False)
    _training.make_way_for(base)


def _show_notes(base: Session) -> None:
    notes = list(base.facts.notes)
    is_alone = base.facts.workers == 1 and len(base.mesh.peer_groups) > 1
    is_alone &= not base.options.keeps_mesh
    if is_alone and (base.options.method == "auto" or not base.facts.replicated):
        notes.append("starling: group= holds all processes, so no method has anybody to mix with")
    if base.mesh.is_first:
        for note in notes:
            _warnings.show(note)  # Scripts filter the engine's notes by their first words.


class RankInWorker(NamedTuple):
    """This process's place among those of its worker, as the script sees that."""

    rank: int
    processes: int


class Trainings:
    """Finds a model's optimizers, and dispatches the public methods to what trains them.

    That is a SynchronousTraining while method="auto" is all-reduce, and otherwise a Training for
    each optimizer, which starts in its first step. One Training serves starling.Optimizer and plain
    all-reduce from the start. Under "auto" the script sees a worker for each process in any stage,
    because it may choose its data by that.
    """

    is_open = False

    def __init__(
        self,
        base: Session,
        options: Options,
        replicas: Replicas | None = None,
        optimizer: torch.optim.Optimizer | None = None,
    ) -> None:
        """Connects the workers. All processes call it, and then `start`.

        Args:
            base: The method as it is planned for the whole model.
            options: Those of the trainings that start for an optimizer.
            replicas: The DDP inside the worker, or that of method="auto".
            optimizer: The only one to take, in place of all that train the model.
        """
        self.pid = os.getpid()
        self.base = base
        self.model = base.model
        self.options = options
        self.replicas = replicas
        self.synchronous: SynchronousTraining | None = None
        self.first: Training | None = None  # the oldest one that runs, or else the last that did
        self.may_idle = True
        self.framework_report = FrameworkReport()
        self.only_optimizer = optimizer
        self._optimizers: weakref.WeakSet[torch.optim.Optimizer] = weakref.WeakSet()
        self.started: list[Training] = []  # and not closed
        self.stages: Stages | None = None
        self.plain_all_reduce: PlainAllReduce | None = None
        self._join: Join | None = None
        self.stop = Stop(base)
        self.clock = StepClock(base.parameters.device)
        self._waiting_profiler: _profile.Profiler | None = None
        self._unsynced_check = _checks.UnsyncedParameterCheck(self.model, _training.synchronized)
        self._hooks: list[RemovableHandle] = []
        self._until_forward: list[RemovableHandle] = []
        self._wrapper_patches: list[OptimizerPatch] = []
        self._has_run_forward = False
        self._starts_from_mean = True
        self._group_count = 0
        self._earlier_bytes = 0
        self._earlier_updates = 0
        # The tokens of the latest step, which an optimizer that starts in it gets too.
        self._tokens: list[float] = []
        self._updates_at_tokens: dict[Training | SynchronousTraining, int] = {}
        self._checkpoint_checksums: list[float] | None = None
        if (choices := base.plan.asked.recorded_choices) is not None:
            read_choices(choices)  # It refuses a damaged history long before a training would.
        _loader_workers.protect()
        _show_notes(base)
        _make_way_for(base)
        base.connect()
        self.is_open = True
        _open[self] = None

    def start(
        self,
        init_sync: bool = True,
        syncs_buffers: bool = True,
        base_state: StateDictMethods | None = None,
    ) -> None:
        """Without a torch optimizer, `base_state` saves and loads for starling.Optimizer."""
        base = self.base
        self._starts_from_mean = init_sync
        if init_sync:
            _initial_model.synchronize(base, _training.synchronized(), syncs_buffers)
        if not base.options.gradients_only:
            self._run_base().run(base_state)
            return
        _discovery.set_listed(self, True)
        # A script may drop a wrapper that it never calls, and train the module itself.
        self._until_forward.append(_hooks.keep_alive(self.model, self))
        if begins_as_ddp(self.options):
            self._begin_all_reduce()
        elif _overlap.mode_of(base) is _overlap.GradientsOnlyMode:
            training = self._run_base()
            self.plain_all_reduce = PlainAllReduce(training, self.all_optimizers)
            training.run()
        else:
            self._flatten()
            self._search()

    def _flatten(self) -> None:
        """Moves the weights to where a method needs them, before the script takes any view."""
        parameters = self.base.parameters
        if not parameters.is_copy:
            parameters.flatten(self.facts.offsets, self.facts.bucket_ends[-1])
            parameters.release_views()

    def _run_base(self) -> Training:
        of_model = [other.base.optimizer for other in _open if other.model is self.model]
        _named_optimizer.check(self.base, filter(None, of_model))
        training = Training(self.base)
        training.stepper.clocks.append(self.clock)
        training.on_close(self._release)  # Whatever keeps a training thus keeps this set.
        self.started.append(training)
        self.first = training
        return training

    def _begin_all_reduce(self) -> None:
        assert self.replicas is not None
        self.stages = Stages(Wrapper(self.replicas, self.base))
        self.synchronous = SynchronousTraining(self.stages, self.options, self, self.clock)
        self.base.parameters.lay_out(self.facts.offsets)
        for root in _hooks.roots_of(self.model):
            self._hooks.append(_torch_internals.before_save(root, _hooks.weakly(self._before_save)))
        if self.only_optimizer is not None:
            self._hooks += self.replicas.attach(_hooks.weakly(self.before_forward))
            self._take(self.only_optimizer)

    def remove_at_close(self, hook: "RemovableHandle") -> None:
        self._hooks.append(hook)

    def _before_save(self, *_: object) -> None:
        if self.synchronous is not None and not self._has_run_forward:
            self._search()  # torch.distributed.checkpoint asks the optimizers next.
        self.base.before_save()
        if self.replicas is not None and self.replicas.comm is not None:
            with self.base.abort_on_error():
                self.replicas.comm.synchronize()

    # The optimizers.

    def takes(self, optimizer: torch.optim.Optimizer, parameter_ids: set[int]) -> bool:
        if self.only_optimizer is not None:
            return optimizer is self.only_optimizer
        return not parameter_ids.isdisjoint(map(id, self.model.parameters()))

    def all_optimizers(self) -> list[torch.optim.Optimizer]:
        if not self.base.options.gradients_only:
            return [] if self.base.optimizer is None else [self.base.optimizer]
        return _discovery.current(self._optimizers or _discovery.find_optimizers(self))

    def _search(self) -> None:
        """Takes optimizers before their first step, which GradScaler might skip."""
        if self.only_optimizer is None:
            for optimizer in _discovery.find_optimizers(self):
                self._take(optimizer)

    def _search_thoroughly(self) -> None:
        self._search()
        known = {id(p) for optimizer in self._optimizers for p in parameters_of(optimizer)}
        if not known.issuperset(map(id, self.base.parameters.params)):
            for optimizer in _discovery.find_frozen_optimizers(self):
                self._take(optimizer)

    def _take(self, optimizer: torch.optim.Optimizer, was_displaced: bool = False) -> None:
        if self.synchronous is not None:
            if optimizer not in self._optimizers:
                self._watch(optimizer, self.synchronous)
        elif inner_optimizers := _wrapper_optimizers.inner_optimizers(optimizer):
            for inner in inner_optimizers:
                if self in _discovery.owners_of(inner):
                    self._take(inner)
            if OptimizerPatch.of(optimizer) is None:
                patch = _wrapper_optimizers.WrapperOptimizerPatch(optimizer, KEY)
                self._wrapper_patches.append(patch)
        else:
            self._optimizers.add(optimizer)
            if OptimizerPatch.of(optimizer) is None:
                start = functools.partial(_start_training, optimizer, was_displaced)
                PendingTraining(optimizer, start, can_wait=self.options.site is not None)

    def _watch(self, optimizer: torch.optim.Optimizer, own: SynchronousTraining) -> None:
        owners: list[Trainings] = _discovery.owners_of(optimizer)
        if any(owner.synchronous is None for owner in owners):
            raise ConfigError("an optimizer trains modules that have different methods")
        common = owners[0].synchronous or own
        for owner in owners:
            owner._optimizers.add(optimizer)
            if owner.synchronous is not None and owner.synchronous is not common:
                common.share(owner.synchronous)
        for owner in cast(list[Trainings], common.owners):
            owner.synchronous = common
            owner.stages = common.stages
        common.watch(optimizer)
        for watched in common.optimizers:
            _optimizer_patch.set_step_listener(watched, self._before_synchronous_step)
        warn_of_unwrapped_parameters(optimizer)

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        """Runs before the step() of an optimizer that Starling has not patched."""
        if self.plain_all_reduce is not None:
            if self.plain_all_reduce.before_step(optimizer):
                self._optimizers.add(optimizer)
            return
        self._take(optimizer)
        self._before_synchronous_step(optimizer)

    def _before_synchronous_step(self, optimizer: torch.optim.Optimizer) -> None:
        synchronous = self.synchronous
        if synchronous is not None and synchronous.before_step(optimizer):
            self._leave_all_reduce(synchronous)

    def _pending(self) -> list[PendingTraining]:
        """Returns the trainings that have not started, in an order that all workers share."""
        found = [*filter(None, map(PendingTraining.of, _discovery.current(self._optimizers)))]
        if len(found) > 1:
            order = {id(p): k for k, p in enumerate(self.model.parameters())}
            found.sort(key=lambda one: [order.get(id(p), -1) for p in parameters_of(one.optimizer)])
        return found

    @property
    def _waits_for_optimizers(self) -> bool:
        return self.base.options.gradients_only and self.plain_all_reduce is None

    def running(self) -> list[Training]:
        """Returns the running trainings. It is collective, as it may resume from a checkpoint."""
        if not self._waits_for_optimizers:
            return self.started
        if not self._has_run_forward:
            self._search_thoroughly()
        self.follow_stage(may_communicate=False)
        for pending in self._pending():
            if KEY in pending.optimizer.param_groups[0]:
                pending.start()
        return self.started

    def _add(self, training: Training) -> None:
        training.on_close(functools.partial(self._remove, training))
        training.stepper.clocks.append(self.clock)
        if self._has_run_forward:
            training.mode.note_forward()
        if self.replicas is not None and self.replicas.hook is not None:
            training.watch(self.replicas.check_before_step, self.replicas.share_buffers)
        checksums = self._checkpoint_checksums
        self._checkpoint_checksums = None
        if checksums and checksums == [*map(checksum, self.model.parameters())]:
            training.take_own_weights()
        if self.started:
            self.started[0].mode.cancel_profile(_profile.ONE_OPTIMIZER)
        else:
            training.mode.set_profiler(self._waiting_profiler)
            self._waiting_profiler = None
        self.started.append(training)
        self.first = self.started[0]
        for tokens in self._tokens:
            training.add_tokens(tokens)
        if self._join is not None:
            self._join.include(training.mode)

    def _remove(self, training: Training) -> None:
        session = training.session
        self.started.remove(training)
        self._earlier_bytes += session.bytes_sent
        self._earlier_updates += training.updates
        self._drop_spent_tokens([training])
        if self.is_open:
            # An optimizer that is displaced after a single step shares its parameters.
            for optimizer in optimizers_in(session.optimizer):
                self._take(optimizer, was_displaced=training.updates == 1)
        else:
            for optimizer in optimizers_in(session.optimizer):
                _discovery.set_retired(optimizer, True)

    # The change from all-reduce to local steps.

    def follow_stage(self, may_communicate: bool) -> None:
        """Makes a change that is due. With `may_communicate`, all processes are sure to call it."""
        synchronous = self.synchronous
        if synchronous is not None and self.is_open and synchronous.is_change_due(may_communicate):
            self._leave_all_reduce(synchronous)

    def _leave_all_reduce(self, synchronous: SynchronousTraining) -> None:
        """Each optimizer resumes the recipe from its record, as from a checkpoint of this step."""
        own_weights = None
        if synchronous.has_other_weights_than_loaded():
            state = self.model.state_dict().items()
            own_weights = {name: value.to("cpu", copy=True) for name, value in state}
        optimizers = synchronous.optimizers
        records = synchronous.hand_over()
        stages = synchronous.stages
        stages.connect_workers()
        for owner in cast(list[Trainings], synchronous.owners):
            owner.synchronous = None
            owner.options = stages.options_of_recipe(owner.options)
            owner._earlier_updates += synchronous.updates
            owner._drop_spent_tokens([synchronous])
            owner._optimizers.clear()
        for optimizer in optimizers:
            for owner in _discovery.owners_of(optimizer):
                owner._take(optimizer)
        for optimizer, record in records.items():
            _start_training(optimizer, loaded=record)
        if own_weights is not None:
            self.model.load_state_dict(own_weights)

    # Steps.

    def before_forward(self, syncs: bool | None = None) -> None:
        """Runs before each forward pass that records gradients. `syncs` is False in no_sync()."""
        base = self.base
        if base.has_ended:  # A new wrapper may have closed it.
            if self.model.training and self.options.is_module:  # Nothing would synchronize.
                base.check_usable()
            return
        replicas = self.replicas
        synchronous = self.synchronous
        if not self._has_run_forward:
            self._before_first_forward()
        elif synchronous is None:
            if len(self._optimizers) > len(self.started):
                self.running()
        elif not synchronous.is_steady and (self.model.training or synchronous.has_load):
            self.follow_stage(may_communicate=False)
        if replicas is not None:
            self._follow_parameters(replicas)
            syncs = replicas.syncs if syncs is None else syncs
        if self.synchronous is not None:
            if self.synchronous.profiler is not None:
                self.synchronous.profiler.add(_timeline.FORWARD)
            return
        base.comm.progress.record_thread()
        for training in self.started:
            training.mode.on_forward_of_wrapper(bool(syncs), self.model.training)
        # Under all-reduce every gradient is the mean, so a script may update weights by hand.
        if self.options.is_module and self.facts.workers > 1 and not self.facts.replicated:
            self._unsynced_check.tick(self._optimizers)

    def _before_first_forward(self) -> None:
        while self._until_forward:
            self._until_forward.pop().remove()
        self.running()
        self._has_run_forward = True
        if self.replicas is not None and self.replicas.broadcasts_buffers:
            self.follow_stage(may_communicate=True)  # DDP is about to, so all make this pass.

    def _follow_parameters(self, replicas: Replicas) -> None:
        group_count = sum(len(optimizer.param_groups) for optimizer in self._optimizers)
        if group_count != self._group_count:
            self._group_count = group_count
            replicas.follow_new_parameters()
        replicas.follow_freezing()
        replicas.follow_tuning()

    @property
    def step(self) -> int:
        """The script's step, which Stepper.steps defines. It asks no other process."""
        if self.plain_all_reduce is not None:
            return self.plain_all_reduce.step
        if self.first is not None:
            return self.first.steps_made
        if self.synchronous is not None:
            if not self._has_run_forward:
                self._search_thoroughly()
            return self.synchronous.steps_made
        optimizers = self.all_optimizers() or _discovery.find_frozen_optimizers(self)
        groups = [group for one in optimizers for group in vars(one).get("param_groups", ())]
        records = [group[KEY] for group in groups if KEY in group]
        return int(records[0].get("steps", 0)) if records else 0

    @property
    def updates(self) -> int:
        """Counts steps so that, unlike with `step`, processes agree whatever their optimizers."""
        if self.synchronous is not None:
            return self.synchronous.updates
        return self._earlier_updates + sum(training.updates for training in self.started)

    def has_lost_step(self) -> bool:
        """Whether the script seems to resume from a checkpoint that holds no step."""
        if self.plain_all_reduce is not None and self.plain_all_reduce.has_only_loaded_weights():
            return True
        return self.step == 0 and any(map(has_trained, self.all_optimizers()))

    def start_for_steps(self) -> Training | SynchronousTraining:
        """Returns the training whose steps count. It is a collective call."""
        self.base.check_usable()
        if self._waits_for_optimizers:
            self._search_thoroughly()
            if not self._optimizers:
                raise ConfigError("make the model's optimizer before calling steps()")
            self.follow_stage(may_communicate=True)
            pending = self._pending()
            facts = self.facts
            if facts.needs_steps and not facts.is_elastic and len(pending) + len(self.started) > 1:
                raise ConfigError(_ONE_OPTIMIZER)
            for training in pending:
                training.start()
        counting = self.synchronous or self.first
        assert counting is not None
        return counting

    def skip_step(self) -> None:
        if self.synchronous is not None:
            self.running()
            self.follow_stage(may_communicate=True)
        if self.synchronous is not None:
            self.synchronous.skip_step()
            return
        if self.replicas is not None:
            self.replicas.check_all_skip()
        if not self.started:
            for pending in self._pending():
                pending.start()
        # The others mix in the script's order, which a resume does not keep in `started`.
        for training in sorted(self.started, key=lambda one: one.last_turn):
            training.skip_step()

    def add_tokens(self, tokens: float) -> None:
        checked_count(tokens)
        for training in self.started:
            training.add_tokens(tokens)
        running = [self.synchronous] if self.synchronous else self.started
        self._drop_spent_tokens(running)
        self._tokens.append(tokens)
        self._updates_at_tokens = {training: training.updates for training in running}

    def _drop_spent_tokens(self, trainings: Sequence[Training | SynchronousTraining]) -> None:
        if any(one.updates > self._updates_at_tokens.get(one, 0) for one in trainings):
            self._tokens = []

    def should_stop(self, requested: bool | Callable[[], object], all_sites: bool) -> bool:
        self.base.check_usable()
        request = self.stop.request(requested, all_sites, self.updates)

        def stops_job(is_requested: bool) -> bool:
            return self.stop.stops_job(is_requested, self.step, self.updates)

        is_due = self.session.membership.should_stop(request, stops_job)
        if is_due:
            for training in self.started:
                training.after_stop()
        return is_due

    def join(self, throws: bool, of_active: bool) -> contextlib.AbstractContextManager[None]:
        join = Join(self.base, lambda: [one.mode for one in self.started], throws, of_active)
        return self._joining(join, throws, of_active)

    @contextlib.contextmanager
    def _joining(self, join: Join, throws: bool, of_active: bool) -> Iterator[None]:
        if self.synchronous is not None:
            self._search_thoroughly()
            self.follow_stage(may_communicate=True)
        if self.synchronous is not None and self.replicas is not None:
            with self.replicas.join(throws, of_active, self.synchronous.after_join):
                yield
        else:
            self._join = join
            try:
                with join.entered():
                    yield
            finally:
                self._join = None
        self.stop.after_join(self.updates)

    # Averages.

    def average(self, exact: bool) -> None:
        for training in self.running():
            training.average(exact)
        if self.synchronous is not None:
            self.synchronous.average()

    @contextlib.contextmanager
    def averaged(
        self, of: Callable[[Training], contextlib.AbstractContextManager[None]]
    ) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for training in self.running():
                stack.enter_context(of(training))
            if self.synchronous is not None:
                stack.enter_context(self.synchronous.averaged())
            yield

    # What frameworks set.

    def require_equal(self, term: Term, value: object) -> None:
        terms = {**self.options.terms, term: value}
        self.options = dataclasses.replace(self.options, terms=terms)

    def set_framework_report(self, report: FrameworkReport) -> None:
        self.options = dataclasses.replace(self.options, framework_report=report)
        self.framework_report = report
        for training in self.started:
            training.session.site_properties.set_framework_report(report)

    def allow_local_steps(self) -> None:
        """Says that the loop saves and evaluates the workers' average."""
        if self.stages is not None:
            self.stages.allow_local_steps()

    def forbid_idle_steps(self) -> None:
        self.may_idle = False
        for training in self.started:  # Their loop may have begun.
            if training.stepper.timetable is not None:
                training.stepper.timetable.set_allows_idling(False)

    def after_checkpoint(self) -> None:
        """Reports that a framework at a site loaded model and optimizer from one checkpoint."""
        if self._waits_for_optimizers:
            # A site lacks the other workers' checksums, by which a resume knows their average.
            self._checkpoint_checksums = [*map(checksum, self.model.parameters())]
            for training in self.started:
                training.take_own_weights()

    def profile(
        self, folder: str | os.PathLike[str], steps: int, methods: _profile.Methods | None
    ) -> None:
        if self.stages is not None:
            self.running()
        if len(self.started) + len(self._pending()) > 1:
            raise ConfigError(_profile.ONE_OPTIMIZER)
        if self.synchronous is None and self.stages and self.options.group is not None:
            if self.base.mesh.is_first:
                _warnings.warn(
                    f'no profile is written to {folder}, because method="auto" has made a worker '
                    "of each node by now. Call profile() before the first step, or pass "
                    'group="process"'
                )
            return
        holder = self.started[0].mode if self.started else self.synchronous
        is_busy = (holder.profiler if holder else self._waiting_profiler) is not None
        session = self.started[0].session if self.started else self.base
        profiler = _profile.Profiler(session, self.step, is_busy, folder, steps, methods)
        if holder is None:
            self._waiting_profiler = profiler
        else:
            holder.set_profiler(profiler)

    # What the script can read.

    @property
    def session(self) -> Session:
        return self.base if self.first is None else self.first.session

    @property
    def facts(self) -> Facts:
        return self.base.facts

    @property
    def is_in_join(self) -> bool:
        return self._join is not None

    @property
    def in_worker(self) -> RankInWorker:
        return RankInWorker(self.base.mesh.rank_in_worker, len(self.base.mesh.worker_ranks))

    @property
    def bytes_sent(self) -> int:
        if self.synchronous is not None:
            return self.synchronous.bytes_sent
        return self._earlier_bytes + sum(one.session.bytes_sent for one in self.started)

    def measured(self) -> RunMetrics | None:
        is_equal = self.synchronous is not None or self.session.facts.workers_are_equal
        averager = None if is_equal or self.first is None else self.first.averager
        distance = averager.distance_to_average() if averager else 0
        sees_exchanges = self.synchronous is None or self.synchronous.stages.runs_hooks
        sees_exchanges &= not self.options.keeps_mesh  # HSDP sends over the script's own groups.
        return RunMetrics.of(self.clock, self.session, distance, sees_exchanges)

    @property
    def has_local_steps(self) -> bool:
        if self.stages is not None:
            return not self.stages.current.method.is_all_reduce
        return self.facts.every_steps > 1

    def gradient_group(self) -> "ProcessGroup | None":
        """Returns the processes that average their gradients in the next step, if any do."""
        if self.stages is not None:
            self.running()
        if self.synchronous is not None or self.facts.workers_are_equal:
            return dist.group.WORLD
        return None if self.options.group is None else process_group_of(self.options.group)

    # The end.

    def _report(self) -> None:
        """Of several wrappers, which share the process's waits and bytes, the last one reports."""
        if not (self.is_open and self.options.closing_report and self.base.mesh.is_first):
            return
        is_last = not any(one.is_open and one.clock.steps for one in _open if one is not self)
        if is_last and not self.session.has_ended and (measured := self.measured()):
            print_report(measured, self.stages.compression if self.stages else None, self.session)

    def __del__(self) -> None:
        if self.is_open and not sys.is_finalizing():
            _abandoned.add(self)

    @property
    def has_pending(self) -> bool:
        sessions = [self.base, *(training.session for training in self.started)]
        return any(session.comm.has_pending for session in sessions)

    @property
    def _owns_base(self) -> bool:
        """Whether no Training runs `base`, and closes it."""
        return self.first is None or self.first.session is not self.base

    def close(self, wait: bool = True, at_exit: bool = False, is_end: bool = True) -> None:
        """Without `is_end`, another wrapper takes over or the script has crashed."""
        if is_end:
            self._report()
        with contextlib.ExitStack() as stack:
            if self.is_open and self._owns_base:
                stack.callback(self.base.close, wait, is_between_steps=True)
                stack.callback(self._release)
            self.is_open = False
            for training in self.started:
                stack.callback(training.close, wait, at_exit, is_end)

    def close_alone(self) -> list[EndReport]:
        """Ends what the script has dropped, without completing any exchange."""
        self._report()
        self.is_open = False
        reports = []
        for training in reversed([*self.started]):
            with contextlib.suppress(Error):
                reports.append(training.close_alone())
        if self._owns_base:
            self._release()
            self.base.comm.abandon()
            with contextlib.suppress(Error):
                self.base.close(wait=True, is_between_steps=False)
        return [*filter(None, reports)]

    def _release(self) -> None:
        """Gives the model and its optimizers back to the script."""
        self.is_open = False
        _open.pop(self, None)
        _discovery.set_listed(self, False)
        self.stop.close()
        for hook in *self._hooks, *self._until_forward:
            hook.remove()
        for wrapper_patch in self._wrapper_patches:
            wrapper_patch.release()
        for pending in filter(None, map(PendingTraining.of, self._optimizers)):
            patch = OptimizerPatch.of(pending.optimizer)
            if patch is not None and not _discovery.owners_of(pending.optimizer):
                patch.release()
        if self._waiting_profiler is not None:
            self._waiting_profiler.cancel("training ended before all steps were recorded")
        if self.replicas is not None:
            if self.synchronous is not None:
                self.synchronous.remove(self, self.replicas)
            self.replicas.close(keeps=self.base.comm)


def _start_training(
    optimizer: torch.optim.Optimizer,
    was_displaced: bool = False,
    loaded: Mapping[str, Any] | None = None,
) -> None:
    """Starts the method for an optimizer, in all wrappers whose models it trains."""
    owners: list[Trainings] = _discovery.owners_of(optimizer)
    base = owners[0].base
    _discovery.set_retired(optimizer, False)
    if base.facts.is_elastic:
        owners[0]._search_thoroughly()
        if len(pending := owners[0]._pending()) > 1:
            optimizer = OptimizerSet([one.optimizer for one in pending])

    def prepare() -> tuple[torch.nn.Module, torch.optim.Optimizer]:
        kinds = {(one.plain_all_reduce, one.synchronous, one.facts.method) for one in owners}
        if len(kinds) > 1:
            raise ConfigError("an optimizer trains modules that have different methods")
        if len({tuple(owner.base.mesh.peer_groups) for owner in owners}) > 1:
            raise ConfigError(
                "an optimizer trains modules that mix among different processes; give each "
                "process_group= or group= an optimizer of its own"
            )
        if base.facts.needs_steps and any(owner.started for owner in owners):
            raise ConfigError(_TOO_LATE if base.facts.is_elastic else _ONE_OPTIMIZER)
        if was_displaced:
            raise ConfigError(
                "several optimizers take turns on the same parameters, which fits only plain "
                "allreduce; give each parameter to one optimizer"
            )
        models = [owner.model for owner in owners]
        return models[0] if len(models) == 1 else torch.nn.ModuleList(models), optimizer

    # The largest mesh is used, so that an error in `prepare` reaches all processes.
    first = max(owners, key=lambda owner: len(owner.base.mesh.ranks))
    session = Session(
        first.options, base.parameters.device, prepare, lambda: optimizer.param_groups
    )
    _training.make_way_for(session)
    session.connect()
    _named_optimizer.check(session, first.all_optimizers())
    training_class = JointTraining if isinstance(optimizer, OptimizerSet) else Training
    training = training_class(session, first.stages)
    if first._starts_from_mean and loaded is None:
        training.start_from_mean()
    training.run(loaded=loaded)
    for owner in owners:
        owner._add(training)
