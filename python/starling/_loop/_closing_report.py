"""What was measured in a run, as numbers for metrics() and as the message at its end."""

from typing import NamedTuple

from starling._auto._report import print_message


class Measured(NamedTuple):
    """The figures of one process. Those that are unknown are None."""

    steps: int
    step_seconds: float
    waiting_seconds: float | None
    training_share: float | None
    bytes_between_nodes: float | None
    distance_to_average: float | None

    def as_metrics(self) -> dict[str, float]:
        known = {name: value for name, value in self._asdict().items() if value is not None}
        del known["steps"]
        return known


def _duration(seconds: float) -> str:
    return f"{seconds:.2f} s" if seconds >= 1 else f"{1e3 * seconds:.3g} ms"


def _size(count: float) -> str:
    for unit, size in ("GB", 1e9), ("MB", 1e6), ("kB", 1e3):
        if count >= 0.9995 * size:
            return f"{count / size:.3g} {unit}"
    return f"{count:.0f} bytes"


def _describe_models(distance: float | None) -> str:
    if distance is None:
        return "The workers' models were never averaged, so their distance is unknown."
    if distance == 0:
        return "The workers' models were equal."
    return f"Its model differed from the last average by {100 * distance:.2g} % of that one's norm."


def print_report(measured: Measured, who: str, peers: str | None) -> None:
    """`peers` is "nodes" or "sites", or None for a single worker."""
    sentences = [f"A step has taken {_duration(measured.step_seconds)} in {who}."]
    if peers is not None:
        if measured.training_share is not None:
            waited = 100 * (1 - measured.training_share)
            sentences.append(f"It has waited for other workers for {waited:.0f} % of that time.")
        if measured.bytes_between_nodes:
            per_step = _size(measured.bytes_between_nodes / measured.steps)
            sentences.append(f"It has sent {per_step} per step to other {peers}.")
        sentences.append(_describe_models(measured.distance_to_average))
    print_message(sentences)
