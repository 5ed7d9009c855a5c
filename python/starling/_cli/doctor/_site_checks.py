"""Checks a site on this job's GPUs against a site on the host.

Both receive the same two messages in each turn, so their outer states must have the same bits.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import NamedTuple

import torch
import torch.distributed as dist

from starling._cli.doctor import _site_run
from starling._cli.doctor._late_copies import LateCopies
from starling._cli.doctor._loopback import Loopback
from starling._cli.doctor._site_run import INTERVAL, STEPS, RunSettings, SiteResult
from starling._cli.doctor._verdict import FAILED, OK, SKIPPED, Verdict, count_unequal
from starling._loop._data_parallel import DataParallel

# The sites' gradients are equally large, so each should learn equally much from the other.
_MOST_IMBALANCE = 0.1
# Four bits err by 0.108 of the norm of what they send.
_MOST_AVERAGE_ERROR = 0.12
_MORE_THAN_ANY_GPU = 1 << 50  # bytes


class _SiteResults(NamedTuple):
    """Those of the two sites of a run."""

    gpu: SiteResult
    host: SiteResult


def _unequal_state(outcomes: _SiteResults) -> str | None:
    gpu, host = outcomes
    vectors = {
        "outer model": (gpu.outer_model, host.outer_model),
        "outer momentum": (gpu.outer_momentum, host.outer_momentum),
    }
    for name, (on_gpu, on_host) in vectors.items():
        if count := count_unequal(on_gpu, on_host):
            return f"the {name} differs from the host's in {count:,} of {len(on_gpu):,} values"
        if not (on_gpu.isfinite().all() and on_gpu.any()):
            return f"the {name} is zero or not finite"
    return None


def _progress_along(site: int, outcome: SiteResult) -> torch.Tensor:
    """Returns how far the weights of `outcome` have followed the gradients of `site`."""
    change = _site_run.initial_weights() - outcome.averages.own
    return change.dot(_site_run.mean_gradient(site))


def _imbalance(outcomes: _SiteResults) -> str | None:
    """The states also agree if the GPU encodes wrongly, or if its weights miss the outer steps."""
    ratio = float(_progress_along(1, outcomes.gpu) / _progress_along(0, outcomes.host))
    if abs(ratio - 1) <= _MOST_IMBALANCE:
        return None
    return f"the GPU learns {ratio:.2f} times as much from the host as the host from it"


def _judge_state(outcomes: _SiteResults, places: list[bool], success: str) -> Verdict:
    """`places` says after each of the run's intervals whether the state must be on the GPU."""
    found = outcomes.gpu.is_on_gpu[INTERVAL - 1 :: INTERVAL]
    for interval, (is_on_gpu, expected) in enumerate(zip(found, places, strict=True), 1):
        if is_on_gpu != expected:
            place = "on the GPU" if is_on_gpu else "on the host"
            return Verdict(FAILED, f"the state is wrongly {place} after step {interval * INTERVAL}")
    if problem := _unequal_state(outcomes) or _imbalance(outcomes):
        return Verdict(FAILED, problem)
    return Verdict(OK, success)


def _judge_average(outcomes: _SiteResults) -> Verdict:
    _, exact, compressed = outcomes.gpu.averages
    if count := count_unequal(compressed, outcomes.host.averages.compressed):
        return Verdict(FAILED, f"it differs from the host's in {count:,} of {len(exact):,} values")
    if torch.equal(compressed, exact):
        return Verdict(FAILED, "the sites have sent their whole weights")
    largest = max(float((one.averages.own - one.outer_model).norm()) for one in outcomes)
    error = float((compressed - exact).norm()) / largest
    status = OK if error <= _MOST_AVERAGE_ERROR else FAILED
    return Verdict(status, f"the host's bits, {error:.2f} of a local change from the exact average")


class SiteChecks:
    """Each public method is a check, which all processes of a job on one machine make together."""

    def __init__(self, loopback: Loopback, device: torch.device) -> None:
        self._loopback = loopback
        self._device = device
        self._lanes = dist.get_world_size()

    def _run(
        self,
        setup: RunSettings,
        offload: bool | None,
        before_step: Callable[[int], None] = lambda _: None,
    ) -> _SiteResults:
        def steps(model: DataParallel) -> Iterator[int]:
            for step in self._loopback.steps(model, STEPS):
                before_step(step)
                yield step

        work = functools.partial(_site_run.train_as_partner, setup)
        with self._loopback.run(work, setup.lanes) as site:
            outcome = _site_run.train(setup, site, self._device, offload, steps)
        return _SiteResults(outcome, self._loopback.result())

    def _outer_steps(self, setup: RunSettings, offload: bool = False) -> Verdict:
        outcomes = self._run(setup, offload)
        success = f"{len(outcomes.gpu.outer_model):,} values have the host's bits"
        return _judge_state(outcomes, 3 * [not offload], success)

    def float32_state(self) -> Verdict:
        return self._outer_steps(RunSettings(self._lanes, has_bfloat16_state=False))

    def bfloat16_state(self) -> Verdict:
        return self._outer_steps(RunSettings(self._lanes))

    def bfloat16_weights(self) -> Verdict:
        return self._outer_steps(RunSettings(self._lanes, weight_type=torch.bfloat16))

    def offloaded_state(self) -> Verdict:
        return self._outer_steps(RunSettings(self._lanes), offload=True)

    def pinned_messages(self) -> Verdict:
        if self._device.type != "cuda":
            return Verdict(SKIPPED, "messages are pinned only under CUDA")
        with LateCopies(self._device) as late:
            outcomes = self._run(RunSettings(self._lanes), offload=False)
        if not (late.copies_to_host and late.copies_to_gpu):
            return Verdict(FAILED, "the messages do not pass through pinned memory")
        copies = late.copies_to_host + late.copies_to_gpu
        return _judge_state(outcomes, 3 * [True], f"the host's bits, with {copies} delayed copies")

    def state_move(self) -> Verdict:
        if self._device.type != "cuda" or torch.cuda.get_allocator_backend() != "native":
            return Verdict(SKIPPED, "the state moves only under CUDA's native allocator")

        def fail_an_allocation(step: int) -> None:
            if step == 2 * INTERVAL:
                with contextlib.suppress(torch.cuda.OutOfMemoryError):
                    torch.empty(_MORE_THAN_ANY_GPU, dtype=torch.uint8, device=self._device)

        torch.cuda.reset_peak_memory_stats(self._device)  # Earlier checks are not this job's peak.
        outcomes = self._run(RunSettings(self._lanes), offload=None, before_step=fail_an_allocation)
        success = "the host's bits, after a move to the GPU and back"
        return _judge_state(outcomes, [True, True, False], success)

    def compressed_average(self) -> Verdict:
        return _judge_average(self._run(RunSettings(self._lanes), offload=False))
