"""Each worker's part in the last average: its weight, its norm and its rejections."""

from typing import NamedTuple

from starling._method.engine._session import Session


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
