"""Draws the mishaps of three weeks into a short run of two labs, under auto and the Trainer.

    PYTHON python/release_tests/three_weeks.py SEED...

Nothing acts but the requeuing of a job that has met its time limit. A job that fails fails the run.
"""

import functools
import json
import math
import os
import random
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import site_jobs
import starling.hf
import torch
import torch.distributed as dist
import transformers
import unreliable_relay
import workers
from framework_jobs import as_under_torchrun
from site_jobs import is_said, say, until
from starling._auto import _window
from transformers.trainer_utils import get_last_checkpoint

_WIDTH = 128
_BATCH = 16
_RATE = 0.02
_TRUTH = 0.1 * torch.randn(_WIDTH, _WIDTH, generator=torch.Generator().manual_seed(0))
_BAD_SCALES = math.nan, math.inf, 1e3, 1e6
# Later steps are slow until the events are over, so that no lab misses the end.
_EVENTFUL_SHARE = 0.8
_EVENTS = "time_limit", "cut_checkpoint", "slow_link", "slow_site", "relay_restart", "full_relay"


class Scenario(NamedTuple):
    """The size of a run. Each kind of event happens once in each round."""

    seed: int
    steps: int = 2000
    rounds: int = 2
    step_seconds: float = 0.05
    window_seconds: float = 1
    private_features: int = 0  # that only one lab's inputs have

    def bad_batches(self, site: int) -> dict[int, float]:
        """Returns the scale of the inputs by step."""
        generator = random.Random(2 * self.seed + site)
        steps = generator.sample(range(20, int(_EVENTFUL_SHARE * self.steps)), len(_BAD_SCALES))
        return dict(zip(steps, _BAD_SCALES, strict=True))


class Outcome(NamedTuple):
    """What `run` has found."""

    loss: float
    loss_alone: float
    history: dict[str, Any]


class Model(torch.nn.Module):
    """A regression with noisy targets, whose batches follow from the site and the step."""

    def __init__(self, scenario: Scenario, site: int, has_bad_batches: bool = True) -> None:
        super().__init__()
        torch.manual_seed(0)
        self.layer = torch.nn.Linear(_WIDTH, _WIDTH, bias=False)
        self.step = 0
        self._site = site
        self._bad_batches = scenario.bad_batches(site) if has_bad_batches else {}
        self._lacking = slice(site, 2 * scenario.private_features, 2)

    def forward(self, labels: object = None) -> dict[str, torch.Tensor]:
        if not self.training:
            return {"loss": self.test_loss()}
        generator = torch.Generator().manual_seed(2 * self.step + self._site)
        inputs, noise = torch.randn(2, _BATCH, _WIDTH, generator=generator)
        inputs[:, self._lacking] = 0
        outputs = self.layer(self._bad_batches.get(self.step, 1) * inputs)
        return {"loss": (outputs - inputs @ _TRUTH.T - noise).square().mean()}

    def test_loss(self) -> torch.Tensor:
        return (self.layer.weight - _TRUTH).square().sum(1).mean()

    def optimizers(
        self, steps: int
    ) -> tuple[torch.optim.Optimizer, torch.optim.lr_scheduler.LambdaLR]:
        optimizer = torch.optim.Adam(self.parameters(), _RATE)
        return optimizer, torch.optim.lr_scheduler.LambdaLR(
            optimizer, lambda step: 1 - step / steps
        )


def _train_in_loop(net: Model, total: int, history: object = None) -> None:
    optimizer, scheduler = net.optimizers(total)
    wrapper = (
        starling.DataParallel(net, method="auto", set={"faults": history}) if history else None
    )
    for net.step in wrapper.steps(total, share=[scheduler]) if wrapper else range(total):
        if wrapper:
            wrapper.add_tokens(1)
        (wrapper or net)()["loss"].backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
    if wrapper:
        wrapper.average()


def _job(scenario: Scenario, site: int, folder: str) -> tuple[torch.Tensor, dict[str, Any]]:
    as_under_torchrun()
    _window._SHORTEST_SECONDS = scenario.window_seconds
    net = Model(scenario, site)

    def before_forward(*_: object) -> None:
        assert trainer.starling is not None
        net.step = trainer.state.global_step
        slowness = 3 if is_said(f"slow{site}") else 1
        if net.step > _EVENTFUL_SHARE * scenario.steps and not is_said("calm"):
            slowness = 30
        time.sleep(slowness * scenario.step_seconds)
        if trainer.starling.members == [0, 1]:
            say(f"together{site}")

    net.register_forward_pre_hook(before_forward)
    arguments = transformers.TrainingArguments(
        f"disk{site}",
        max_steps=scenario.steps,
        per_device_train_batch_size=1,
        eval_strategy="steps",
        eval_steps=100,
        save_steps=100,
        save_total_limit=2,
        enable_jit_checkpoint=True,
        prediction_loss_only=True,
        max_grad_norm=0,
        use_cpu=True,
        ddp_backend="gloo",
        disable_tqdm=True,
    )
    rows = scenario.steps * [{"labels": 0}]
    optimizers = net.optimizers(scenario.steps)
    trainer = starling.hf.Trainer(
        net, arguments, None, rows, rows[:1], optimizers=optimizers, method="auto", site=folder
    )
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(get_last_checkpoint(f"disk{site}"))
    assert trainer.starling is not None
    return net.layer.weight.detach(), trainer.starling.history


class Labs:
    """The jobs of two labs, and what can befall them."""

    def __init__(
        self, scenario: Scenario, sites: site_jobs.Sites, relay: unreliable_relay.Relay
    ) -> None:
        self._scenario = scenario
        self._sites = sites
        self._relay = relay
        self._random = random.Random(scenario.seed)
        self._jobs = ["a", "b"]
        for site in range(2):
            self._submit(site)

    def _submit(self, site: int) -> None:
        self._jobs[site] += "+"
        job = functools.partial(_job, self._scenario, site, self._sites.folder(site))
        self._sites.start(self._jobs[site], 1, job)

    def _let_windows_pass(self, windows: float) -> None:
        time.sleep(self._random.uniform(1, 1.5) * windows * self._scenario.window_seconds)

    def _await_both(self) -> None:
        for site in 0, 1, 0, 1:
            Path(f"together{site}.said").unlink(missing_ok=True)
            until(functools.partial(is_said, f"together{site}"))

    def _stop(self, site: int) -> None:
        self._sites.signal(self._jobs[site], signal.SIGTERM)
        self._sites.results(self._jobs[site])

    def time_limit(self, site: int) -> None:
        self._stop(site)
        self._submit(site)

    def cut_checkpoint(self, site: int) -> None:
        self._stop(site)
        file = self._random.choice(sorted(Path(get_last_checkpoint(f"disk{site}")).iterdir()))
        os.truncate(file, self._random.randrange(file.stat().st_size // 2))
        self._submit(site)

    def slow_link(self, _: int) -> None:
        with self._relay.fault("slow"):
            self._let_windows_pass(5)

    def slow_site(self, site: int) -> None:
        say(f"slow{site}")
        self._let_windows_pass(5)
        os.remove(f"slow{site}.said")

    def relay_restart(self, _: int) -> None:
        with self._relay.fault("down"):
            self._let_windows_pass(2)

    def full_relay(self, _: int) -> None:
        with self._relay.fault("full"):
            status = json.loads(self._sites.status("--json"))
        assert status["state"] == "unknown" and status["store_error"], status

    def _events(self) -> Iterator[str]:
        for _ in range(self._scenario.rounds):
            yield from self._random.sample(_EVENTS, len(_EVENTS))

    def results(self) -> list[tuple[torch.Tensor, dict[str, Any]]]:
        self._await_both()
        for event in self._events():
            self._let_windows_pass(1)
            getattr(self, event)(self._random.randrange(2))
            self._await_both()
        say("calm")
        return [self._sites.results(job)[0] for job in self._jobs]


def run(scenario: Scenario) -> Outcome:
    """Asserts that both labs end with one model, which their history replays bitwise."""
    with unreliable_relay.relay() as relay:
        with site_jobs.sites(2, "relay", relay=relay.address) as sites:
            (weights, history), (of_partner, _) = Labs(scenario, sites, relay).results()
    workers.assert_same(weights, of_partner, 0)

    def replay() -> None:
        net = Model(scenario, dist.get_rank())
        _train_in_loop(net, scenario.steps, history)
        workers.assert_same(net.layer.weight.detach(), weights, 0)

    workers.run(2, replay)
    net = Model(scenario, 0, has_bad_batches=False)
    _train_in_loop(net, scenario.steps)
    loss_alone = net.test_loss().item()
    net.layer.weight.data = weights
    return Outcome(net.test_loss().item(), loss_alone, history)


if __name__ == "__main__":
    torch.set_num_threads(1)
    for seed in sys.argv[1:]:
        loss, loss_alone, history = run(Scenario(int(seed)))
        print(
            f"seed {seed}: a loss of {loss:.4f}, against {loss_alone:.4f} alone, after "
            f"{len(history['change'])} changes and {len(history['choice'])} choices",
            flush=True,
        )
        assert loss < loss_alone
