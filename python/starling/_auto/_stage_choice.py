"""Decides from the waits of all-reduce whether method="auto" leaves it."""

import dataclasses
from collections.abc import Callable
from typing import NamedTuple

from starling import _engine
from starling._auto._choice import BucketShares, LocalSteps, Measurement, ModelSize, TimeShares
from starling._auto._stage_report import StageReport
from starling._auto._wait_review import WaitReview, Waits, WindowKind
from starling._ddp._wait_meter import StepTimes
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


class StageJob(NamedTuple):
    """What is known of a job without timing it."""

    node: list[int]  # by rank
    is_on_one_machine: bool
    model: ModelSize
    recipe: LocalSteps
    last_bucket_share: float
    run_steps: int


class _Verdict(NamedTuple):
    """The predictions for the running method and for the chosen one, which may be the same."""

    running: _engine.MethodPrediction
    chosen: _engine.MethodPrediction
    best_of_all_reduce: float  # a speed-up

    @property
    def gain(self) -> float:
        return self.chosen.speedup / self.running.speedup


class StageChooser:
    """Judges the waits. `probe` takes an all-reduce's bytes and time, and is a collective call."""

    def __init__(
        self,
        processes: int,
        probe: Callable[[float, float], TimeShares],
        report: StageReport,
    ) -> None:
        self._review = WaitReview(processes)
        self._probe = probe
        self._report = report
        self._shares: TimeShares | None = None
        self._probed_wait_ms = 0.0
        self.has_chosen = False  # for the first time

    def add(self, times: list[StepTimes]) -> Waits | None:
        return self._review.add(times)

    def judge(self, waits: Waits, job: StageJob, running: Method, step: int) -> Method:
        """Returns the method from `step` on."""
        verdict = self._verdict(waits, job, running)
        if self._is_due(verdict, waits) and waits.wait_ms > _WAIT_GROWTH * self._probed_wait_ms:
            times = self._measurement(waits, job, running)
            self._probed_wait_ms = waits.wait_ms
            self._shares = self._probe(1e6 * times.model_mb, times.ms_per_mb * times.model_mb)
            verdict = self._verdict(waits, job, running)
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
        self.has_chosen |= leaves or waits.kind is WindowKind.FIRST
        return _METHODS[verdict.chosen.method] if leaves else running

    @staticmethod
    def _is_due(verdict: _Verdict, waits: Waits) -> bool:
        if waits.share < _LEAST_WAIT:
            return False
        if waits.kind is WindowKind.EARLY:
            return verdict.chosen.speedup >= _CLEAR_GAIN * verdict.best_of_all_reduce
        return verdict.chosen.method != verdict.running.method

    def _measurement(self, waits: Waits, job: StageJob, running: Method) -> Measurement:
        processes = len(job.node)
        slowest_ms = max(waits.alone_ms)
        lost_ms = max(0, waits.compute_ms - slowest_ms)
        work_ms = min(waits.work_ms, lost_ms)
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
            buckets=BucketShares(waits.overlap_ms / slowest_ms, job.last_bucket_share),
            shares=self._shares,
        )
        share = 1.0
        if running is Method.BFLOAT16:
            share = self._shares.bfloat16 if self._shares else 0.5
        ms_per_mb = _engine.ms_per_mb_from_wait(times, waits.wait_ms, share)
        return dataclasses.replace(times, ms_per_mb=ms_per_mb)

    def _verdict(self, waits: Waits, job: StageJob, running: Method) -> _Verdict:
        times = self._measurement(waits, job, running)
        if job.is_on_one_machine:
            times = dataclasses.replace(times, node=len(job.node) * [0])
        candidates = _engine.candidates_of_auto(times, job.model, job.recipe)
        if running is Method.BFLOAT16:  # It does not return to exact all-reduce.
            candidates = candidates[1:]
        chosen, predictions = _engine.choose_method(times, candidates)
        best = max(one.speedup for one in predictions if one.timetable is None)
        return _Verdict(predictions[0], predictions[chosen], best)
