"""What a script can read of its run: the members, their part in an average, and the history."""

from typing import Any, NamedTuple

from starling._loop._trainings import Trainings
from starling._method.engine._session import Session
from starling._method.plan._auto_request import CHOICES, RECIPE
from starling._method.plan._stages import Method
from starling._stored import _histories


class ByWorker(NamedTuple):
    """Each of these leaves out the workers that have no value."""

    weights: dict[int, float]
    norms: dict[int, float]
    rejections: dict[int, float]

    @classmethod
    def of_engine(cls, session: Session) -> "ByWorker":
        engine = session.engine
        counts = engine.rejections_by_worker()
        return cls(
            {worker: share for worker, share in enumerate(engine.shares()) if share},
            {worker: norm for worker, norm in enumerate(engine.norms()) if norm != -1},
            {worker: count for worker, count in enumerate(counts) if count},
        )

    @classmethod
    def of_all_reduce(cls, workers: int, norm: float | None) -> "ByWorker":
        everyone = range(workers)
        norms = {} if norm is None else dict.fromkeys(everyone, norm)
        return cls(dict.fromkeys(everyone, 1 / workers), norms, {})

    def by_rank(self, node_of_rank: list[int]) -> "ByWorker":
        """Takes the values of nodes, whose processes share their weight."""

        def spread(values: dict[int, float], divisor: int = 1) -> dict[int, float]:
            nodes = enumerate(node_of_rank)
            return {rank: values[node] / divisor for rank, node in nodes if node in values}

        weights = spread(self.weights, node_of_rank.count(0))
        return ByWorker(weights, spread(self.norms), spread(self.rejections))

    def as_metrics(self) -> dict[str, float]:
        weights = {worker: self.weights.get(worker, 0.0) for worker in self.norms | self.weights}
        named = {"weight": weights, "norm": self.norms, "rejections": self.rejections}
        return {
            f"{name}/{worker}": value
            for name, values in named.items()
            for worker, value in values.items()
        }


def members(trainings: Trainings) -> list[int]:
    return (trainings.base if trainings.stages else trainings.session).membership.members


def by_worker(trainings: Trainings) -> ByWorker:
    synchronous = trainings.synchronous
    if synchronous is not None and synchronous.updates:
        return ByWorker.of_all_reduce(trainings.facts.workers, synchronous.mean_gradient_norm())
    if trainings.first is None or not trainings.first.is_running:
        return ByWorker({}, {}, {})
    values = ByWorker.of_engine(trainings.session)
    if trainings.stages is not None and trainings.options.takes_over:
        return values.by_rank(trainings.stages.node_of_rank)
    return values


def metrics(trainings: Trainings) -> dict[str, float]:
    own: dict[str, float] = {"members": len(members(trainings)), "bytes_sent": trainings.bytes_sent}
    if measured := trainings.measured():
        own |= measured.as_metrics()
    if trainings.stages is not None and (compression := trainings.stages.compression):
        own |= {name: value for name, value in compression._asdict().items() if value is not None}
    return trainings.session.membership.metrics() | own | by_worker(trainings).as_metrics()


def history(trainings: Trainings) -> dict[str, Any]:
    entries: dict[str, Any] = trainings.session.membership.history
    first = trainings.first
    if first is not None and first.stepper.timetable is not None:
        entries[CHOICES] = first.stepper.timetable.history()
    stages = trainings.stages
    is_auto = trainings.base.plan.asked.is_auto
    if is_auto and stages is not None and stages.current.method is not Method.PROCESSES:
        entries[CHOICES] = stages.history(entries.get(CHOICES))
    if entries and trainings.base.plan.asked.method == RECIPE:
        return _histories.marked(entries)
    return entries
