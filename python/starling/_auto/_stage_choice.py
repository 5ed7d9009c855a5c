"""Decides from the waits of all-reduce which width method="auto" takes, or that it leaves them.

Under an all-reduce that is not quantized, the waits give the link's rate, and a probe confirms it.
Quantized messages hardly wait, so from then on only probes tell how the link changes.
"""

import dataclasses
import math
from collections.abc import Callable
from typing import NamedTuple

from starling import _engine
from starling._auto._choice import BucketShares, LocalSteps, Measurement, ModelSize
from starling._auto._probe import LinkTiming
from starling._auto._stage_report import StageReport
from starling._auto._wait_review import WaitReview, Waits, WindowKind
from starling._base._step_times import StepTimes
from starling._method.plan._stages import Method, Stage

_METHODS = {
    _engine.EXACT_METHOD: Method.EXACT,
    _engine.BFLOAT16_METHOD: Method.BFLOAT16,
    _engine.RECIPE_METHOD: Method.NODES,
}
# Processor time alone is no reason to send less: the wait or the transfer must have this share.
_LEAST_WAIT = 1 - _engine.MOST_TIME_OF_NARROWER
_LEAST_TRANSFER = 0.3
_CLEAR_GAIN = 1.5  # as a factor on the speed-up
_WAIT_GROWTH = 2  # The probe is repeated once the wait has grown by this factor.
_MOST_WAIT_OVER_LINK = 2  # The rest of a wait is put down to the processor.

# While gradients are quantized, probes take at most this share of the time.
_SHARE_OF_PROBES = 1 / 400
_LEAST_MS_BETWEEN_PROBES = 1e4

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
    may_merge_buckets: bool
    may_quantize: bool
    run_steps: int
    allows_local_steps: bool
    is_in_join: bool  # Local steps cannot begin there.


class ProbeResult(NamedTuple):
    """What the processes find out together before they leave a stage."""

    link: LinkTiming
    node_time_share: float
    obstacle: str  # why the script could not follow a change to local steps, if so
    spent_ms: float


def _stage_of(prediction: _engine.MethodPrediction, step: int) -> Stage:
    if prediction.bits:
        return Stage(step, Method.QUANTIZED, bits=prediction.bits, bucket_mb=prediction.bucket_mb)
    return Stage(step, _METHODS[prediction.method])


class _Verdict(NamedTuple):
    """The predictions for the running method and for the chosen one, which may be the same."""

    running: _engine.MethodPrediction
    chosen: _engine.MethodPrediction
    chosen_width: _engine.MethodPrediction  # if there were no local steps
    is_wider: bool  # The chosen one sends more.

    @property
    def gain(self) -> float:
        return self.chosen.speedup / self.running.speedup

    @property
    def stays(self) -> bool:
        return self.chosen.method == self.running.method

    def without_local_steps(self) -> "_Verdict":
        return self._replace(chosen=self.chosen_width)


class StageChooser:
    """Judges the waits. All processes give it the same numbers, and so decide alike."""

    def __init__(self, processes: int, report: StageReport) -> None:
        self._review = WaitReview(processes)
        self._report = report
        self._probed: ProbeResult | None = None
        self._ms_since_probe = 0.0
        self._is_provisional = False  # The running width is from the very first, slow steps.
        self._usual_wait_ms = math.inf  # at that probe, or just after a change since
        # These can be measured only before gradients are quantized.
        self._buckets: BucketShares | None = None
        self._exact_work_ms = 0.0
        self._rate_over_probe = 1.0
        # It outlasts a return to more bits, which the estimate alone would undo again and again.
        self._quantized_excess_ms = 0.0
        self.has_postponed_local_steps = False  # until join() ends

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
        running: Stage,
        step: int,
        probe: Callable[[], ProbeResult],
    ) -> Stage | None:
        """Returns the stage from `step` on, if that is a new one."""
        if waits.kind is WindowKind.LATER:
            self._ms_since_probe += waits.window_ms
        if self._needs_probe(waits, job, running):
            self._probed = probe()
            self._ms_since_probe = 0
            self._usual_wait_ms = math.inf
        if math.isinf(self._usual_wait_ms):
            self._usual_wait_ms = waits.wait_ms
        verdict = self._verdict(waits, job, running)
        if verdict.chosen.timetable is not None and not self._may_leave(verdict, waits, job):
            verdict = verdict.without_local_steps()
        due = self._due_change(verdict, waits, job) if self._probed else None
        if waits.kind is WindowKind.LATER:
            due = self._lasting_change(due, verdict, waits)
        if due is not None and due.chosen.timetable is not None and job.is_in_join:
            self.has_postponed_local_steps = True
            self._report.tell_local_steps_after_join(due.chosen_width, due.chosen)
            verdict = due.without_local_steps()
            due = None if verdict.stays else verdict
        if due is not None:
            self._is_provisional = waits.kind is WindowKind.EARLY
            self._review.restart()
            self._usual_wait_ms = math.inf
            self._report.tell_change(due.running, due.chosen, waits, step)
            return _stage_of(due.chosen, step)
        if waits.kind is WindowKind.FIRST:
            self._report.tell_stay(verdict.running, verdict.gain, waits, job.is_on_one_machine)
        return None

    def _may_leave(self, verdict: _Verdict, waits: Waits, job: StageJob) -> bool:
        """Returns whether the script can make the local steps of `verdict`, and else tells why."""
        if self._probed is None or self.has_postponed_local_steps:
            return False
        if self._probed.obstacle:
            self._report.tell_obstacle(self._probed.obstacle)
            return False
        if not job.allows_local_steps and waits.kind is not WindowKind.EARLY:
            if self._is_link_slow(waits, job, verdict.running):
                self._report.offer_local_steps(verdict.chosen_width, verdict.chosen)
        return job.allows_local_steps

    def _needs_probe(self, waits: Waits, job: StageJob, running: Stage) -> bool:
        has_grown = waits.wait_ms > _WAIT_GROWTH * self._usual_wait_ms
        if running.method is Method.QUANTIZED:
            if self._probed is None or (has_grown and waits.share >= _LEAST_WAIT):
                return True
            pause_ms = max(self._probed.spent_ms / _SHARE_OF_PROBES, _LEAST_MS_BETWEEN_PROBES)
            return self._ms_since_probe >= pause_ms
        if has_grown:
            self._probed = None
        if self._probed is not None:
            return False
        return self._due_change(self._verdict(waits, job, running), waits, job) is not None

    def _due_change(self, verdict: _Verdict, waits: Waits, job: StageJob) -> _Verdict | None:
        if waits.kind is WindowKind.EARLY:
            if verdict.chosen.speedup < _CLEAR_GAIN * verdict.chosen_width.speedup:
                verdict = verdict.without_local_steps()
            if verdict.gain < _CLEAR_GAIN:
                return None
        if verdict.stays:
            return None
        if verdict.is_wider and verdict.chosen.timetable is None:
            return verdict
        return verdict if self._is_link_slow(waits, job, verdict.running) else None

    def _lasting_change(
        self, due: _Verdict | None, verdict: _Verdict, waits: Waits
    ) -> _Verdict | None:
        """A link that has just become slow gets a narrower width first, and local steps later."""
        if due is None:
            self._review.forget_slow_windows()
            self._report.correct(verdict.running, waits)
            return None
        if not due.without_local_steps().stays:
            due = due.without_local_steps()
        is_final = due.chosen.timetable is not None
        return due if self._review.has_lasted(waits, is_final) else None

    def _is_link_slow(self, waits: Waits, job: StageJob, running: _engine.MethodPrediction) -> bool:
        """Before a probe, it may be."""
        if self._probed is None:
            return True
        link = self._probed.link
        item_bytes = running.bits / 8 or job.model.item_bytes
        transfer_ms = waits.reductions * link.ms_per_mb * job.model.parameters * item_bytes / 1e6
        latency_ms = waits.reductions * len(job.bucket_bytes) * link.latency_ms
        if waits.wait_ms > _MOST_WAIT_OVER_LINK * (latency_ms + transfer_ms):
            return False
        return waits.share >= _LEAST_WAIT or transfer_ms >= _LEAST_TRANSFER * waits.compute_ms

    def _measurement(self, waits: Waits, job: StageJob, running: Stage) -> Measurement:
        processes = len(job.node)
        slowest_ms = max(waits.alone_ms)
        lost_ms = max(0, waits.compute_ms - slowest_ms)
        work_ms = min(waits.work_ms, lost_ms)
        reducer_ms = min(waits.reducer_ms, lost_ms - work_ms)
        if running.method is Method.EXACT:
            self._exact_work_ms = work_ms
        if self._buckets is None or running.method is not Method.QUANTIZED:
            self._buckets = BucketShares(
                overlap_share=waits.overlap_ms / slowest_ms,
                sizes=job.bucket_bytes,
                may_merge=job.may_merge_buckets,
            )
        probed = self._probed
        keeps_buckets = probed is not None and bool(probed.obstacle)  # It may hold on to the DDP.
        times = Measurement(
            step_ms=waits.alone_ms,
            overhead_ms=lost_ms - work_ms - reducer_ms,
            reducer_ms=reducer_ms,
            all_reduce_work_ms=self._exact_work_ms,
            may_idle=processes * [False],
            node=processes * [0] if job.is_on_one_machine else job.node,
            latency_ms=min(probed.link.latency_ms, waits.wait_ms) if probed else 0,
            ms_per_mb=0,
            model_mb=waits.reductions * job.model.parameters * job.model.item_bytes / 1e6,
            run_steps=job.run_steps,
            buckets=self._buckets._replace(may_merge=False) if keeps_buckets else self._buckets,
            node_time_share=probed.node_time_share if probed else 0,
        )
        return dataclasses.replace(times, ms_per_mb=self._ms_per_mb(times, waits, job, running))

    def _ms_per_mb(self, times: Measurement, waits: Waits, job: StageJob, running: Stage) -> float:
        share = 2 / job.model.item_bytes if running.method is Method.BFLOAT16 else 1
        from_wait = _engine.ms_per_mb_from_wait(times, waits.wait_ms, share)
        if self._probed is None:
            return from_wait
        ring_passes = 2 - 2 / len(job.node)
        of_probe = self._probed.link.ms_per_mb / ring_passes
        if running.method is Method.QUANTIZED:
            return max(self._rate_over_probe, 1) * of_probe
        self._rate_over_probe = min(from_wait / of_probe, _MOST_WAIT_OVER_LINK)
        return self._rate_over_probe * of_probe

    def _verdict(self, waits: Waits, job: StageJob, running: Stage) -> _Verdict:
        times = self._measurement(waits, job, running)
        candidates = _engine.candidates_of_auto(times, job.model, job.recipe)
        if not job.may_quantize:
            candidates = [one for one in candidates if not one.predict(times).bits]
        predictions = [candidate.predict(times) for candidate in candidates]
        widths = [(one.method, one.bits) for one in (_stage_of(one, 0) for one in predictions)]
        width = running.method, running.bits
        index = widths.index(width) if width in widths else 0
        # What the prediction lacks of the wait, any method would have to wait too.
        unexplained_ms = max(0, waits.wait_ms - predictions[index].wait_ms)
        work_ms = waits.compute_ms - max(waits.alone_ms) - times.overhead_ms - times.reducer_ms
        estimated = dataclasses.replace(times, overhead_ms=times.overhead_ms + unexplained_ms)
        if running.bits:
            self._quantized_excess_ms = work_ms - predictions[index].work_ms
        times = dataclasses.replace(estimated, quantized_excess_ms=self._quantized_excess_ms)
        favoured = 0 if self._is_provisional and waits.kind is WindowKind.FIRST else index
        chosen, predictions = _engine.choose_method(times, candidates, favoured)
        of_all_reduce = candidates[: sum(one.timetable is None for one in predictions)]
        chosen_width, _ = _engine.choose_method(times, of_all_reduce, favoured)
        # The work of local steps is only estimated, so they must also beat the others' estimates.
        if _engine.choose_method(estimated, candidates, favoured)[0] < len(of_all_reduce):
            chosen = chosen_width
        return _Verdict(
            running=predictions[index],
            chosen=predictions[chosen],
            chosen_width=predictions[chosen_width],
            is_wider=chosen_width < index,
        )
