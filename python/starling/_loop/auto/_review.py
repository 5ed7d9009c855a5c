"""Decides from the members' latest times whether method="auto" changes its choice.

All members call this with the same numbers, and so decide alike.
"""

import math
from typing import NamedTuple

from starling import _engine
from starling._loop.auto._choice import Job
from starling._loop.auto._worker_times import WorkerTimes
from starling._loop.engine._schedule import AutoSchedule

_CLEAR_GAIN = 1.04  # as a factor on the speed-up
_LONGEST_CATCH_UP = 32  # steps; a longer time without mixing loses more than it saves
NO_REPORT = _engine.REPORT_SIZE * (0.0,)


class TimingReport(NamedTuple):
    """What a member attaches to a turn when its window is complete."""

    times: WorkerTimes
    evaluation_ms: float
    # Only sites have the first of these, and only one job the second. So they share a number.
    lead_ms: float = 0
    most_overlap_ms: float = math.inf

    def to_numbers(self, at_site: bool) -> list[float]:
        shared = self.lead_ms if at_site else self.most_overlap_ms
        return [self.evaluation_ms, shared, *self.times]

    @classmethod
    def of_members(
        cls, by_member: dict[int, list[float]], at_site: bool
    ) -> dict[int, "TimingReport"]:
        """Leaves out the members that have sent NO_REPORT."""
        name = "lead_ms" if at_site else "most_overlap_ms"
        return {
            member: cls(WorkerTimes(*times), evaluation_ms, **{name: shared})
            for member, (evaluation_ms, shared, *times) in by_member.items()
            if WorkerTimes(*times).step_ms > 0
        }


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


def better_choice(job: Job, schedule: AutoSchedule) -> _engine.IntervalChoice | None:
    """Counts one review, and returns the choice to change to, if any."""
    regular = schedule.regular
    trained = [regular.trained_per_period(member) for member in schedule.members]
    present = job.predict(regular.every_steps, regular.delay, trained)
    best = job.choose()
    shares = list(zip(trained, best.trained_steps, strict=True))
    ends_idling = any(now < better == _engine.IDLE_PERIOD for now, better in shares)
    if best.speedup < _CLEAR_GAIN * present.speedup and not ends_idling:
        schedule.hysteresis.reset()
        return None
    slows_down = (
        best.interval > present.interval
        or (best.interval == present.interval and best.delay > present.delay)
        or any(better < now for now, better in shares)
    )
    begins_idling = any(better < now == _engine.IDLE_PERIOD for now, better in shares)
    gain = best.speedup / present.speedup - 1
    is_confirmed = schedule.hysteresis.confirms(slows_down, best.interval, gain, begins_idling)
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
