"""The part of a site's job in goodput.py that all training loops share."""

import contextlib
import json
import os
import time
from pathlib import Path
from typing import Any

import torch
import torch._dynamo  # Optimizers import it, which is slow and so must precede the forks.
import torch.distributed as dist
from starling import DataParallel

from tests.peers.payoff import network
from tests.peers.payoff.emulated_gpu import EmulatedGpu, blocked_seconds
from tests.peers.payoff.goodput_case import (
    LAYER_SIDE,
    PAUSE_STEPS,
    Average,
    Case,
    Pass,
    SiteRecord,
    Update,
)
from tests.peers.payoff.sites import site_folder

BATCH = 10
_SLOW_SITE = 1
_JOINER = 2
_WEAKEST_MARK = 0.01
_WARMED_UP = Path("warm")


class MarkedNet(torch.nn.Module):
    """A model in which each pass raises one weight, its mark."""

    def __init__(self, job: "SiteJob") -> None:
        super().__init__()
        self.job = job
        self.layers = torch.nn.ParameterList(
            torch.zeros(LAYER_SIDE, LAYER_SIDE) for _ in range(job.args.layers)
        )

    def forward(self, x: torch.Tensor, labels: Any = None) -> dict[str, torch.Tensor]:
        job = self.job
        if not torch.is_grad_enabled():
            job.emulate_evaluation()
            return {"loss": torch.zeros(())}
        mark = job.emulate_pass(len(x))
        layer, offset = divmod(mark, LAYER_SIDE**2)
        needs_all_gradients = job.args.processes > 1 or not job.case.method  # as DDP does
        used = range(len(self.layers)) if needs_all_gradients else [layer]
        terms = [self.layers[index].view(-1)[offset] * float(index == layer) for index in used]
        return {"loss": -sum(terms)}


class SiteJob:
    """One process of a site. A subclass has the training loop."""

    def __init__(self, case: Case, site: int) -> None:
        self.case = case
        self.args = case.args
        self.site = site
        slowness = case.args.slowness if case.has_slow_site and site == _SLOW_SITE else 1
        self.batch = round(BATCH / slowness) if case.is_hand_tuned else BATCH
        self.adds_tokens = case.is_hand_tuned
        self.overrides: dict[str, Any] = {"min_workers": 2}
        self._gpu = EmulatedGpu(case.step_seconds, slowness)
        self._record = SiteRecord(speed=1 / slowness)
        self._update_begin = 0.0
        self._blocked_before_update = 0.0
        self._blocked_after_update = 0.0
        self._kept_open: object = None

    def train(self, net: MarkedNet) -> object:
        """Returns the object that holds the site's connections."""
        raise NotImplementedError

    def run(self, rank: int) -> SiteRecord | None:
        self._init_process_group(rank)
        net = MarkedNet(self)
        while self.site == _JOINER and not _WARMED_UP.exists():
            time.sleep(self.case.step_seconds)
        self._kept_open = self.train(net)
        record = self._record
        record.end = time.monotonic()
        weights = torch.cat([layer.detach().view(-1) for layer in net.layers])
        marks = [self._mark(number) for number in range(len(record.passes))]
        record.is_in_model = (weights[marks] > _WEAKEST_MARK).tolist()
        record.checksum = float(weights.sum())
        return record if rank == 0 else None

    def _init_process_group(self, rank: int) -> None:
        size = self.args.processes
        os.environ.update(
            RANK=str(rank),
            LOCAL_RANK=str(rank),
            WORLD_SIZE=str(size),
            LOCAL_WORLD_SIZE=str(size),
            MASTER_ADDR="127.0.0.1",
            MASTER_PORT="1",
        )
        store = f"file://{Path.cwd()}/group{self.site}"
        dist.init_process_group("gloo", store, rank=rank, world_size=size)

    def starling_options(self) -> dict[str, Any]:
        overrides = dict(self.overrides)
        for assignment in self.case.assignments:
            path, _, value = assignment.partition("=")
            with contextlib.suppress(ValueError):
                value = json.loads(value)
            overrides[path] = value
        return {"site": site_folder(self.site), "set": overrides}

    def dataset(self, examples_per_process: int) -> list[dict[str, torch.Tensor]]:
        example = {"x": torch.zeros(1), "labels": torch.zeros(1)}
        return [example] * (examples_per_process * self.args.processes)

    def _mark(self, number: int) -> int:
        """Scatters the marks over the model, and so over its fragments and tiles."""
        return (3 * number + self.site + 1) * 324_031 % (self.case.model_bytes // 4)

    def emulate_pass(self, examples: int) -> int:
        """Returns the index of the weight that this pass marks."""
        mark = self._mark(len(self._record.passes))
        tokens = examples / BATCH / self.args.accumulate
        begin = time.monotonic()
        self._gpu.compute(tokens)
        self._record.passes.append(Pass(begin, time.monotonic(), tokens))
        return mark

    def emulate_evaluation(self) -> None:
        waited = blocked_seconds() - self._blocked_after_update
        self._record.averages.append(Average(time.monotonic(), waited))
        self._gpu.compute(PAUSE_STEPS)

    def before_update(self, model: DataParallel) -> None:
        if self.adds_tokens:
            model.add_tokens(self.batch * self.args.accumulate)
        self._update_begin = time.monotonic()
        self._blocked_before_update = blocked_seconds()

    def after_update(self, steps_made: int) -> None:
        self._blocked_after_update = blocked_seconds()
        self._record.updates[steps_made] = Update(
            begin=self._update_begin,
            end=time.monotonic(),
            waited=self._blocked_after_update - self._blocked_before_update,
            processor_seconds=time.process_time(),
            bytes_sent=network.bytes_sent(),
        )
        if steps_made >= self.args.warm and not _WARMED_UP.exists():
            _WARMED_UP.touch()
