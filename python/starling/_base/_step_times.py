"""What method="auto" measures of a step while it is all-reduce."""

from typing import NamedTuple


class StepTimes(NamedTuple):
    """One process's times of one step, as StepTiming in cluster/wait_window.h."""

    number: float = 0
    period_ms: float = 0
    wait_ms: float = 0
    overlap_ms: float = 0
    reductions: float = 0
    work_ms: float = 0
    overhead_ms: float = 0
    reducer_ms: float = 0
