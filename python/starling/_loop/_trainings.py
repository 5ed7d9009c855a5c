"""Holds what trains one model now, and changes that between steps."""

import atexit
import contextlib
import dataclasses
import functools
import gc
import os
import sys
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, NamedTuple

import torch

from starling._base import _loader_workers, _torch_internals, _warnings
from starling._base._errors import ConfigError, Error
from starling._comm._accounting import StepClock
from starling._comm._terms import FrameworkReport, Term
from starling._ddp._replicas import Replicas
from starling._loop import (
    _abandoned,
    _discovery,
    _first_step,
    _initial_model,
    _named_optimizer,
    _training,
)
from starling._loop._closing_report import RunMetrics, print_report
from starling._loop._engine_trainings import EngineTrainings
from starling._loop._kind import Block, LoopRequest, TrainingKind
from starling._loop._regimes import Regimes, Wrapper
from starling._loop._step_tokens import StepTokens
from starling._loop._stop import Stop
from starling._loop._synchronous import SynchronousTraining
from starling._loop._training import Training
from starling._method.engine._schedule import read_choices
from starling._method.engine._session import Session
from starling._method.engine._tokens import checked_count
from starling._method.plan._facts import Facts
from starling._method.plan._options import Options
from starling._method.plan._run_length import check_total
from starling._model import _hooks
from starling._model._optimizer_patch import StateDictMethods
from starling._model._optimizer_set import optimizers_in
from starling._model._wrapper_optimizers import parameters_of
from starling._profiling import _profile
from starling._stepping._replica_drift import EndReport

if TYPE_CHECKING:
    from torch.utils.hooks import RemovableHandle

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
    if any(earlier.current.updates for earlier in _open):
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
    """Finds a model's optimizers, and holds the TrainingKind that trains with them, as `current`.

    method="auto" may change that from a SynchronousTraining to `engine`. The script's workers stay
    the same then, because it may choose its data by them.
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
            replicas: The DDP or the shards, inside the worker or under the hook.
            optimizer: The only one to take, in place of all that train the model.
        """
        self.pid = os.getpid()
        self.base = base
        self.model = base.model
        self.options = options
        self.replicas = replicas
        self.optimizers: weakref.WeakSet[torch.optim.Optimizer] = weakref.WeakSet()
        self.engine = EngineTrainings(base, self.optimizers, replicas)
        self.current: TrainingKind = self.engine
        self.regimes: Regimes | None = None  # if it has begun with the hook
        self.may_idle = True
        self.starts_from_mean = True
        self.framework_report = FrameworkReport()
        self.only_optimizer = optimizer
        self.stop = Stop(base)
        self.clock = StepClock(base.parameters.device)
        self._tokens = StepTokens()
        self._hooks: list[RemovableHandle] = []
        self._until_forward: list[RemovableHandle] = []
        self._has_run_forward = False
        self._group_count = 0
        if (choices := base.plan.asked.recorded_choices) is not None:
            read_choices(choices)  # It refuses a damaged history long before a training would.
        _loader_workers.protect()
        _show_notes(base)
        _make_way_for(base)
        if not base.options.gradients_only:
            of_model = [other.base.optimizer for other in _open if other.model is self.model]
            _named_optimizer.check(base, filter(None, of_model))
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
        self.starts_from_mean = init_sync
        if init_sync:
            _initial_model.synchronize(base, _training.synchronized(), syncs_buffers)
        if not base.options.gradients_only:
            self._run_base().run(base_state)
            return
        _discovery.set_listed(self, True)
        # A script may drop a wrapper that it never calls, and train the module itself.
        self._until_forward.append(_hooks.keep_alive(self.model, self))
        if base.plan.uses_hook:
            self._begin_all_reduce()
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
        training = Training(self.base)
        training.stepper.clocks.append(self.clock)
        training.on_close(self._release)  # Whatever keeps a training thus keeps this set.
        self.engine.add(training)
        return training

    def _begin_all_reduce(self) -> None:
        assert self.replicas is not None
        self.regimes = Regimes(Wrapper(self.replicas, self.base))
        self.current = SynchronousTraining(self.regimes, self)
        self.base.parameters.lay_out(self.facts.offsets)
        for root in _hooks.roots_of(self.model):
            self._hooks.append(_torch_internals.before_save(root, _hooks.weakly(self._before_save)))
        if self.only_optimizer is not None:
            self._hooks += self.replicas.attach(_hooks.weakly(self.before_forward))
            self.current.take(self, self.only_optimizer)

    def remove_at_close(self, hook: "RemovableHandle") -> None:
        self._hooks.append(hook)

    def _before_save(self, *_: object) -> None:
        if not self._has_run_forward:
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
        return _discovery.current(self.optimizers or _discovery.find_optimizers(self))

    def _search(self) -> None:
        """Takes optimizers before their first step, which GradScaler might skip."""
        if self.base.options.gradients_only and self.only_optimizer is None:
            for optimizer in _discovery.find_optimizers(self):
                self.current.take(self, optimizer)

    def search_thoroughly(self) -> None:
        self._search()
        known = {id(p) for optimizer in self.optimizers for p in parameters_of(optimizer)}
        is_missing = not known.issuperset(map(id, self.base.parameters.params))
        if is_missing and self.base.options.gradients_only:
            for optimizer in _discovery.find_frozen_optimizers(self):
                self.current.take(self, optimizer)

    def before_unpatched_step(self, optimizer: torch.optim.Optimizer) -> None:
        """Runs before the step() of an optimizer that Starling has not patched."""
        self.current.take(self, optimizer)
        self.current.before_unpatched_step(optimizer)

    def settled(self, may_communicate: bool = False) -> TrainingKind:
        """Returns what makes the next step. It is collective as TrainingKind.settle is."""
        if not self._has_run_forward:
            self.search_thoroughly()
        if self.is_open:
            self.current.settle(may_communicate)
        return self.current

    def add(self, training: Training) -> None:
        """Takes a training that has started for one of the optimizers."""
        training.on_close(functools.partial(self._remove, training))
        training.stepper.clocks.append(self.clock)
        if self._has_run_forward:
            training.mode.note_forward()
        self.engine.add(training)
        for tokens in self._tokens.counts:
            training.add_tokens(tokens)

    def _remove(self, training: Training) -> None:
        self.engine.discard(training)
        self._tokens.drop_if_spent([training])
        for optimizer in optimizers_in(training.session.optimizer):
            if self.is_open:
                # An optimizer that is displaced after a single step shares its parameters.
                self.engine.take(self, optimizer, was_displaced=training.updates == 1)
            else:
                _discovery.set_retired(optimizer, True)

    def share(self, training: TrainingKind, regimes: Regimes) -> None:
        """Joins the all-reduce of another model, which one optimizer trains with this one."""
        self.current = training
        self.regimes = regimes

    def change_to_engine(self, options: Options) -> None:
        """Ends all-reduce for this model. The trainings that start next have `options`."""
        self.options = options
        self.engine.count_earlier(self.current.updates)
        self._tokens.drop_if_spent(self.current.counters)
        self.optimizers.clear()
        self.current = self.engine

    # Steps.

    def before_forward(self, syncs: bool | None = None) -> None:
        """Runs before each forward pass that records gradients. `syncs` is False in no_sync()."""
        base = self.base
        if base.has_ended:  # A new wrapper may have closed it.
            if self.model.training and self.options.is_module:  # Nothing would synchronize.
                base.check_usable()
            return
        if not self._has_run_forward:
            self._before_first_forward()
        elif self.current.needs_settling(self.model.training):
            self.settled()
        if (replicas := self.replicas) is not None:
            self._follow_parameters(replicas)
            syncs = replicas.syncs if syncs is None else syncs
        self.current.before_forward(bool(syncs))

    def _before_first_forward(self) -> None:
        while self._until_forward:
            self._until_forward.pop().remove()
        self.settled()
        self._has_run_forward = True
        if self.replicas is not None and self.replicas.broadcasts_buffers:
            self.settled(may_communicate=True)  # DDP is about to, so all make this pass.

    def _follow_parameters(self, replicas: Replicas) -> None:
        group_count = sum(len(optimizer.param_groups) for optimizer in self.optimizers)
        if group_count != self._group_count:
            self._group_count = group_count
            replicas.follow_new_parameters()
        replicas.follow_freezing()
        replicas.follow_tuning()

    def searched(self) -> TrainingKind:
        """Returns `current`, once it has the optimizers with their loaded states. It is local."""
        if self.first is None and not self._has_run_forward:
            self.search_thoroughly()
        return self.current

    @property
    def step(self) -> int:
        """The script's step, which Stepper.steps defines."""
        return self.searched().step

    def ready_to_count(self) -> TrainingKind:
        """Returns what trains with all optimizers that exist now. It is a collective call."""
        self.base.check_usable()
        self.search_thoroughly()
        return self.settled(may_communicate=True)

    def steps(self, request: LoopRequest, start: int | None) -> Iterator[int]:
        """Checks the arguments and settles the first step at once, in a collective call."""
        total = request.total
        check_total(total)
        self.allow_local_steps()
        current = self.ready_to_count()
        current.begin_loop(self, total)
        saves_step = not self.base.plan.is_plain_ddp
        warns = self.base.mesh.is_first
        _first_step.settle(current.counters, self.all_optimizers(), total, start, saves_step, warns)
        return current.steps(self, request)

    def add_tokens(self, tokens: float) -> None:
        checked_count(tokens)
        for training in self.engine.started:
            training.add_tokens(tokens)
        self._tokens.add(tokens, self.current.counters)

    def should_stop(self, requested: bool | Callable[[], object], all_sites: bool) -> bool:
        self.base.check_usable()
        request = self.stop.request(requested, all_sites, self.current.updates)

        def stops_job(is_requested: bool) -> bool:
            return self.stop.stops_job(is_requested, self.step, self.current.updates)

        is_due = self.session.membership.should_stop(request, stops_job)
        if is_due:
            for training in self.engine.started:
                training.after_stop()
        return is_due

    def join(self, throws: bool, of_active: bool) -> Block:
        self.search_thoroughly()
        return self._joining(self.settled(may_communicate=True).join(self, throws, of_active))

    @contextlib.contextmanager
    def _joining(self, block: Block) -> Iterator[None]:
        with block:
            yield
        self.stop.after_join(self.current.updates)

    # What frameworks set.

    def require_equal(self, term: Term, value: object) -> None:
        terms = {**self.options.terms, term: value}
        self.options = dataclasses.replace(self.options, terms=terms)

    def set_framework_report(self, report: FrameworkReport) -> None:
        self.options = dataclasses.replace(self.options, framework_report=report)
        self.framework_report = report
        for training in self.engine.started:
            training.session.site_properties.set_framework_report(report)

    def allow_local_steps(self) -> None:
        """Says that the loop saves and evaluates the workers' average."""
        if self.regimes is not None:
            self.regimes.allow_local_steps()

    def forbid_idle_steps(self) -> None:
        self.may_idle = False
        for training in self.engine.started:  # Their loop may have begun.
            if training.stepper.timetable is not None:
                training.stepper.timetable.set_allows_idling(False)

    def profile(
        self, folder: str | os.PathLike[str], steps: int, methods: _profile.Methods | None
    ) -> None:
        current = self.settled()
        if len(self.engine.started) + len(self.engine.pending()) > 1:
            raise ConfigError(_profile.ONE_OPTIMIZER)
        if self.options.takes_over and self.options.group is not None:
            if self.base.mesh.is_first:
                _warnings.warn(
                    f'no profile is written to {folder}, because method="auto" has made a worker '
                    "of each node by now. Call profile() before the first step, or pass "
                    'group="process"'
                )
            return
        session = self.engine.started[0].session if self.engine.started else self.base
        is_busy = current.profiler is not None
        current.set_profiler(_profile.Profiler(session, self.step, is_busy, folder, steps, methods))

    # What the script can read.

    @property
    def first(self) -> Training | None:
        """The engine's oldest training, if it has had any."""
        return self.engine.first

    @property
    def session(self) -> Session:
        return self.base if self.first is None else self.first.session

    @property
    def facts(self) -> Facts:
        return self.base.facts

    @property
    def in_worker(self) -> RankInWorker:
        return RankInWorker(self.base.mesh.rank_in_worker, len(self.base.mesh.worker_ranks))

    def measured(self) -> RunMetrics | None:
        sees_exchanges = self.regimes is None or self.regimes.sees_exchanges
        distance = self.current.distance_to_average()
        return RunMetrics.of(self.clock, self.session, distance, sees_exchanges)

    @property
    def has_local_steps(self) -> bool:
        if self.regimes is not None:
            return not self.regimes.current.method.is_all_reduce
        return self.facts.every_steps > 1

    # The end.

    def _report(self) -> None:
        """Of several wrappers, which share the process's waits and bytes, the last one reports."""
        if not (self.is_open and self.options.closing_report and self.base.mesh.is_first):
            return
        is_last = not any(one.is_open and one.clock.steps for one in _open if one is not self)
        if is_last and not self.session.has_ended and (measured := self.measured()):
            print_report(measured, self.regimes.compression if self.regimes else None, self.session)

    def __del__(self) -> None:
        if self.is_open and not sys.is_finalizing():
            _abandoned.add(self)

    @property
    def has_pending(self) -> bool:
        sessions = [self.base, *(training.session for training in self.engine.started)]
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
            for training in self.engine.started:
                stack.callback(training.close, wait, at_exit, is_end)

    def close_alone(self) -> list[EndReport]:
        """Ends what the script has dropped, without completing any exchange."""
        self._report()
        self.is_open = False
        reports = []
        for training in reversed([*self.engine.started]):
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
        self.current.remove(self)
        if self.replicas is not None:
            self.replicas.close(keeps=self.base.comm)
