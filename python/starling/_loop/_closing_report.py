"""What was measured in a run, as numbers for metrics() and as the message at its end."""

from typing import NamedTuple

from starling._auto._report import print_message
from starling._comm._accounting import StepClock
from starling._ddp._compression_meter import Compression
from starling._method.engine._session import Session


class RunMetrics(NamedTuple):
    """The figures of one process. Those that are unknown are None."""

    steps: int
    step_seconds: float
    waiting_seconds: float | None
    training_share: float | None
    bytes_between_nodes: float | None
    distance_to_average: float | None

    @classmethod
    def of(
        cls, clock: StepClock, session: Session, distance: float | None, sees_exchanges: bool
    ) -> "RunMetrics | None":
        """Starling does not see the exchanges of a script's own communication hook."""
        reading = clock.measured()
        if reading is None:
            return None
        step_seconds = reading.seconds / clock.steps
        if not sees_exchanges:
            return cls(clock.steps, step_seconds, None, None, None, distance)
        waiting: float | None = reading.waiting_seconds
        share: float | None = max(0, 1 - reading.waiting_seconds / reading.seconds)
        if session.facts.is_elastic:  # Its agent sees the waits.
            of_site = session.membership.metrics()
            waiting = of_site.get("waiting_seconds")
            share = of_site.get("training_share")
        return cls(clock.steps, step_seconds, waiting, share, reading.bytes_between_nodes, distance)

    def as_metrics(self) -> dict[str, float]:
        known = {name: value for name, value in self._asdict().items() if value is not None}
        del known["steps"]
        return known


def _duration(seconds: float) -> str:
    return f"{seconds:.2f} s" if seconds >= 1 else f"{1e3 * seconds:.3g} ms"


def describe_size(count: float) -> str:
    for unit, size in ("GB", 1e9), ("MB", 1e6), ("kB", 1e3):
        if count >= 0.9995 * size:
            return f"{count / size:.3g} {unit}"
    return f"{count:.0f} bytes"


def _describe_models(distance: float | None) -> str:
    if distance is None:
        return "No average has measured how far the workers' models differed."
    if distance == 0:
        return "The workers' models were equal."
    return f"Its relative consensus distance at the last average was {distance:.2g}."


def describe_compression(compression: Compression) -> list[str]:
    sent, exact, error = compression
    sentences = [
        f"Compressed all-reduce has sent {describe_size(sent)} from each node, where exact "
        f"all-reduce would have sent {describe_size(exact)}."
    ]
    if error is not None:
        sentences.append(
            f"The relative error of a sample of its gradients was {100 * error:.2g} %."
        )
    return sentences


def print_report(measured: RunMetrics, compression: Compression | None, session: Session) -> None:
    is_site = session.options.site is not None
    who = session.name_of(session.plan.worker) if is_site else f"rank {session.mesh.rank}"
    peers = "sites" if is_site else "nodes"
    sentences = [f"A step has taken {_duration(measured.step_seconds)} in {who}."]
    if is_site or session.facts.workers > 1:
        if measured.training_share is not None:
            waited = 100 * (1 - measured.training_share)
            sentences.append(f"It has waited for other workers for {waited:.0f} % of that time.")
        if measured.bytes_between_nodes:
            per_step = describe_size(measured.bytes_between_nodes / measured.steps)
            sentences.append(f"It has sent {per_step} per step to other {peers}.")
        if compression is not None:
            sentences += describe_compression(compression)
        sentences.append(_describe_models(measured.distance_to_average))
    print_message(sentences)
