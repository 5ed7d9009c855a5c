"""One site's training in loss_over_time.py, with stretched steps and snapshots of the weights."""

import dataclasses
import time
from collections.abc import Iterable
from multiprocessing.synchronize import Barrier
from typing import NamedTuple

import torch
from torch.nn.utils import parameters_to_vector

from tests.peers.payoff.emulated_gpu import EmulatedGpu, blocked_seconds
from tests.peers.payoff.training import Task

_SNAPSHOTS = 24
_BACKWARD_SHARE = 2 / 3  # of a step


class Plan(NamedTuple):
    """What all sites of a run have in common."""

    task: Task
    steps: int
    lr: float
    seed: int
    step_seconds: float  # 0 stretches no step
    start: Barrier
    has_all_sources: bool = True


@dataclasses.dataclass
class Trace:
    """What a site has recorded. Times are seconds since its first step began."""

    step_ends: dict[int, float] = dataclasses.field(default_factory=dict)  # by the steps made
    snapshots: dict[float, torch.Tensor] = dataclasses.field(default_factory=dict)
    end: float = 0
    processor_seconds: float = 0
    passes_seconds: float = 0  # the processor time of the forward and backward passes


class TimedTraining:
    """A site's net and optimizer, and the loop that all arms share."""

    def __init__(self, plan: Plan, site: int, slowness: float) -> None:
        torch.manual_seed(plan.seed)
        self.plan = plan
        self.site = site
        self.net = plan.task.net()
        self.kept_open: list[object] = []  # what a peer may need after this site has ended
        self._gpu = EmulatedGpu(plan.step_seconds, slowness)
        self._trace = Trace()
        self._begin: float | None = None
        self._processor_begin = 0.0

    def new_optimizer(self) -> torch.optim.Optimizer:
        return self.plan.task.optimizer(self.net.parameters(), self.plan.lr)

    def loop(
        self,
        model: torch.nn.Module,
        optimizer: torch.optim.Optimizer,
        steps: Iterable[int],
        overlaps_backward: bool = False,
    ) -> None:
        """Trains in `steps`, which may leave some out.

        With `overlaps_backward`, a wait in the backward pass shortens the next sleep, as if the
        exchange had run during all of that pass.
        """
        plan = self.plan
        task = plan.task
        inputs, targets = task.train
        indices = task.rows(plan.steps, plan.seed, self.site, plan.has_all_sources)
        hidden_steps = 0.0
        for step in steps:
            if self._begin is None:
                self._start_clock()
            optimizer.param_groups[0]["lr"] = plan.lr * task.schedule((step + 0.5) / plan.steps)
            rows = indices[step]
            before_passes = time.thread_time()
            loss = task.loss(model(inputs[rows]), targets[rows])
            self._gpu.compute(1 - hidden_steps)
            before_backward = blocked_seconds()
            loss.backward()
            self._trace.passes_seconds += time.thread_time() - before_passes
            if overlaps_backward and plan.step_seconds:
                waited = blocked_seconds() - before_backward
                hidden_steps = min(waited / plan.step_seconds, _BACKWARD_SHARE)
            optimizer.step()
            optimizer.zero_grad()
            self._record_step(step + 1)

    def _start_clock(self) -> None:
        self.plan.start.wait()
        self._begin = time.monotonic()
        self._processor_begin = time.process_time()
        self._take_snapshot(0.0)

    def _record_step(self, steps_made: int) -> None:
        now = time.monotonic() - self._begin
        self._trace.step_ends[steps_made] = now
        if steps_made * _SNAPSHOTS >= len(self._trace.snapshots) * self.plan.steps:
            self._take_snapshot(now)

    @torch.no_grad()
    def _take_snapshot(self, now: float) -> None:
        self._trace.snapshots[now] = parameters_to_vector(self.net.parameters())

    def finish(self) -> Trace:
        trace = self._trace
        trace.end = time.monotonic() - self._begin
        trace.processor_seconds = time.process_time() - self._processor_begin
        self._take_snapshot(trace.end)
        return trace
