"""Decides from the members' latest times whether method="auto" changes its choice.

All members call this with the same numbers, and so decide alike.
"""

import math
from typing import NamedTuple

from starling import _engine
from starling._auto._choice import Job
from starling._auto._worker_times import WorkerTimes
from starling._method.engine._schedule import AutoSchedule

_CLEAR_GAIN = 1.04  # as a factor on the speed-up
_LONGEST_CATCH_UP = 32  # steps; a longer time without mixing loses more than it saves
_SAME_RATE = 1.5  # Two measurements of one link differ by less than this factor.
_LARGEST_BURST_MB = 0.25
_KEPT_JITTER = 0.995  # in each review
NO_REPORT = _engine.REPORT_SIZE * (0.0,)


class TimingReport(NamedTuple):
    """What a member attaches to a turn when its window is complete."""

    times: WorkerTimes
    evaluation_ms: float
    lead_ms: float = 0
    most_overlap_ms: float = math.inf
    waiting_ms: float = 0  # in a step, for the turns of the others


class ReportFormat(NamedTuple):
    """Fits a report into the numbers that a turn carries.

    Only sites have a lead, and only one job a limit on the overlap, so these share a number. The
    wait takes that of the shortest step, which in a window is the mean.
    """

    at_site: bool

    def to_numbers(self, report: TimingReport) -> list[float]:
        shared = report.lead_ms if self.at_site else report.most_overlap_ms
        step_ms, _, *others = report.times
        return [report.evaluation_ms, shared, step_ms, report.waiting_ms, *others]

    def _parse(self, numbers: list[float]) -> TimingReport:
        evaluation_ms, shared, step_ms, waiting_ms, *others = numbers
        return TimingReport(
            times=WorkerTimes(step_ms, step_ms, *others),
            evaluation_ms=evaluation_ms,
            lead_ms=shared if self.at_site else 0,
            most_overlap_ms=math.inf if self.at_site else shared,
            waiting_ms=waiting_ms,
        )

    def of_members(self, by_member: dict[int, list[float]]) -> dict[int, TimingReport]:
        """Leaves out the members that have sent NO_REPORT."""
        reports = {member: self._parse(numbers) for member, numbers in by_member.items()}
        return {member: one for member, one in reports.items() if one.times.step_ms > 0}


def times_of_sites(
    reports: dict[int, TimingReport], schedule: AutoSchedule
) -> dict[int, WorkerTimes]:
    """Counts a lead that all sites see as latency, unless idle steps let them lead by turns."""
    common_ms = (
        0 if schedule.regular.trained_steps else min(one.lead_ms for one in reports.values())
    )
    return {
        member: times.with_link(times.latency_ms + common_ms, times.exchange_ms + common_ms)
        for member, (times, *_) in reports.items()
    }


def times_in_one_job(reports: dict[int, TimingReport]) -> dict[int, WorkerTimes]:
    """Takes the shortest exchange, because the others include a wait for the slowest worker."""
    least_ms = min(one.times.exchange_ms for one in reports.values())
    return {
        member: times.with_link(times.latency_ms, least_ms)
        for member, (times, *_) in reports.items()
    }


def running_choice(job: Job, schedule: AutoSchedule) -> _engine.IntervalChoice:
    regular = schedule.regular
    trained = [regular.trained_per_period(member) for member in schedule.members]
    return job.predict(regular.every_steps, regular.delay, trained)


def _slows_down(present: _engine.IntervalChoice, best: _engine.IntervalChoice) -> bool:
    shares = zip(present.trained_steps, best.trained_steps, strict=True)
    return (
        best.interval > present.interval
        or (best.interval == present.interval and best.delay > present.delay)
        or any(better < now for now, better in shares)
    )


def may_be_bursts(job: Job, schedule: AutoSchedule) -> bool:
    """Whether a link that has held the sites up may only seem faster, now that it has pauses.

    A traffic shaper lets short bursts pass at once.
    """
    turn_mb = job.recipe.exchange_mb / schedule.regular.turns(job.recipe.fragments)
    has_slowed_down = schedule.transfer_ms > _SAME_RATE * schedule.first_transfer_ms
    has_held_up = has_slowed_down or schedule.hysteresis.has_backed_off
    seems_faster = job.times.ms_per_mb * job.recipe.exchange_mb < schedule.transfer_ms
    return turn_mb < _LARGEST_BURST_MB and has_held_up and seems_faster


def better_choice(
    job: Job, schedule: AutoSchedule, doubts_link: bool = False
) -> _engine.IntervalChoice | None:
    """Counts one review, and returns the choice to change to, if any."""
    present = running_choice(job, schedule)
    best = job.choose()
    if schedule.jitter_ms > job.times.jitter_ms and best.delay < present.delay:
        # A delay that hides the jitter also keeps the waits from showing it.
        job = job.with_times(jitter_ms=schedule.jitter_ms)
        present = running_choice(job, schedule)
        best = job.choose()
    schedule.remember_jitter(_KEPT_JITTER * schedule.jitter_ms)
    shares = list(zip(present.trained_steps, best.trained_steps, strict=True))
    ends_idling = any(now < better == _engine.IDLE_PERIOD for now, better in shares)
    if best.speedup < _CLEAR_GAIN * present.speedup and not ends_idling:
        schedule.hysteresis.reset()
        return None
    slows_down = _slows_down(present, best)
    begins_idling = any(better < now == _engine.IDLE_PERIOD for now, better in shares)
    gain = best.speedup / present.speedup - 1
    is_doubtful = doubts_link and best.interval < present.interval and not ends_idling
    is_confirmed = schedule.hysteresis.confirms(
        slows_down, best.interval, gain, begins_idling, is_doubtful
    )
    if is_confirmed:
        schedule.remember_jitter(job.times.jitter_ms)
    return best if is_confirmed else None


def catch_up_steps(reports: dict[int, TimingReport], schedule: AutoSchedule) -> int:
    """Returns the steps for which the others would wait for the evaluations of sites that idle."""
    slow = []
    fast = []
    for member, report in reports.items():
        if schedule.regular.trained_per_period(member) < _engine.IDLE_PERIOD:
            slow.append(report)
        else:
            fast.append(report)
    if not slow or not fast:
        return 0
    longer_ms = max(one.evaluation_ms for one in slow) - max(one.evaluation_ms for one in fast)
    steps = round(longer_ms / max(one.times.step_ms for one in fast))
    return min(steps, _LONGEST_CATCH_UP) if steps > 1 else 0
