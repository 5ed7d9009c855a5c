"""The times from which method="auto" chooses, and what limits the speed-up that they allow."""

import dataclasses

from starling import _engine

LONGEST_INTERVAL = 500
COMPRESSION = "the time of compression"
_FEWEST_MIXINGS = 4  # in a run whose length is known
_NOTABLE_GAIN = 1.05  # as a factor on the speed-up


def compression_ms_of(work_ms: float, has_late_correction: bool) -> float:
    """Takes the late correction out of an interval's work, because the prediction adds it."""
    return work_ms / (1 + _engine.LATE_CORRECTION_COST) if has_late_correction else work_ms


@dataclasses.dataclass(frozen=True)
class Job:
    """A measured or planned job, in the terms of cluster/interval_choice.h."""

    step_ms: list[float]  # by worker
    may_idle: list[bool]
    compression_ms: float
    latency_ms: float
    ms_per_mb: float
    exchange_mb: float
    model_mb: float
    fragments: int
    delay: int = 0  # These three are 0 unless the script has set them.
    interval: int = 0
    run_steps: int = 0

    def choose(self) -> _engine.IntervalChoice:
        return self.predict(None)

    def predict(self, fixed: tuple[int, int, list[int]] | None) -> _engine.IntervalChoice:
        """Takes an interval, a delay and each worker's trained steps, or None for the best."""
        longest = LONGEST_INTERVAL
        if self.run_steps:
            longest = min(longest, max(1, self.run_steps // _FEWEST_MIXINGS))
        return _engine.choose_interval(
            step_ms=self.step_ms,
            may_idle=self.may_idle,
            compression_ms=self.compression_ms,
            latency_ms=self.latency_ms,
            ms_per_mb=self.ms_per_mb,
            exchange_mb=self.exchange_mb,
            model_mb=self.model_mb,
            fragments=self.fragments,
            delay=self.delay,
            shortest=self.interval or 1,
            longest=self.interval or longest,
            run_steps=self.run_steps,
            fixed=fixed,
        )

    def limit(self) -> str | None:
        """Names the cost without which the speed-up would rise most, if it would rise notably."""
        equal_steps = [min(self.step_ms)] * len(self.step_ms)
        without = {
            "the link's bandwidth": dataclasses.replace(self, ms_per_mb=0),
            "the link's round trip": dataclasses.replace(self, latency_ms=0),
            COMPRESSION: dataclasses.replace(self, compression_ms=0),
            "a slower worker": dataclasses.replace(self, step_ms=equal_steps),
            "the interval in set=": dataclasses.replace(self, interval=0, delay=0),
        }
        speedups = {cost: job.choose().speedup for cost, job in without.items()}
        largest = max(speedups, key=lambda cost: speedups[cost])
        return largest if speedups[largest] > _NOTABLE_GAIN * self.choose().speedup else None

    def does_further_worker_pay(self) -> bool:
        """Asks that of one like the fastest. Each worker then sends one message more."""
        workers = len(self.step_ms)
        larger = dataclasses.replace(
            self,
            step_ms=[*self.step_ms, min(self.step_ms)],
            may_idle=[*self.may_idle, True],
            exchange_mb=self.exchange_mb * workers / (workers - 1),
        )
        least_gain = 1 + (_NOTABLE_GAIN - 1) * 2 / workers
        return larger.choose().speedup > least_gain * self.choose().speedup

    def pays(self) -> bool:
        return self.choose().speedup > _NOTABLE_GAIN
