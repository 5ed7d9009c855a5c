"""The lifecycle of one training method on one optimizer's parameters.

Both starling.Optimizer and starling.DataParallel delegate to it.
"""

import contextlib
import itertools
import os
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, TypeVar, cast

import torch

from starling import _engine
from starling._auto._tuner import AutoTuner
from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._base.gpu import _capture
from starling._checkpoints import _load_planner, _resume, _saved_state
from starling._checkpoints._saved_state import StepSource
from starling._comm._communicator import Call
from starling._comm._script_collectives import ScriptCollectiveCheck
from starling._loop import _initial_model
from starling._loop._regimes import Regimes
from starling._method import _checks
from starling._method.engine._averaging import Averager, AverageRequest
from starling._method.engine._final_average import record_of_average
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import Phase, Stepper
from starling._model import _cuda_graphs, _optimizer_patch, _optimizer_state
from starling._model._optimizer_patch import OptimizerPatch, StateDictMethods
from starling._model._parameters import local
from starling._model._script_time import script_clock
from starling._stepping import _overlap, _steps
from starling._stepping._guards import StepGuards
from starling._stepping._replica_drift import EndReport, ReplicaDriftCheck

_Loss = TypeVar("_Loss")


_turns = itertools.count(1)
# The open trainings, oldest first. Their wrappers and optimizers keep them alive.
_open: "weakref.WeakKeyDictionary[Training, None]" = weakref.WeakKeyDictionary()


def synchronized() -> set[int]:
    """Returns the ids of the parameters that Starling trains now."""
    running = [training.session for training in _open if training.is_running]
    return {id(parameter) for session in running for parameter in session.parameters.params}


def _check_site_is_free(site: str | os.PathLike[str]) -> None:
    """Refuses a second training of one site, which would find its ports or its place taken."""
    for training in list(_open):
        session = training.session
        if not training.is_running or session.has_ended or session.options.site is None:
            continue
        is_same_site = os.path.realpath(session.options.site) == os.path.realpath(site)
        if not is_same_site or session.membership.has_freed_site:
            continue
        # Behind a relay a site listens at no port, so only its loop is in the way.
        if session.membership.is_in_loop or not _engine.site_has_relay(os.fsencode(site)):
            raise ConfigError(
                "another starling.DataParallel or starling.Optimizer of this process trains as "
                f"the site {os.fspath(site)}, and a site has one model. Put the modules into one "
                "nn.ModuleDict, and wrap that in one starling.DataParallel, which may have several "
                "optimizers. If the other wrapper has finished training, close() it first"
            )


def make_way_for(session: Session) -> None:
    """Closes the trainings whose hooks would keep exchanging the parameters of `session`."""
    trained_ids = {id(parameter) for parameter in session.parameters.params}
    for earlier in list(_open):
        if any(id(parameter) in trained_ids for parameter in earlier.session.parameters.params):
            earlier.close()


class Training:
    """Runs one method, such as DiLoCo, on one optimizer's parameters, from its start to its close.

    All processes construct it together, with a connected `session`. `run` then starts the engine.
    Under method="auto", its checkpoints also hold the `regimes` that have led to it.
    """

    def __init__(self, session: Session, regimes: Regimes | None = None) -> None:
        self.session = session
        self.is_running = False
        self.step_source = StepSource.UNKNOWN
        self.last_turn = 0  # orders the latest steps of all trainings
        self._regimes = regimes
        self._is_in_last_iteration = False  # of steps()
        self._last_record_id = 0
        _saved_state.prepare_distributed_saves()
        self.stepper = Stepper(session)
        if timetable := self.stepper.timetable:
            timetable.set_tuner(AutoTuner(session, timetable))
        self._reconciler = StateReconciler(self.stepper)
        mode_class = _overlap.mode_of(session)
        self.mode = mode_class(self.stepper, self._reconciler, StepGuards(session))
        self.averager = Averager(self.stepper, self._reconciler, synchronized)
        self._drift_check: ReplicaDriftCheck | None = None
        self._collective_check: ScriptCollectiveCheck | None = None
        self._on_close: list[Callable[[], None]] = []
        self._before_step: list[Callable[[], None]] = []
        self._before_average: list[Callable[[], None]] = []
        self._unsynced_check = _checks.UnsyncedParameterCheck(session.model, synchronized)
        self.is_open = True
        _open[self] = None

    @property
    def steps_made(self) -> int:
        return self.stepper.steps

    @property
    def updates(self) -> int:
        """The steps of this process, which no checkpoint changes."""
        return self.session.comm.progress.engine_steps

    @property
    def may_change_start(self) -> bool:
        has_trained = self.stepper.steps != self.stepper.resumed_at
        return not (has_trained or self.session.membership.has_joined)

    def on_close(self, callback: Callable[[], None]) -> None:
        self._on_close.append(callback)

    def watch(self, before_step: Callable[[], None], before_average: Callable[[], None]) -> None:
        self._before_step.append(before_step)
        self._before_average.append(before_average)

    def _prepare_average(self) -> None:
        self._complete_step()
        for callback in self._before_average:
            callback()

    def start_from_mean(self) -> None:
        """Averages the optimizer's parameters, which the script may have changed since wrapping."""
        session = self.session
        sync = session.model_sync(divides=True)
        with session.abort_on_error():
            session.comm.checked_barrier(Call.START)
            with self._reconciler.syncing():
                sync.mean([*map(local, session.parameters.params)])

    def run(
        self, base_state: StateDictMethods | None = None, loaded: Mapping[str, Any] | None = None
    ) -> None:
        """Starts the engine, and resumes from the record in `loaded` or else in the optimizer.

        Without a torch optimizer, `base_state` saves and loads for it.
        """
        session = self.session
        optimizer = session.optimizer
        if session.options.site is not None:
            _check_site_is_free(session.options.site)
        self.mode.start()
        if session.facts.workers > 1 and not session.facts.workers_are_equal:
            self._drift_check = ReplicaDriftCheck(self.stepper, self.averager, synchronized)
            self._collective_check = ScriptCollectiveCheck(session.mesh, session.facts.every_steps)
        self.is_running = True
        self._torch_state = cast(StateDictMethods, optimizer or base_state)
        if optimizer is None:
            return
        self._patch_optimizer(optimizer)
        if loaded is not None or _saved_state.KEY in optimizer.param_groups[0]:
            self._resume_beside(optimizer, loaded)
        elif _optimizer_state.has_loaded_state(optimizer):
            self._warn_of_missing_record()

    def _stop_checks(self) -> None:
        if self._drift_check is not None:
            self._drift_check.close()
        if self._collective_check is not None:
            self._collective_check.close()

    def _resume_beside(
        self, optimizer: torch.optim.Optimizer, loaded: Mapping[str, Any] | None
    ) -> None:
        """The script has loaded a checkpoint into the torch optimizer already."""
        state = self._torch_state.state_dict()
        if loaded is not None:
            state = _saved_state.with_record_of(loaded, state, at_top=True)
        torch_state, record = _saved_state.split_state(state, self.session)
        optimizer.param_groups[0].pop(_saved_state.KEY, None)
        if record is not None:
            self._resume(torch_state, record, None)

    def _resume(
        self,
        torch_state: dict[str, Any],
        record: _saved_state.Record,
        load_torch_state: Callable[[Any], object] | None,
    ) -> None:
        self.averager.forget_final()
        _resume.load(self.stepper, self._reconciler, torch_state, record, load_torch_state)
        self.step_source = record.get(_saved_state.STEP_SOURCE, StepSource.RECORD)
        if self._regimes is not None:
            self._regimes.note_local_steps(self.stepper.steps)

    def _state_for_joiners(self) -> StateDictMethods:
        return self._torch_state

    def _patch_optimizer(self, optimizer: torch.optim.Optimizer) -> None:
        patch = OptimizerPatch(optimizer, self)
        self._torch_state = patch.unpatched
        self._on_close.insert(0, patch.release)

    def _warn_of_missing_record(self) -> None:
        if self.session.mesh.is_first and not self.session.facts.replicated:
            _warnings.warn(
                "the torch optimizer has a state that holds nothing of Starling's, so the method's "
                "own state, such as an outer momentum, is not restored"
            )

    def step(
        self,
        closure: Callable[[], _Loss] | None,
        scale: torch.Tensor | None,
        found_inf: torch.Tensor | None,
    ) -> _Loss | None:
        session = self.session
        loss = None
        has_no_rate = not session.groups()[0].get("lr", 1)
        follows_forward = self.mode.follows_forward or closure is not None
        if has_no_rate and _optimizer_state.only_allocates(session.optimizer, follows_forward):
            if session.optimizer is not None:
                _optimizer_patch.update(session.optimizer)
            return None
        if _capture.is_capturing(session.parameters.device):
            self._check_captured_step()
        session.comm.progress.record_thread()
        if closure is not None:
            with torch.enable_grad():
                loss = closure()
        with script_clock.stopped():
            self._make_step(scale, found_inf)
        return loss

    def _check_captured_step(self) -> None:
        """Replays are right only where the host does the same in each step, and counts nothing."""
        facts = self.session.facts
        has_peers = facts.workers > 1 or facts.is_elastic
        is_as_ddp = facts.replicated and self.session.optimizer is not None
        steps_differ = facts.is_elastic or self.stepper.timetable or facts.every_steps > 1
        if not is_as_ddp or (has_peers and steps_differ):
            _cuda_graphs.refuse_captured_step()

    def _make_step(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        self.last_turn = next(_turns)
        for callback in self._before_step:
            callback()
        _load_planner.forget_filled()
        self.averager.forget_kept()
        self.averager.keep_final()
        with torch.no_grad():
            self.mode.step(scale, found_inf)
        self._check_unsynced_parameters()
        if self._drift_check and self._collective_check:
            self._drift_check.after_step()
            self._collective_check.after_step(self.stepper.steps)
        if self._is_in_last_iteration:
            self.end_with_average()

    def skip_step(self) -> None:
        self.averager.keep_final()
        self.mode.skip()
        if self._is_in_last_iteration:
            self.end_with_average()

    def set_last_iteration(self, is_last: bool) -> None:
        self._is_in_last_iteration = is_last

    def end_with_average(self) -> None:
        for callback in self._before_average:
            callback()
        with torch.no_grad():
            self.averager.end_with_average()
        if self._drift_check and self.averager.has_ended_with_average:
            self._drift_check.after_average()

    def _complete_step(self) -> None:
        """Ends a step in which the script has left out some of several optimizers."""

    def _check_unsynced_parameters(self) -> None:
        # DataParallel checks in its forward pass.
        if not self.session.options.is_module and self.session.facts.workers > 1:
            self._unsynced_check.tick()

    def steps(self, total: int, share: Iterable[object], idling: _steps.Idling) -> Iterator[int]:
        state = self._state_for_joiners()
        steps = _steps.steps(self.stepper, self._reconciler, self.mode, state, total, share, idling)
        return self._with_finite_end(steps) if self.session.plan.asked.is_auto else steps

    def _with_finite_end(self, steps: Iterator[int]) -> Iterator[int]:
        yield from steps
        self.stepper.rejections.at_end()
        if self.stepper.phase is Phase.IDLE and not self.stepper.is_average:
            self.stepper.rejections.before_result()
            self.averager.screen.repair_own_model()

    def add_tokens(self, tokens: float) -> None:
        # A framework's callbacks also run in idle steps, which train on nothing.
        self.stepper.tokens.add(
            0 if self.stepper.is_idle else tokens, self._reconciler.is_first_step
        )

    def take_own_weights(self) -> None:
        """Restores this worker's saved weights. The model must be from the same checkpoint."""
        self._reconciler.restore_own_weights(is_certain=True)

    def after_stop(self) -> None:
        if self._drift_check:
            self._drift_check.after_stop()

    def average(self, exact: bool = False) -> None:
        self._prepare_average()
        self.averager.average(accepts_few_bits=not exact)
        if not self._is_in_mid_loop():
            self.stepper.rejections.at_end()
        if self._drift_check:
            self._drift_check.after_average()

    def _is_in_mid_loop(self) -> bool:
        iteration = self.stepper.current_iteration
        return iteration is not None and not iteration.is_last

    def averaged(self, exact: bool | None) -> contextlib.AbstractContextManager[None]:
        self._prepare_average()
        asked = self.session.plan.asked
        request = AverageRequest(accepts_outer_model=not exact)
        if exact is None:
            request = AverageRequest(
                accepts_outer_model=asked.is_auto and self._is_in_mid_loop(),
                accepts_few_bits=True,
                evaluates=True,
                keeps=asked.compresses_average,
            )
        return self._noting_average(self.averager.averaged(request))

    def average_of_step(
        self, evaluates: bool, is_final: bool | None, asks_once: bool
    ) -> contextlib.AbstractContextManager[None]:
        """As that of TrainingHandle."""
        self._prepare_average()
        is_in_mid_run = self._is_in_mid_loop() if is_final is None else not is_final
        request = AverageRequest(
            accepts_outer_model=self.session.plan.asked.is_auto and is_in_mid_run,
            accepts_few_bits=True,
            evaluates=evaluates,
            keeps=True,
        )
        averaged = self.averager.averaged_once if asks_once else self.averager.averaged
        return self._noting_average(averaged(request))

    @contextlib.contextmanager
    def _noting_average(self, averaged: contextlib.AbstractContextManager[None]) -> Iterator[None]:
        with averaged:
            if self._drift_check:
                self._drift_check.after_average()
            yield

    def note_new_run(self) -> None:
        """Settles that it begins at step 0, although its optimizer has counted updates."""
        self.step_source = StepSource.NEW_RUN

    def start_at(self, steps: int) -> None:
        """Continues from the model's weights, after `steps` that were made without the method."""
        cause = "the checkpoint has no state of the method, which starts from its model"
        self._resume({}, _saved_state.bare_record(self.session, steps, cause), None)

    def state_dict(self, at_top: bool = False) -> dict[str, Any]:
        self._complete_step()
        self.stepper.check_common_step()
        self.stepper.rejections.before_save(self.stepper.steps)
        if self.stepper.timetable:
            self.stepper.timetable.note_checkpoint()
        torch_state = dict(self._torch_state.state_dict())
        if self._drift_check:
            self._drift_check.after_save()
        final = self.averager.final
        further = self._regimes.record_at(self.stepper.steps) if self._regimes else {}
        own_model = final.own_model if final else self.averager.backup
        if own_model is not None and not self.session.facts.workers_are_equal:
            further |= record_of_average(self.session.parameters)
        state = _saved_state.state_dict(
            self.stepper,
            self._reconciler,
            torch_state,
            own_model,
            at_top,
            further,
        )
        self._last_record_id = id(_saved_state.in_first_group(state))
        return state

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        torch_state, record = _saved_state.split_state(
            state_dict, self.session, self._last_record_id
        )
        load_torch_state = self._torch_state.load_state_dict
        if record is not None:
            self._resume(torch_state, record, load_torch_state)
            return
        load_torch_state(torch_state)
        self._warn_of_missing_record()

    def _remember_trained_parameters(self) -> None:
        """Lets a later training of these parameters start from the workers' mean."""
        if not (self.is_running and self.stepper.steps) or self.session.facts.workers_are_equal:
            return
        _initial_model.remember(self.session.parameters.params, self._reconciler.changed())

    def close(self, wait: bool = True, at_exit: bool = False, is_end: bool = False) -> None:
        """Ends the training. Without `is_end`, another takes over or the script has crashed."""
        is_between_steps = self.stepper.phase in (Phase.IDLE, Phase.REDUCED)
        if not at_exit:
            self._remember_trained_parameters()
        report = self._close(wait, is_between_steps, at_exit, is_end)
        if report is not None:
            report.warn_of_own_model()
        if is_end:
            self.stepper.rejections.at_end()

    def close_alone(self) -> EndReport | None:
        """Ends a training that the script has dropped, without completing any exchange."""
        self._remember_trained_parameters()
        self.session.comm.abandon()
        return self._close(wait=True, quiesces=False, at_exit=True, is_end=True)

    def _close(self, wait: bool, quiesces: bool, at_exit: bool, is_end: bool) -> EndReport | None:
        if not self.is_open:
            return None
        self.is_open = False
        _open.pop(self, None)
        self.averager.forget_kept()
        session = self.session
        drift_check = self._drift_check if is_end else None
        self._stop_checks()
        for callback in self._on_close:
            callback()
        self.is_running = False
        with contextlib.ExitStack() as stack:
            stack.callback(
                self.mode.cancel_profile, "training ended before all steps were recorded"
            )
            stack.callback(session.close, wait, quiesces)
            return drift_check.before_end(at_exit) if drift_check else None
