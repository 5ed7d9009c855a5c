"""method="auto": measures steps and exchanges, and lets the runtime model choose.

A measurement begins at the start and after each change of members. It ends in a mixing, in which
the members gather their times, so that all compute the same choice. Which steps make collectives
follows from AutoSchedule alone, and is therefore the same in a resumed run and in a replay.

Between measurements, each member attaches the times of its ordinary steps to a turn. Once a turn
has carried those of all, the members review their choice at the next one.
"""

import contextlib
import dataclasses
import math
from collections.abc import Iterator

from starling import _engine
from starling._loop.engine import _auto_report, _auto_review
from starling._loop.engine._auto_choice import LONGEST_INTERVAL, Job
from starling._loop.engine._auto_review import NO_REPORT, TimingReport
from starling._loop.engine._auto_schedule import AutoSchedule, Choice, read_choices
from starling._loop.engine._auto_timing import StepTimer, WorkerTimes
from starling._loop.engine._auto_window import TimingWindow
from starling._loop.engine._session import Session
from starling._loop.plan import _auto_request
from starling._loop.plan._run_length import known_steps

_MEASURED_STEPS = 8
_STEPS_BETWEEN_REPORTS = 4
_NEVER = 1 << 50  # as an interval
_DOWNLOAD_HEADROOM = 2  # Half of the link is left for the model of a site that joins.


class AutoTuner:
    """Chooses one training's interval and idle steps, together with the other members."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._worker = session.plan.worker
        recorded = session.plan.asked.recorded_choices
        self._recorded = None if recorded is None else read_choices(recorded)
        self.schedule = AutoSchedule(self._recorded or [self._first_choice()])
        self._window = TimingWindow(session)
        self._restart_timer()
        self._needs_every_step = False
        self._total: float = math.inf
        self.allows_idling = False  # by the script
        self._trained_steps = 0  # by this worker since the last mixing
        self._printer = _auto_report.ChoicePrinter(session)

    def _restart_timer(self) -> None:
        self._window.restart()
        self._timer = StepTimer(self._session, self.schedule, self._window)
        self._has_just_reviewed = False

    def enter_loop(self, total: float, may_idle: bool) -> None:
        self._total = total
        self.set_allows_idling(may_idle)

    def set_allows_idling(self, allows_idling: bool) -> None:
        self.allows_idling = allows_idling
        self._session.membership.set_never_idles(not allows_idling)

    @property
    def _has_reports(self) -> bool:
        """The earlier recipe's messages stay those of version 0.5.0, whose sites may take part."""
        return self._session.plan.asked.method in _auto_request.REVISIONS

    @property
    def _adapts(self) -> bool:
        return self._has_reports and self._session.plan.asked.adapts and self._recorded is None

    def note_checkpoint(self) -> None:
        self._window.note_pause(evaluates=False)

    def note_evaluation(self, is_common: bool) -> None:
        self._window.note_pause(evaluates=is_common)
        if is_common:
            self.schedule.after_evaluation()

    def note_exact_average(self, step: int) -> None:
        """Rules out idle steps if a slow site could miss the iteration `step`."""
        self._needs_every_step |= (step + 1) % _engine.IDLE_PERIOD > 1

    def _sites_that_never_idle(self) -> list[int]:
        agent = self._session.membership.agent
        return agent.sites_that_never_idle() if agent else []

    def _accepts_idling(self) -> bool:
        has_refused = self._needs_every_step or self._worker in self._sites_that_never_idle()
        is_site = self._session.options.site is not None
        return is_site and self.allows_idling and not has_refused

    def restore(self, schedule: AutoSchedule | None, step: int, has_own_progress: bool) -> None:
        """Takes the state of a checkpoint or of a peer. Without one it measures anew."""
        first = self._first_choice()
        schedule = schedule or AutoSchedule([first], interval_begin=step)
        self.schedule = dataclasses.replace(schedule, choices=self._recorded or schedule.choices)
        saved = self.schedule.at(step)  # The script may set the interval or the delay only now.
        self._adopt(dataclasses.replace(saved, at_step=step))
        self._window = TimingWindow(self._session)
        self._restart_timer()
        self._trained_steps = 0
        if has_own_progress:
            earlier = self.trained_before(schedule.interval_begin)
            self._trained_steps = self.trained_before(step) - earlier

    def history(self) -> list[dict[str, object]]:
        choices = self.schedule.history()
        recipe = self._session.plan.asked.method
        if recipe == _auto_request.EARLIER_RECIPE:
            return choices
        return [{**choice, _auto_request.RECIPE_KEY: recipe} for choice in choices]

    def trained_before(self, step: int) -> int:
        return self.schedule.trained_before(self._worker, step)

    def idle_members(self, step: int) -> list[int]:
        """Returns those that do not train in `step`. All train in a step that ends a loop."""
        self._follow_members(step)
        if self._recorded is None:
            self._end_refused_idling(step)
            self.schedule.follow_evaluations(step)
        membership = self._session.membership
        if step + 1 >= self._total or membership.do_all_stop or membership.has_parted:
            return []
        choice = self.schedule.at(step)
        return [member for member in self.schedule.members if not choice.trains(member, step)]

    def begin_step(self, step: int, trains: bool) -> int:
        """Returns in how many steps of this interval the worker trains, up to this one."""
        self._follow_members(step)
        self._printer.count_step()
        self._trained_steps += trains
        choice = self.schedule.at(step)
        applies_mean = step + 1 == self.schedule.interval_begin + choice.delay
        engine = self._session.engine
        if choice.is_catch_up:
            engine.set_interval(_NEVER, _NEVER, False, self._trained_steps)
        else:
            engine.set_interval(choice.every_steps, choice.delay, applies_mean, self._trained_steps)
        return self._trained_steps

    @contextlib.contextmanager
    def end_of_step(self, step: int, has_trained: bool) -> Iterator[None]:
        """Encloses the update and the mixing."""
        mixes = self._session.engine.mixes()
        first = self.schedule.measures_from
        if mixes and self._has_reports:
            self._attach_report(step)
        if first is None:
            yield
            if mixes and self._adapts:
                self._review(step + 1)
        else:
            is_last = mixes and step + 1 >= first + _MEASURED_STEPS
            # A probe gives up the overlap. Only new connections need several, to reach their rate.
            probes = is_last or (mixes and not self.schedule.measured_interval)
            turns = self.schedule.at(step).turns(self._session.facts.fragments)
            with self._timer.end_of_step(has_trained, turns if probes else 0):
                yield
            if is_last:
                self._choose(step + 1)
            self._session.membership.excuse_waits()
        if mixes:
            self._trained_steps = 0
            self.schedule.after_mixing(step)

    def mixing(self, has_trained: bool) -> contextlib.AbstractContextManager[None]:
        """Encloses what follows the update, inside `end_of_step`."""
        if has_trained and self.schedule.measures_from is not None:
            self._timer.note_end_of_update()
        return self._window.mixing(has_trained) if self._adapts else contextlib.nullcontext()

    def _is_report_due(self, step: int) -> bool:
        """Has the same result in all processes of the worker."""
        schedule = self.schedule
        if not self._adapts or schedule.measures_from is not None or len(schedule.members) < 2:
            return False
        period_of_last_turn = schedule.interval_begin // _STEPS_BETWEEN_REPORTS
        if (step + 1) // _STEPS_BETWEEN_REPORTS == period_of_last_turn:
            return False
        is_complete = self._window.is_complete(schedule.regular.every_steps)
        return self._session.sum_in_worker(not is_complete) == 0

    def _attach_report(self, step: int) -> None:
        session = self._session
        numbers = list(NO_REPORT)
        if self._is_report_due(step):
            times = self._timer.of_worker(self._accepts_idling(), known_steps(self._total))
            own = self._window.evaluation_ms(), self._window.lead_ms(self.schedule)
            means = (session.sum_in_worker(ms) / len(session.mesh.worker_ranks) for ms in own)
            numbers = TimingReport(times, *means).to_numbers()
        for control in session.stream_controls():
            control.set_report(numbers)

    def _review(self, step: int) -> None:
        schedule = self.schedule
        reports = TimingReport.of_members(self._session.timing_reports())
        # The turn of the last review has carried the window that was reviewed once more.
        is_due = list(reports) == schedule.members and not self._has_just_reviewed
        self._has_just_reviewed = is_due
        if not is_due:
            return
        self._window.restart()
        if not self._session.plan.asked.sets_interval:
            schedule.set_catch_up_steps(_auto_review.catch_up_steps(reports, schedule))
        if schedule.learners:  # A download takes part of the link.
            return
        if self._session.membership.agent:
            times = _auto_review.times_of_sites(reports, schedule)
        else:
            times = _auto_review.times_in_one_job(reports)
        job = self._describe_job(list(times.values()))
        if result := _auto_review.better_choice(job, schedule):
            self._change_to(step, job, result, times)
        if result or schedule.hysteresis.reviews:
            self._session.membership.excuse_waits()

    def _end_refused_idling(self, step: int) -> None:
        """Is needed where a site resumes with idle_steps=False."""
        regular = self.schedule.regular
        if not regular.trained_steps:
            return
        shares = map(regular.trained_per_period, self._sites_that_never_idle())
        if any(share < _engine.IDLE_PERIOD for share in shares):
            self._adopt(Choice(step, regular.every_steps, regular.delay))

    def _first_choice(self) -> Choice:
        facts = self._session.facts
        return Choice(0, facts.every_steps, facts.delay or facts.every_steps)

    def _adopt(self, choice: Choice) -> None:
        """Adds a choice, as far as the script's `set` or a replayed history leaves it open."""
        if self._recorded is not None:
            return
        facts = self._session.facts
        interval = (
            facts.every_steps if self._session.plan.asked.sets_interval else choice.every_steps
        )
        delay = min(facts.delay or choice.delay, interval)
        self.schedule.add(dataclasses.replace(choice, every_steps=interval, delay=delay))

    def _follow_members(self, step: int) -> None:
        """After a change, extrapolates the interval from the last measurement."""
        schedule = self.schedule
        members = self._session.membership.members
        learners = self._session.membership.learners
        if members == schedule.members and learners == schedule.learners:
            return
        if members != schedule.members:
            self._restart_timer()
        has_lost_any = not set(schedule.members) <= set(members)
        schedule.set_members(step, members, learners)
        messages = len(members) - 1
        if learners:  # A donor forwards the messages of all members to each learner.
            messages = _DOWNLOAD_HEADROOM * (messages + learners * len(members))
        needed = min(math.ceil(messages * schedule.message_steps), LONGEST_INTERVAL)
        interval = max(needed, schedule.measured_interval, self._session.facts.every_steps)
        delay = interval
        if schedule.measured_interval and schedule.measures_from is None and not learners:
            interval = schedule.measured_interval
            delay = schedule.measured_delay
        trained_steps = () if has_lost_any else schedule.regular.trained_steps
        self._adopt(Choice(step, interval, delay, trained_steps))

    def _choose(self, step: int) -> None:
        times = self._timer.gather(self._accepts_idling(), known_steps(self._total))
        # A member that has only idled or has just resumed has timed nothing, so the next mixing
        # tries again.
        if len(times) < 2 or not all(one.step_ms > 0 for one in times.values()):
            return
        job = self._describe_job(list(times.values()))
        self._change_to(step, job, job.choose(), times)
        self._window.restart()

    def _change_to(
        self, step: int, job: Job, result: _engine.IntervalChoice, times: dict[int, WorkerTimes]
    ) -> None:
        trained = dict(zip(times, result.trained_steps, strict=True))
        by_worker = tuple(trained.get(one, _engine.IDLE_PERIOD) for one in range(max(times) + 1))
        any_idles = min(by_worker) < _engine.IDLE_PERIOD
        self._adopt(Choice(step, result.interval, result.delay, by_worker if any_idles else ()))
        exchange_ms = max(one.exchange_ms for one in times.values())
        fastest_ms = min(one.step_ms for one in times.values())
        message_steps = exchange_ms / (len(times) - 1) / fastest_ms
        self.schedule.end_measurement(
            result.interval,
            result.delay,
            message_steps,
            job.latency_ms,
            exchange_ms - job.latency_ms,
        )
        if self._recorded is None:
            self._printer.tell(job, result, list(times))

    def _describe_job(self, times: list[WorkerTimes]) -> Job:
        session = self._session
        worst = WorkerTimes(*map(max, zip(*times, strict=True)))
        latency_ms = min(worst.exchange_ms, *(one.latency_ms for one in times))
        fastest_ms = min(one.step_ms for one in times)
        tensors = session.parameters.of_worker
        return Job(
            step_ms=[one.step_ms for one in times],
            # A few steps of varying length must not make an equal site idle for good.
            may_idle=[one.may_idle == 1 and one.shortest_step_ms > fastest_ms for one in times],
            compression_ms=worst.compression_ms,
            latency_ms=latency_ms,
            ms_per_mb=(worst.exchange_ms - latency_ms) / max(worst.exchange_mb, 1e-6),
            exchange_mb=worst.exchange_mb,
            model_mb=sum(tensor.numel() * tensor.element_size() for tensor in tensors) / 1e6,
            fragments=session.facts.fragments,
            delay=session.facts.delay,
            interval=session.facts.every_steps if session.plan.asked.sets_interval else 0,
            run_steps=known_steps(int(worst.total_steps)),  # Earlier releases send any total.
        )
