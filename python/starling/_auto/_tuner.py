"""Measures the recipe's steps and exchanges, and lets cluster/interval_controller.h decide.

A measurement begins at the start and after each change of members. It ends in a mixing, in which
the members gather their times, so that all compute the same choice.

Between measurements, each member attaches the times of its ordinary steps to a turn. Once a turn
has carried those of all, the members review their choice at the next one.
"""

import contextlib
import dataclasses
from collections.abc import Iterator
from typing import NamedTuple

from starling import _engine
from starling._auto import _report
from starling._auto._choice import Job, LocalSteps
from starling._auto._device_synchronizations import SynchronizationWatch
from starling._auto._timing import StepTimer
from starling._auto._timing_report import NO_REPORT, ReportFormat, TimingReport
from starling._auto._window import TimingWindow
from starling._method.engine._schedule import AutoSchedule, Choice
from starling._method.engine._session import Session
from starling._method.engine._timetable import Timetable
from starling._method.plan._run_length import known_steps

_MEASURED_STEPS = 8
_STEPS_BETWEEN_REPORTS = 4


class _IntervalRun(NamedTuple):
    """As in cluster/interval_controller.h."""

    recipe: LocalSteps
    model_mb: float
    is_at_sites: bool
    has_learners: bool
    interval: int
    delay: int
    trained_steps: list[int]


class AutoTuner:
    """Chooses one training's interval and idle steps, together with the other members."""

    def __init__(self, session: Session, timetable: Timetable) -> None:
        self._session = session
        self._timetable = timetable
        self._printer = _report.ChoicePrinter(session)
        self._synchronizations = SynchronizationWatch(session)
        self.restart(has_resumed=True)

    def restart(self, has_resumed: bool) -> None:
        if has_resumed:
            self._window = TimingWindow(self._session)
        self._restart_window()
        self._timer = StepTimer(self._session, self._schedule, self._window, self._synchronizations)
        self._has_just_reviewed = False

    def _restart_window(self) -> None:
        self._window.restart()
        self._synchronizations.restart()

    @property
    def _schedule(self) -> AutoSchedule:
        return self._timetable.schedule

    @property
    def _report_format(self) -> ReportFormat:
        return ReportFormat(self._session.facts.is_elastic)

    @property
    def _adapts(self) -> bool:
        return self._session.plan.asked.adapts and not self._timetable.is_replay

    def note_pause(self, evaluates: bool) -> None:
        self._window.note_pause(evaluates)

    @contextlib.contextmanager
    def end_of_step(self, step: int, has_trained: bool) -> Iterator[None]:
        self._printer.count_step()
        mixes = self._session.engine.mixes()
        first = self._schedule.measures_from
        if mixes:
            self._attach_report(step)
        if first is None:
            yield
            if mixes and self._adapts:
                self._review(step + 1)
        else:
            is_last = mixes and step + 1 >= first + _MEASURED_STEPS
            # A probe gives up the overlap. Only new connections need several, to reach their rate.
            probes = is_last or (mixes and not self._schedule.measured_interval)
            turns = self._schedule.at(step).turns(self._session.facts.fragments)
            with self._timer.end_of_step(has_trained, turns if probes else 0):
                yield
            if is_last:
                self._choose(step + 1)
            self._session.membership.excuse_waits()
        if mixes:
            self._synchronizations.after_turn()

    def mixing(self, has_trained: bool) -> contextlib.AbstractContextManager[None]:
        if has_trained and self._schedule.measures_from is not None:
            self._timer.note_end_of_update()
        return self._window.mixing(has_trained) if self._adapts else contextlib.nullcontext()

    def _is_report_due(self, step: int) -> bool:
        """Has the same result in all processes of the worker."""
        schedule = self._schedule
        if not self._adapts or schedule.measures_from is not None or len(schedule.members) < 2:
            return False
        period_of_last_turn = schedule.interval_begin // _STEPS_BETWEEN_REPORTS
        if (step + 1) // _STEPS_BETWEEN_REPORTS == period_of_last_turn:
            return False
        is_complete = self._window.is_complete(schedule.regular.every_steps)
        return self._session.sums_in_step(not is_complete) == [0]

    def _attach_report(self, step: int) -> None:
        session = self._session
        numbers = list(NO_REPORT)
        if self._is_report_due(step):
            times = self._timer.of_worker(
                self._timetable.accepts_idling(), known_steps(self._timetable.total)
            )
            window = self._window
            own = window.evaluation_ms(), window.lead_ms(self._schedule), window.waiting_ms()
            processes = len(session.mesh.worker_ranks)
            evaluation_ms, lead_ms, waiting_ms = (
                ms / processes for ms in session.sums_in_step(*own)
            )
            most_overlap_ms = self._synchronizations.most_overlap_ms()
            report = TimingReport(times, evaluation_ms, lead_ms, most_overlap_ms, waiting_ms)
            numbers = self._report_format.to_numbers(report)
        for control in session.stream_controls():
            control.set_report(numbers)

    def _review(self, step: int) -> None:
        schedule = self._schedule
        reports = self._report_format.of_members(self._session.timing_reports())
        # The turn of the last review has carried the window that was reviewed once more.
        is_due = list(reports) == schedule.members and not self._has_just_reviewed
        self._has_just_reviewed = is_due
        if not is_due:
            return
        self._printer.set_overhead_share(self._window.overhead_share())
        self._restart_window()
        decision = self._decide(step, reports, has_probed=False)
        if decision is not None and (decision.changes or schedule.hysteresis.reviews):
            self._session.membership.excuse_waits()

    def _choose(self, step: int) -> None:
        times = self._timer.gather(
            self._timetable.accepts_idling(), known_steps(self._timetable.total)
        )
        # A member that has only idled or has just resumed has timed nothing, so the next mixing
        # tries again.
        if len(times) < 2 or not all(one.step_ms > 0 for one in times.values()):
            return
        overlap_ms = self._timer.gather_most_overlap_ms()
        reports = {one: TimingReport(times[one], most_overlap_ms=overlap_ms) for one in times}
        self._decide(step, reports, has_probed=True)
        self._restart_window()

    def _decide(
        self, step: int, reports: dict[int, TimingReport], has_probed: bool
    ) -> _engine.IntervalDecision | None:
        members = [*reports]
        run = self._describe_run(members)
        decision = _engine.decide_interval(run, self._schedule, [*reports.values()], has_probed)
        if decision is None:
            return None
        job = Job.of(decision)
        if not decision.changes:
            self._printer.correct(job, decision.choice, members)
        else:
            self._adopt(step, decision.choice, members)
            if not self._timetable.is_replay:
                self._printer.tell(job, decision.choice, members)
        self._synchronizations.warn_if_costly(job)
        return decision

    def _adopt(self, step: int, choice: _engine.IntervalChoice, members: list[int]) -> None:
        trained = dict(zip(members, choice.trained_steps, strict=True))
        by_worker = tuple(trained.get(one, _engine.IDLE_PERIOD) for one in range(max(members) + 1))
        any_idles = min(by_worker) < _engine.IDLE_PERIOD
        self._timetable.adopt(
            Choice(step, choice.interval, choice.delay, by_worker if any_idles else ())
        )
        self._schedule.end_measurement(choice.interval, choice.delay)

    def _describe_run(self, members: list[int]) -> _IntervalRun:
        session = self._session
        running = self._schedule.regular
        fixed_interval = session.facts.every_steps if session.plan.asked.sets_interval else 0
        tensors = session.parameters.of_worker
        return _IntervalRun(
            recipe=dataclasses.replace(LocalSteps.of(session.facts), interval=fixed_interval),
            model_mb=sum(tensor.numel() * tensor.element_size() for tensor in tensors) / 1e6,
            is_at_sites=session.membership.agent is not None,
            has_learners=self._schedule.learners > 0,
            interval=running.every_steps,
            delay=running.delay,
            trained_steps=[*map(running.trained_per_period, members)],
        )
