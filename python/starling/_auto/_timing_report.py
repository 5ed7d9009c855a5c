"""The times that each member attaches to a turn, for a review of the interval."""

import math
from typing import NamedTuple

from starling import _engine
from starling._auto._worker_times import WorkerTimes

NO_REPORT = _engine.REPORT_SIZE * (0.0,)


class TimingReport(NamedTuple):
    """What a member attaches to a turn when its window is complete."""

    times: WorkerTimes
    evaluation_ms: float = 0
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
