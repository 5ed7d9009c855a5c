"""The job of goodput.py as a plain training loop."""

import contextlib
import os

import starling
import torch

from tests.peers.payoff.goodput_case import Case, given_settings
from tests.peers.payoff.goodput_job import BATCH, MarkedNet, SiteJob

_HAND_TUNED_INTERVAL = 32


class Job(SiteJob):
    """Trains with starling.DataParallel and its steps()."""

    def __init__(self, case: Case, site: int) -> None:
        super().__init__(case, site)
        self.batch = BATCH
        self.adds_tokens = case.setting in ("best", "guide", *given_settings(case.args))
        if case.is_hand_tuned and case.has_slow_site:
            self.overrides["train.sync_seconds"] = (_HAND_TUNED_INTERVAL - 0.5) * case.step_seconds

    def train(self, net: MarkedNet) -> object:
        case = self.case
        model = net
        if case.method:
            model = starling.DataParallel(net, method=case.method, **self.starling_options())
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        total = case.total_steps
        steps = model.steps(total, idle_steps=True) if case.method else range(total)
        previous = None
        for step in steps:
            for _ in range(self.args.accumulate):
                model(torch.zeros(self.batch))["loss"].backward()
            self.before_update(model)
            optimizer.step()
            self.after_update(step + 1)
            optimizer.zero_grad()
            if self._evaluates_after(step):
                self._evaluate_and_save(net, model, optimizer, self._needs_average())
            elif self._has_idled_through_evaluation(previous, step):
                # Goodput credits every site with the pause, so this one makes up for it alone.
                self._evaluate_and_save(net, model, optimizer, averages=False)
            previous = step
        if case.method:
            model.average()
        return model

    def _evaluates_after(self, step: int) -> bool:
        return self.case.evaluates and (step + 1) % self.args.eval_every == 0

    def _has_idled_through_evaluation(self, previous: int | None, step: int) -> bool:
        if self.case.method != "auto" or previous is None:
            return False
        return any(self._evaluates_after(idle) for idle in range(previous + 1, step))

    def _needs_average(self) -> bool:
        if self.case.is_hand_tuned:
            return self.args.eval_every % _HAND_TUNED_INTERVAL != 0
        return self.case.method is not None

    def _evaluate_and_save(
        self,
        net: MarkedNet,
        model: torch.nn.Module,
        optimizer: torch.optim.Optimizer,
        averages: bool,
    ) -> None:
        weights = model.averaged() if averages else contextlib.nullcontext()
        with weights, torch.no_grad():
            net(torch.zeros(1))
        torch.save([model.state_dict(), optimizer.state_dict()], f"{os.getpid()}.pt")
