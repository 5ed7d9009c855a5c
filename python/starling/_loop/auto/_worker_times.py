"""What one worker has measured, and what the optimizers of its process have measured together."""

import dataclasses
from typing import NamedTuple


class WorkerTimes(NamedTuple):
    """One worker's measurements. Sites send them in this order."""

    step_ms: float  # the median, or 0 if it has timed no step
    shortest_step_ms: float
    compression_ms: float  # This, the exchange and its size are those of a whole interval.
    latency_ms: float
    exchange_ms: float
    may_idle: float  # 1 or 0
    total_steps: float  # 0 if the run's length is unknown
    exchange_mb: float

    def with_link(self, latency_ms: float, exchange_ms: float) -> "WorkerTimes":
        own_work = self.step_ms, self.shortest_step_ms, self.compression_ms
        return WorkerTimes(
            *own_work, latency_ms, exchange_ms, self.may_idle, self.total_steps, self.exchange_mb
        )


@dataclasses.dataclass
class LinkUse:
    """What the exchanges of all optimizers in this process have taken, as they share its link."""

    probing_ms: float = 0  # It is no part of anybody's steps.
    work_seconds: float = 0
    waiting_seconds: float = 0
    bytes_sent: int = 0

    def add_probe(self, ms: float) -> None:
        self.probing_ms += ms

    def add_mixing(self, work_seconds: float, waiting_seconds: float, bytes_sent: int) -> None:
        self.work_seconds += work_seconds
        self.waiting_seconds += waiting_seconds
        self.bytes_sent += bytes_sent


link_use = LinkUse()
