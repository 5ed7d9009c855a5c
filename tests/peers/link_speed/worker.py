"""One worker's model, clock and training loop, which all arms share."""

import time
from collections.abc import Iterable

import torch
from torch import nn

from tests.peers.link_speed.core_probe import CoreProbe
from tests.peers.link_speed.results import Json, Run
from tests.peers.payoff.network import bytes_sent
from tests.peers.payoff.training import Task, evaluate

_START_SHARE = 0.2  # of the steps, which the steady step time leaves out
_LEAST_START_STEPS = 4
_STORED_STEP_TIMES = 15


class Worker:
    """An arm calls `start_clock`, wraps `net`, and calls `train` and its final average."""

    def __init__(self, task: Task, run: Run, rank: int) -> None:
        torch.manual_seed(run.seed)
        self.task = task
        self.run = run
        self.rank = rank
        self.net = task.net()
        self.settings: Json = {}  # what the arm has chosen
        self.details: Json = {}  # what the arm has measured
        self.kept_open: list[object] = []  # what the other worker may need after this one's end
        self.probe = CoreProbe()
        self._rows = task.rows(run.steps, run.seed, rank, has_all=True)
        self._step_ends: dict[int, float] = {}  # by step, since the clock's start
        self._begin = 0.0
        self._processor_begin = 0.0
        self._passes_seconds = 0.0

    def new_optimizer(self, parameters: Iterable[nn.Parameter]) -> torch.optim.Optimizer:
        return self.task.optimizer(parameters, self.run.lr)

    def rate_factor(self, step: int) -> float:
        return self.task.schedule((step + 0.5) / self.run.steps)

    def start_clock(self) -> None:
        self._begin = time.monotonic()
        self._processor_begin = time.process_time()

    def train(
        self,
        model: nn.Module,
        optimizer: torch.optim.Optimizer | None,
        steps: Iterable[int] | None = None,
    ) -> None:
        """Without an optimizer, the model updates itself. `steps` may leave some out."""
        inputs, targets = self.task.train
        for step in range(self.run.steps) if steps is None else steps:
            rows = self._rows[step]
            before_passes = time.thread_time()
            loss = self.task.loss(model(inputs[rows]), targets[rows])
            self.probe.sample()
            loss.backward()
            self._passes_seconds += time.thread_time() - before_passes
            if optimizer is not None:
                for group in optimizer.param_groups:
                    group["lr"] = self.run.lr * self.rate_factor(step)
                optimizer.step()
                optimizer.zero_grad()
            self._step_ends[step] = time.monotonic() - self._begin

    def _steady_step_seconds(self) -> float:
        start_steps = max(_LEAST_START_STEPS, _START_SHARE * self.run.steps)
        first = min(step for step in self._step_ends if step >= start_steps - 1)
        last = max(self._step_ends)
        return (self._step_ends[last] - self._step_ends[first]) / (last - first)

    def stop_clock(self) -> Json:
        """Returns this worker's measurements."""
        seconds = time.monotonic() - self._begin
        ends = list(self._step_ends.items())
        stride = max(1, len(ends) // _STORED_STEP_TIMES)
        return {
            "seconds": seconds,
            "step_seconds": self._steady_step_seconds(),
            "trained_steps": len(ends),
            "average_seconds": seconds - ends[-1][1],
            "processor_seconds": time.process_time() - self._processor_begin,
            "passes_seconds": self._passes_seconds,
            "bytes_sent": bytes_sent(),
            "step_ends": {step: round(end, 3) for step, end in ends[::stride]},
            **self.details,
        }

    def test_loss(self) -> float:
        return evaluate(self.task, self.net)
