"""The record from which method="auto" chooses, and the questions that it asks the chooser."""

import dataclasses
import math
from typing import Any, NamedTuple

from starling import _engine
from starling._method.plan._facts import Facts

COMPRESSION = "the time of compression"
_NOTABLE_GAIN = 1.05  # as a factor on the speed-up


def compression_ms_of(work_ms: float, has_late_correction: bool) -> float:
    """Takes the late correction out of an interval's work, because the prediction adds it."""
    return work_ms / (1 + _engine.LATE_CORRECTION_COST) if has_late_correction else work_ms


@dataclasses.dataclass(frozen=True)
class Measurement:
    """A measured or planned job, as JobMeasurement in cluster/job_measurement.h."""

    step_ms: list[float]  # These three are by process, or by worker once those are fixed.
    may_idle: list[bool]
    node: list[int]
    latency_ms: float
    ms_per_mb: float
    model_mb: float
    run_steps: int = 0
    most_overlap_ms: float = math.inf
    jitter_ms: float = 0
    overhead_ms: float = 0


@dataclasses.dataclass(frozen=True)
class LocalSteps:
    """The costs of a recipe, as in cluster/interval_choice.h."""

    fragments: int
    compression_ms: float = 0
    exchange_mb: float = 0
    delay: int = 0  # These two are 0 unless the script has set them.
    interval: int = 0
    turn_ms: float = 0

    @classmethod
    def of(cls, facts: Facts) -> "LocalSteps":
        return cls(facts.fragments, delay=facts.delay)


class ModelSize(NamedTuple):
    """As in cluster/method_choice.h."""

    parameters: float
    item_bytes: float
    message_mb: float
    on_gpu: bool
    codec_ms: float = 0


def _copy_as(kind: Any, source: object) -> Any:
    return kind(**{field.name: getattr(source, field.name) for field in dataclasses.fields(kind)})


class Job(NamedTuple):
    """A recipe on a measured job."""

    times: Measurement
    recipe: LocalSteps

    @classmethod
    def of(cls, decision: _engine.IntervalDecision) -> "Job":
        return cls(_copy_as(Measurement, decision.job), _copy_as(LocalSteps, decision.recipe))

    def with_times(self, **changes: object) -> "Job":
        return Job(dataclasses.replace(self.times, **changes), self.recipe)  # type: ignore[arg-type]

    def with_recipe(self, **changes: float) -> "Job":
        return Job(self.times, dataclasses.replace(self.recipe, **changes))  # type: ignore[arg-type]

    def choose(self) -> _engine.IntervalChoice:
        timetable = _engine.local_steps_candidate(self.recipe).predict(self.times).timetable
        assert timetable is not None
        return timetable

    def predict(self, interval: int, delay: int, trained: list[int]) -> _engine.IntervalChoice:
        return _engine.predict_interval(self.times, self.recipe, interval, delay, trained)

    def with_overhead_share(self, share: float) -> "Job":
        """Takes so much of the measured steps for time that a lone worker would not need."""
        overhead_ms = share * min(self.times.step_ms)
        alone_ms = [ms - overhead_ms for ms in self.times.step_ms]
        return self.with_times(step_ms=alone_ms, overhead_ms=overhead_ms)

    def all_reduce_if_as_good(self) -> _engine.MethodPrediction | None:
        """Returns the prediction for all-reduce, if method="auto" would not leave it."""
        candidates = [_engine.all_reduce_candidate(), _engine.local_steps_candidate(self.recipe)]
        chosen, predictions = _engine.choose_method(self.times, candidates, 0)
        exact = predictions[0]
        return exact if chosen == 0 and exact.speedup > 1 else None

    def limit(self) -> str | None:
        """Names the cost without which the speed-up would rise most, if it would rise notably."""
        step_ms = self.times.step_ms
        without = {
            "the script's torch.cuda.synchronize()": self.with_times(most_overlap_ms=math.inf),
            "the link's bandwidth": self.with_times(ms_per_mb=0),
            "the link's round trip": self.with_times(latency_ms=0),
            COMPRESSION: self.with_recipe(compression_ms=0, turn_ms=0),
            "steps whose time varies": self.with_times(jitter_ms=0),
            "a slower worker": self.with_times(step_ms=[min(step_ms)] * len(step_ms)),
            "the interval in set=": self.with_recipe(interval=0, delay=0),
        }
        speedups = {cost: job.choose().speedup for cost, job in without.items()}
        largest = max(speedups, key=lambda cost: speedups[cost])
        return largest if speedups[largest] > _NOTABLE_GAIN * self.choose().speedup else None

    def better_with_idling(self, may_idle: list[bool]) -> _engine.IntervalChoice | None:
        """Returns the choice if these workers could idle, unless that gains little."""
        better = self.with_times(may_idle=may_idle).choose()
        return better if better.speedup > _NOTABLE_GAIN * self.choose().speedup else None

    def does_further_worker_pay(self) -> bool:
        """Asks that of one like the fastest. Each worker then sends one message more."""
        times = self.times
        workers = len(times.step_ms)
        larger = self.with_times(
            step_ms=[*times.step_ms, min(times.step_ms)],
            may_idle=[*times.may_idle, True],
            node=[*times.node, max(times.node) + 1],
        )
        larger = larger.with_recipe(exchange_mb=self.recipe.exchange_mb * workers / (workers - 1))
        least_gain = 1 + (_NOTABLE_GAIN - 1) * 2 / workers
        return larger.choose().speedup > least_gain * self.choose().speedup

    def pays(self) -> bool:
        return self.choose().speedup > _NOTABLE_GAIN
