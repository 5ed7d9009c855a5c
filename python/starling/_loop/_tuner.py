"""Times the steps of an all-reduce for cluster/auto_controller.h, and tells what that decides."""

from collections.abc import Callable
from typing import NamedTuple, Protocol

import torch

from starling import _engine
from starling._auto._choice import LocalSteps, ModelSize
from starling._auto._probe import ProbeResult
from starling._auto._regime_report import RegimeReport
from starling._base._step_times import StepTimes
from starling._base.gpu import _kernels, _tile_codec
from starling._ddp._hook import GradientHook
from starling._ddp._wait_meter import WaitMeter
from starling._method.plan._regimes import Method, Regime

# After the first choice, only one step in the shorter of these two spans is measured.
_MS_PER_SAMPLE = 500
_MOST_STEPS_PER_SAMPLE = 32
_BITS_OF_MESSAGE = 2  # for ModelSize

_METHODS = {
    _engine.EXACT_METHOD: Method.EXACT,
    _engine.BFLOAT16_METHOD: Method.BFLOAT16,
    _engine.RECIPE_METHOD: Method.NODES,
}


class AutoJob(NamedTuple):
    """As in cluster/auto_controller.h. The tuner fills in the last four from the hooks."""

    node: list[int]
    may_quantize: bool
    may_merge_buckets: bool = False
    recipe: LocalSteps | None = None
    run_steps: int = 0
    allows_local_steps: bool = False
    is_in_join: bool = False
    model: ModelSize = ModelSize(1, 4, 0, on_gpu=False)
    bucket_bytes: tuple[int, ...] = ()
    bits: int = 0
    is_bfloat16: bool = False


class TunedJob(Protocol):
    """The workers that average their gradients. `gather` and `probe` are collective calls."""

    @property
    def current(self) -> Regime: ...

    def describe(self) -> AutoJob: ...

    def gather(self, row: torch.Tensor) -> torch.Tensor:
        """Returns the table of all workers' rows, which travel between the hosts."""

    def probe(self) -> ProbeResult: ...


def _regime_of(prediction: _engine.MethodPrediction, step: int) -> Regime:
    if prediction.bits:
        return Regime(step, Method.QUANTIZED, bits=prediction.bits, bucket_mb=prediction.bucket_mb)
    return Regime(step, _METHODS[prediction.method])


class AllReduceTuner:
    """Measures each of the first steps, and later a sample if it `adapts`."""

    def __init__(
        self, workers: int, device: torch.device, report: RegimeReport, adapts: bool
    ) -> None:
        self.controller = _engine.AutoController(workers)
        self.meter = WaitMeter(device)
        self.is_measuring = False
        self._device = device
        self._codec_ms = 0.0  # for the whole model, once a GPU has been timed
        self._is_on_gpu = device.type != "cpu"
        self._report = report
        self._adapts = adapts
        self._hooks: list[GradientHook] = []
        self._obstacle = ""  # of the latest probe
        self._steps_per_sample = 1
        self._steps_to_sample = 1

    def watch(self, hooks: list[GradientHook]) -> None:
        """Begins to measure anew, or ends it if there are no `hooks`."""
        self._time_hooks(False)
        self._hooks = hooks
        self.is_measuring = bool(hooks) and (self._adapts or not self.controller.has_chosen)
        self.meter.restart()
        self._steps_per_sample = 1
        self._steps_to_sample = 1
        self._time_hooks(self.is_measuring)

    def _time_hooks(self, is_on: bool) -> None:
        for hook in self._hooks:
            hook.set_meter(self.meter if is_on else None)

    def end_step(
        self, job: TunedJob, steps: int, find_obstacle: Callable[[], str] | None = None
    ) -> Regime | None:
        """Returns the regime that follows the run's first `steps`, if that is a new one.

        All processes call it while `is_measuring`. They call `watch` after a change.
        `find_obstacle` returns why the script could not follow a change to local steps, or "".
        """
        self._steps_to_sample -= 1
        if self._steps_to_sample > 1:
            return None
        self.meter.end_step()
        if self._steps_to_sample == 1:  # That was the begin of the sample.
            self._time_hooks(True)
            return None
        times = self._gather_times(job)
        if (waits := self.controller.add_times(times, self._steps_per_sample)) is not None:
            described = self._describe(job)
            if self.controller.needs_probe(waits, described):
                self._obstacle = find_obstacle() if find_obstacle else ""
                self.controller.add_probe(self._probe(job), bool(self._obstacle))
                if self._is_on_gpu and described.may_quantize and not self._codec_ms:
                    self._time_codec(job)
                    described = self._describe(job)
            decision = self.controller.decide(waits, described)
            self._report.tell_decision(decision, waits, steps, self._obstacle)
            if decision.changes:
                return _regime_of(decision.best, steps)
        self._plan_sample(max(one.period_ms for one in times))
        return None

    def _count_entries(self) -> int:
        return max(1, sum(size.entries for hook in self._hooks for size in hook.bucket_sizes))

    def _gather_times(self, job: TunedJob) -> list[StepTimes]:
        own = self.meter.take_oldest(self._count_entries())
        table = job.gather(torch.tensor(own, dtype=torch.float64, device="cpu"))
        return [StepTimes(*row) for row in table.tolist()]

    def _probe(self, job: TunedJob) -> ProbeResult:
        return job.probe()

    def _time_codec(self, job: TunedJob) -> None:
        entries = self._count_entries()
        own_ms = entries * _tile_codec.ms_per_entry(self._device, entries)
        self._codec_ms = float(job.gather(torch.tensor([own_ms], device="cpu")).max())

    def _describe(self, job: TunedJob) -> AutoJob:
        buckets = [size for hook in self._hooks for size in hook.bucket_sizes]
        entries = self._count_entries()
        bucket_bytes = tuple(bucket.bytes for bucket in buckets) or (4,)
        codec = _kernels.host_codec(_BITS_OF_MESSAGE)
        message_bytes = sum(codec.bytes(bucket.tensors, False) for bucket in buckets)
        model = ModelSize(
            entries,
            sum(bucket_bytes) / entries,
            message_bytes / 1e6,
            self._is_on_gpu,
            self._codec_ms,
        )
        return job.describe()._replace(
            model=model,
            bucket_bytes=bucket_bytes,
            bits=job.current.bits,
            is_bfloat16=job.current.method is Method.BFLOAT16,
        )

    def _plan_sample(self, period_ms: float) -> None:
        has_chosen = self.controller.has_chosen
        if has_chosen and not self._adapts:
            self.watch([])
            return
        if has_chosen and period_ms > 0:  # A GPU may not have made the step yet.
            steps = int(_MS_PER_SAMPLE / period_ms)
            self._steps_per_sample = min(max(steps, 1), _MOST_STEPS_PER_SAMPLE)
        self._steps_to_sample = self._steps_per_sample
        if self._steps_per_sample > 1:
            self.meter.pause()
            self._time_hooks(False)
        else:  # Choosing takes milliseconds, which would make all gains seem smaller.
            self.meter.begin_step()
