"""What method="auto" measures of a step while it is all-reduce."""

from typing import NamedTuple


class StepTimes(NamedTuple):
    """One process's times of one step."""

    number: float = 0  # from 1 on, and 0 if there is no step to report
    period_ms: float = 0  # since the step before
    wait_ms: float = 0  # for the other processes and the link
    overlap_ms: float = 0  # between the first bucket and the last
    reductions: float = 0
    # The script would not need these parts of the period either.
    work_ms: float = 0  # to convert and to send the buckets
    overhead_ms: float = 0  # an optimizer's own exchanges, and on a CPU the rest of our code
    reducer_ms: float = 0  # DDP's copies into and out of the buckets, on a CPU

    @property
    def alone_ms(self) -> float:
        return self.period_ms - self.wait_ms - self.work_ms - self.overhead_ms - self.reducer_ms
