"""Decides from the waits of all-reduce whether method="auto" leaves it."""

import dataclasses
from collections.abc import Callable
from typing import NamedTuple

from starling import _engine
from starling._auto._choice import BucketShares, LocalSteps, Measurement, ModelSize, TimeShares
from starling._auto._stage_report import StageReport
from starling._auto._wait_review import WaitReview, Waits, WindowKind
from starling._base._step_times import StepTimes
from starling._method.plan._stages import Method

_METHODS = {
    _engine.EXACT_METHOD: Method.EXACT,
    _engine.BFLOAT16_METHOD: Method.BFLOAT16,
    _engine.RECIPE_METHOD: Method.NODES,
}
# Processor time alone is no reason to give up DDP's result: the wait must allow for the gain.
_LEAST_WAIT = 1 - _engine.MOST_TIME_OF_SUCCESSOR  # as a share of the step
_CLEAR_GAIN = 1.5  # as a factor on the speed-up
_WAIT_GROWTH = 2  # The probes are repeated once the wait has grown by this factor.
_MOST_WAIT_OVER_LINK = 2  # The rest of a wait is put down to the processor.

_BUCKETS = 8
_SMALLEST_BUCKET_MB = 1  # DDP's first one
_LARGEST_BUCKET_MB = 25  # DDP's others


def bucket_mb_between_hosts(model_bytes: int) -> float:
    """Returns a size at which gloo can send most buckets during the backward pass."""
    return min(max(model_bytes / 2**20 / _BUCKETS, _SMALLEST_BUCKET_MB), _LARGEST_BUCKET_MB)


class StageJob(NamedTuple):
    """What is known of a job without timing it."""

    node: list[int]  # by rank
    is_on_one_machine: bool
    model: ModelSize
    recipe: LocalSteps
    bucket_bytes: list[int]
    run_steps: int


class Findings(NamedTuple):
    """What the processes find out together before they leave a stage."""

    shares: TimeShares
    link_ms: float  # of a step's all-reduce, without the waits for a core
    obstacle: str  # why the script could not follow a change to local steps, if so


class _Verdict(NamedTuple):
    """The predictions for the running method and for the chosen one, which may be the same."""

    running: _engine.MethodPrediction
    chosen: _engine.MethodPrediction
    best_of_all_reduce: float  # a speed-up

    @property
    def gain(self) -> float:
        return self.chosen.speedup / self.running.speedup


class StageChooser:
    """Judges the waits. All processes give it the same numbers, and so decide alike."""

    def __init__(self, processes: int, report: StageReport) -> None:
        self._review = WaitReview(processes)
        self._report = report
        self._findings: Findings | None = None
        self._probed_wait_ms = 0.0

    @property
    def has_chosen(self) -> bool:
        """Whether it has made its first choice."""
        return not self._review.is_first

    def add(self, times: list[StepTimes], steps: int) -> Waits | None:
        return self._review.add(times, steps)

    def judge(
        self,
        waits: Waits,
        job: StageJob,
        running: Method,
        step: int,
        probe: Callable[[float, float], Findings],
    ) -> Method:
        """Returns the method from `step` on. `probe` takes a step's bytes and their time."""
        if waits.wait_ms > _WAIT_GROWTH * self._probed_wait_ms:
            self._findings = None
        verdict = self._verdict(waits, job, running)
        if self._findings is None and self._is_due(verdict, waits):
            times = self._measurement(waits, job, running)
            self._probed_wait_ms = waits.wait_ms
            self._findings = probe(1e6 * times.model_mb, times.ms_per_mb * times.model_mb)
            verdict = self._verdict(waits, job, running)
            if self._findings.obstacle:
                self._report.tell_obstacle(self._findings.obstacle)
        leaves = self._is_due(verdict, waits)
        if waits.kind is WindowKind.LATER:
            if not leaves:
                self._review.forget_slow_windows()
                self._report.correct(verdict.running, waits)
            leaves = leaves and self._review.has_lasted(waits)
        if leaves:
            self._review.restart()
            self._report.tell_change(verdict.chosen, verdict.gain, waits, step)
        elif waits.kind is WindowKind.FIRST:
            self._report.tell_stay(verdict.running, verdict.gain, waits, job.is_on_one_machine)
        return _METHODS[verdict.chosen.method] if leaves else running

    def _is_due(self, verdict: _Verdict, waits: Waits) -> bool:
        if waits.share < _LEAST_WAIT:
            return False
        if self._findings and _MOST_WAIT_OVER_LINK * self._findings.link_ms < waits.wait_ms:
            return False
        if waits.kind is WindowKind.EARLY:
            return verdict.chosen.speedup >= _CLEAR_GAIN * verdict.best_of_all_reduce
        return verdict.chosen.method != verdict.running.method

    def _measurement(self, waits: Waits, job: StageJob, running: Method) -> Measurement:
        processes = len(job.node)
        slowest_ms = max(waits.alone_ms)
        lost_ms = max(0, waits.compute_ms - slowest_ms)
        work_ms = min(waits.work_ms, lost_ms)
        shares = self._findings.shares if self._findings else None
        last_bucket_share = job.bucket_bytes[-1] / sum(job.bucket_bytes)
        times = Measurement(
            step_ms=waits.alone_ms,
            overhead_ms=lost_ms - work_ms,
            all_reduce_work_ms=work_ms,
            may_idle=processes * [False],
            node=job.node,
            latency_ms=0,  # The waits include it, and so do the probes' shares.
            ms_per_mb=0,
            model_mb=waits.reductions * job.model.parameters * job.model.item_bytes / 1e6,
            run_steps=job.run_steps,
            buckets=BucketShares(waits.overlap_ms / slowest_ms, last_bucket_share),
            shares=shares,
        )
        share = 1.0
        if running is Method.BFLOAT16:
            share = shares.bfloat16 if shares else 0.5
        ms_per_mb = _engine.ms_per_mb_from_wait(times, waits.wait_ms, share)
        return dataclasses.replace(times, ms_per_mb=ms_per_mb)

    def _verdict(self, waits: Waits, job: StageJob, running: Method) -> _Verdict:
        times = self._measurement(waits, job, running)
        if job.is_on_one_machine:
            times = dataclasses.replace(times, node=len(job.node) * [0])
        by_method = {
            _METHODS[candidate.predict(times).method]: candidate
            for candidate in _engine.candidates_of_auto(times, job.model, job.recipe)
        }
        if running is Method.BFLOAT16 and running in by_method:  # It does not return.
            del by_method[Method.EXACT]
        if self._findings and self._findings.obstacle:
            by_method.pop(Method.NODES, None)
        chosen, predictions = _engine.choose_method(times, [*by_method.values()])
        best = max(one.speedup for one in predictions if one.timetable is None)
        return _Verdict(predictions[0], predictions[chosen], best)
