"""The state machine of the engine's step, and the barriers between steps."""

import contextlib
import enum
import functools
import operator
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._base import _timeline, _warnings
from starling._base._errors import RunError
from starling._base.gpu._pieces import on_host
from starling._comm._accounting import StepClock, totals
from starling._comm._communicator import Call
from starling._method._checks import DivergenceCheck, SameDataCheck
from starling._method.engine._rejections import RejectionHandler
from starling._method.engine._session import Session
from starling._method.engine._timetable import Timetable
from starling._method.engine._tokens import TokenCounter
from starling._method.plan import _engine_state, _loop_plan
from starling._model._edit_watch import EditWatch
from starling._model._script_time import script_clock


class Phase(enum.Enum):
    """Where a process is within a training step."""

    IDLE = "between steps"
    BEGUN = "the engine's step has begun, and may have sent the weights"
    REDUCING = "a backward pass hands its buckets to the engine"
    REDUCED = "the engine has ended its step; the script's step() may still be to come"
    AVERAGED = "inside averaged(), which returns to the phase that it found"
    ENDED = "the session has failed or is closed"


# Replacing the engine, as a resume does, leads back to IDLE.
_NEXT_PHASES = {
    Phase.IDLE: {Phase.IDLE, Phase.BEGUN, Phase.AVERAGED},
    Phase.BEGUN: {Phase.IDLE, Phase.REDUCING, Phase.REDUCED, Phase.AVERAGED},
    Phase.REDUCING: {Phase.REDUCED},
    Phase.REDUCED: {Phase.IDLE, Phase.AVERAGED},
    Phase.AVERAGED: {Phase.IDLE, Phase.BEGUN, Phase.REDUCED},
}


class Iteration(NamedTuple):
    """What is known in advance about an iteration of steps()."""

    step: int
    is_common: bool  # False if train.sync_seconds may make other workers skip the step
    is_last: bool
    is_idle: bool  # This worker mixes, but does not train.
    may_have_absent_members: bool
    absent_members: list[int]  # whose scripts do not see this iteration, because they idle


class AverageFlag(enum.IntFlag):
    """What a worker says before an average."""

    WANTS_SCREENING = enum.auto()
    HAS_SEEN_OUTER_MODEL = enum.auto()
    HAS_KEPT_AVERAGE = enum.auto()


class AverageTerms(NamedTuple):
    """What all workers have reported before an average."""

    are_equal: bool = False  # All hold the outer model of the same step.
    may_compress: bool = False  # All accept _compressed_average.py, and have the same outer model.
    screens: bool = False
    is_outer_model_stale: bool = False
    have_kept_average: bool = False


class _BarrierReport(NamedTuple):
    """What a worker reports at the start of a collective call."""

    has_begun: bool  # whether it has begun its next step
    steps: int
    numbers: list[int]


class Stepper:
    """Moves the engine through the phases of a step, and counts the script's steps.

    A step calls `begin`, `mark_bucket_ready` for any buckets that are ready early, `end` inside
    `ending`, and then `after_script_step`.
    """

    def __init__(self, session: Session) -> None:
        self.session = session
        facts = session.facts
        always_weighs = facts.is_elastic or session.mixes_sgd_with_others
        self.tokens = TokenCounter(facts.takes_tokens, facts.takes_tokens and always_weighs)
        # The script's step: how many optimizer steps the run has made, those before a resume
        # included. Under plain all-reduce each backward pass is a step of the engine, and only the
        # first one of an optimizer step counts here.
        self.steps = 0
        self._is_counted = False
        self.clocks: list[StepClock] = []  # of the wrappers
        self._site_bytes = 0
        self.current_iteration: Iteration | None = None
        self.timetable = Timetable(session) if facts.tunes_interval else None
        self._weighted_steps = 1  # Without idle steps, all workers make equally many.
        self.resumed_at = 0
        self.mixed_at = 0  # the steps at the last outer step, if this process has made any
        self.rejections = RejectionHandler(session)
        self._divergence_check = DivergenceCheck()
        self._same_data_check = SameDataCheck()
        self.edit_watch = EditWatch()
        self.next_bucket = 0
        self.may_step = not facts.needs_steps
        self.is_average = False  # All workers hold their average, and have made no step since.
        self._phase = Phase.IDLE
        self._is_common = True  # With train.sync_seconds, other workers may skip this step.

    @property
    def phase(self) -> Phase:
        return Phase.ENDED if self.session.has_ended else self._phase

    @property
    def is_idle(self) -> bool:
        return self.current_iteration is not None and self.current_iteration.is_idle

    @property
    def interval(self) -> int:
        return (
            self.timetable.schedule.at(self.steps) if self.timetable else self.session.facts
        ).every_steps

    @property
    def screens(self) -> bool:
        """Whether the outer step rejects what is not finite."""
        return self.tokens.are_weights or self.session.facts.rejects_outliers

    @property
    def _watches_edits(self) -> bool:
        return self.session.facts.may_scale_progress or self.session.plan.asked.compresses_average

    def enter(self, phase: Phase) -> None:
        assert phase in _NEXT_PHASES[self._phase], (self._phase, phase)
        self._phase = phase

    @contextlib.contextmanager
    def iteration(self, iteration: Iteration) -> Iterator[None]:
        """Encloses an iteration of steps(), which allows one step."""
        self.may_step = True
        self._is_common = iteration.is_common
        self._is_counted = False
        self.current_iteration = iteration
        try:
            yield
        finally:
            self.may_step = not self.session.facts.needs_steps
            self._is_counted = False
            self.current_iteration = None

    def set_lrs(self) -> None:
        self.session.local_engine.set_lrs([*map(_loop_plan.learning_rate, self.session.groups())])

    def _set_tokens(self) -> None:
        if self.tokens.are_weights:
            self.session.engine.set_tokens(self.tokens.weight(self._weighted_steps))

    def begin(self) -> None:
        session = self.session
        self.set_lrs()
        if self.timetable is not None:
            self._weighted_steps = self.timetable.begin_step(self.steps, trains=not self.is_idle)
        self._set_tokens()
        if self._watches_edits:
            self.edit_watch.before_step(session.parameters)
        if session.facts.may_scale_progress and self.edit_watch.has_found:
            for control in session.stream_controls():
                control.set_weights_are_edited()
        session.comm.progress.set_in_step(True)
        with session.abort_on_error(), _timeline.span("begin step"):
            session.engine.begin_step()
        self.enter(Phase.BEGUN)
        self.next_bucket = 0

    def mark_bucket_ready(self) -> None:
        with _timeline.span(f"hand over bucket {self.next_bucket}"):
            self.session.engine.bucket_ready(self.next_bucket)
        self.next_bucket += 1

    @contextlib.contextmanager
    def ending(self) -> Iterator[None]:
        """Encloses `end`, and the collectives that belong to the step with it."""
        with self.session.comm.progress.ending_step():
            yield
        self.enter(Phase.REDUCED)
        self.session.parameters.mark_gradients()
        self.is_average = False

    def end(self) -> None:
        session = self.session
        self._set_tokens()
        session.place_state(has_trained=not self.is_idle)
        if self.timetable is None:
            self._end_in_engine()
        else:
            with self.timetable.tuner.end_of_step(self.steps, has_trained=not self.is_idle):
                self._end_in_engine()
            if session.engine.mixes():
                self.timetable.after_mixing(self.steps)
        if not self._is_counted:
            self.steps += 1
            self._is_counted = session.facts.defers_update
        if (session.facts.has_outer_step or self.tokens.are_taken) and session.engine.mixes():
            self._after_outer_step()
        self._note_end_of_step()

    def _note_end_of_step(self) -> None:
        if self.session.facts.is_elastic:  # A site's messages pass no communicator of torch's.
            sent = self.session.engine.bytes_sent()
            totals.add_bytes(max(0, sent - self._site_bytes))
            self._site_bytes = sent
        for clock in self.clocks:
            clock.end_step(self.steps)

    def _end_in_engine(self) -> None:
        with script_clock.running():  # The engine calls the optimizer.
            while self.next_bucket < len(self.session.facts.bucket_ends):
                self.mark_bucket_ready()
        timetable = self.timetable
        timing = timetable.tuner.mixing(not self.is_idle) if timetable else contextlib.nullcontext()
        with _timeline.span("end step"), timing:
            self.session.measure_rows()
            self.session.engine.end_step()

    def _after_outer_step(self) -> None:
        session = self.session
        engine = session.engine
        self.mixed_at = self.steps
        self.tokens.restart()
        if self.tokens.examples_per_step and not self.tokens.are_given:
            self.tokens.check_partners(
                engine.shares(), engine.norms(), engine.rejections_by_worker()
            )
        if session.options.site is not None and session.mesh.is_first:
            self._same_data_check.after_outer_step(session.plan.worker, engine.norms())
        was_rejected = session.was_rejected()
        if was_rejected or self.screens:
            self.rejections.after_outer_step(self.steps, was_rejected)
        else:
            self._divergence_check.after_outer_step(session.comm, session.parameters)
        for control in session.stream_controls():
            if warning := control.take_warning():
                _warnings.warn(warning)
        if engine.do_anchors_differ():
            _warnings.warn(
                "the sites' models differ after an outer step, which should give all the same "
                "bits. Check that they have the same build, and that no memory is faulty. A "
                "site that is started again takes over a peer's model"
            )

    def after_script_step(self) -> None:
        """Returns to IDLE at the end of the script's step()."""
        self.enter(Phase.IDLE)
        self.may_step = not self.session.facts.needs_steps
        self._is_counted = False
        self.session.parameters.end_step()
        if self._watches_edits:
            self.edit_watch.after_step(
                self.session.parameters,
                is_urgent=self.session.facts.may_scale_progress,
                is_last=self.current_iteration is not None and self.current_iteration.is_last,
            )

    def after_step_without_engine(self) -> None:
        """Ends a step of plain all-reduce whose update the script skipped or made by itself."""
        # An iteration is one step, also with several optimizers.
        if self.current_iteration is None:
            self._is_counted = False

    def skip_ahead(self, count: int) -> None:
        self.session.local_engine.skip_steps(count)
        self.steps += count

    def resume_at(self, steps: int, tokens: float) -> None:
        self.steps = steps
        self.resumed_at = steps
        self._is_counted = False
        self.is_average = False
        self.tokens.restart(tokens)
        self.edit_watch.excuse()

    def set_average(self, is_average: bool) -> None:
        self.is_average = is_average
        if is_average:
            self.edit_watch.excuse()

    def quiesce(self) -> None:
        """Waits for the exchanges in flight."""
        if self.phase is Phase.REDUCING:
            raise RunError("a backward pass has not ended")
        self.session.quiesce()
        self._divergence_check.check(self.session.parameters)

    def entries(self) -> _engine_state.Entries:
        self.quiesce()
        return _engine_state.entries(self.session.engine)

    def outer_model(self) -> torch.Tensor | None:
        """Returns the weights of the last outer step, if all workers keep the same ones."""
        entries = self.entries()
        anchor = entries.get(_engine_state.ANCHOR)
        is_shared = _engine_state.ANCHOR in _engine_state.shared(entries, self.session.facts)
        return anchor if is_shared and isinstance(anchor, torch.Tensor) else None

    def check_common_step(self) -> None:
        if not self._is_common:
            raise RunError(
                "with train.sync_seconds other workers may skip this step, so average and save in "
                f"one that mixes: where (step + 1) % {self.session.facts.every_steps} == 0"
            )

    def checked_barrier(self, call: Call, *numbers: int) -> list[list[int]]:
        """Begins a call that all workers make together, and waits for the exchanges in flight."""
        reports = self._gather(call, *numbers)
        self._complete_exchanges(reports)
        return [report.numbers for report in reports]

    def barrier_for_average(
        self, holds_outer_model: bool, may_compress: bool, flags: AverageFlag
    ) -> AverageTerms:
        """Like `checked_barrier`, but the workers may differ by local steps, which need no peer."""
        session = self.session
        # A process without a lane has posted nothing, but must decide like the rest of its worker.
        is_in_flight = session.facts.stays_in_flight or session.comm.has_pending
        reports = self._gather(
            Call.AVERAGED, is_in_flight, holds_outer_model, may_compress, int(flags)
        )
        # Plain all-reduce keeps workers in step by itself, and inside join() their steps differ.
        if not session.facts.defers_update:
            self._compare_steps(reports)
        self._complete_exchanges(reports)
        all_flags = [AverageFlag(report.numbers[3]) for report in reports]
        of_all = functools.reduce(operator.and_, all_flags)
        of_any = functools.reduce(operator.or_, all_flags)
        return AverageTerms(
            are_equal=all(report.numbers[1] and report.steps == self.steps for report in reports),
            may_compress=all(report.numbers[2] for report in reports),
            screens=AverageFlag.WANTS_SCREENING in of_any,
            is_outer_model_stale=AverageFlag.HAS_SEEN_OUTER_MODEL in of_any,
            have_kept_average=AverageFlag.HAS_KEPT_AVERAGE in of_all,
        )

    def _gather(self, call: Call, *numbers: int) -> list[_BarrierReport]:
        self.session.check_usable()
        self.check_common_step()
        with self.session.abort_on_error():
            rows = self.session.comm.checked_barrier(
                call, self.phase is Phase.BEGUN, self.steps, *numbers
            )
        return [_BarrierReport(bool(has_begun), steps, rest) for has_begun, steps, *rest in rows]

    def _complete_exchanges(self, reports: list[_BarrierReport]) -> None:
        # A forward pass of one worker alone has started an exchange that the others must join.
        has_begun = any(report.has_begun and report.steps == self.steps for report in reports)
        if has_begun and self.phase is Phase.IDLE:
            self.begin()
        self.quiesce()

    def _compare_steps(self, reports: list[_BarrierReport]) -> None:
        """Raises or warns if the workers have made different numbers of steps.

        The first number in each report says whether that worker may have an exchange in flight.
        """
        session = self.session
        fewest = min(report.steps for report in reports)
        most = max(report.steps for report in reports)
        if fewest == most:
            return
        difference = f"some have made {fewest} steps and others {most}"
        advice = (
            "To stop at a signal or early, leave the loop where should_stop() says so. If their "
            "numbers of batches differ, train inside join()"
        )
        in_flight = [report for report in reports if report.numbers[0]]
        posted = max((report.steps + report.has_begun for report in in_flight), default=0)
        is_unmatched = any(map(session.local_engine.mixes_in, range(fewest, posted)))
        if is_unmatched or session.facts.workers_are_equal:
            raise RunError(
                f"the workers are out of step: {difference}, so not all have taken part in the "
                f"last exchange. {advice}"
            )
        if session.mesh.is_first:
            _warnings.warn(
                f"the workers average after different steps: {difference}. They get the mean of "
                f"their models, but an exact resume needs states of one step. {advice}"
            )

    def change_lanes(self, count: int, keeps_pending_step: bool) -> None:
        """Restarts the engine with `count` lanes, and keeps its state. All processes call it.

        A pending outer step is kept only if the state was made with these lanes
        (`keeps_pending_step`).
        """
        session = self.session
        entries = on_host(self.entries(), copy=True)
        session.restart_in(count)
        kept = entries if keeps_pending_step else _engine_state.without_pending_step(entries)
        _engine_state.restore(session.engine, kept, whole=True)

    def restart(self, plan: _loop_plan.Plan | None = None) -> None:
        """Drops a step that has begun, and replaces the engine by one that has made none."""
        self.quiesce()
        self.enter(Phase.IDLE)
        self.edit_watch.excuse()
        self.session.comm.progress.set_in_step(False)
        if plan is None:
            self.session.restart()
        else:
            self.session.restart_with(plan)
