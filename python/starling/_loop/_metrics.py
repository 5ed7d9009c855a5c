"""What a script can read of its run: the members, their part in an average, and the history."""

from typing import Any

from starling._loop._by_worker import ByWorker
from starling._loop._trainings import Trainings
from starling._method.plan._auto_request import CHOICES, RECIPE
from starling._method.plan._regimes import Method
from starling._stored import _histories


def members(trainings: Trainings) -> list[int]:
    return (trainings.base if trainings.regimes else trainings.session).membership.members


def by_worker(trainings: Trainings) -> ByWorker:
    values = trainings.current.by_worker()
    if trainings.regimes is not None and trainings.options.takes_over:
        return values.by_rank(trainings.regimes.node_of_rank)
    return values


def metrics(trainings: Trainings) -> dict[str, float]:
    bytes_sent = trainings.current.bytes_sent
    own: dict[str, float] = {"members": len(members(trainings)), "bytes_sent": bytes_sent}
    if measured := trainings.measured():
        own |= measured.as_metrics()
    if trainings.regimes is not None and (compression := trainings.regimes.compression):
        own |= {name: value for name, value in compression._asdict().items() if value is not None}
    return trainings.session.membership.metrics() | own | by_worker(trainings).as_metrics()


def history(trainings: Trainings) -> dict[str, Any]:
    entries: dict[str, Any] = trainings.session.membership.history
    first = trainings.first
    if first is not None and first.stepper.timetable is not None:
        entries[CHOICES] = first.stepper.timetable.history()
    regimes = trainings.regimes
    is_auto = trainings.base.plan.asked.is_auto
    if is_auto and regimes is not None and regimes.current.method is not Method.PROCESSES:
        entries[CHOICES] = regimes.history(entries.get(CHOICES))
    if entries and trainings.base.plan.asked.method == RECIPE:
        return _histories.marked(entries)
    return entries
