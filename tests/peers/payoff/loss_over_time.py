"""Measures the test loss over wall time, for one site alone and for two on a slow link.

    PYTHON -m tests.peers.payoff.loss_over_time --data=DATA --figure=loss_over_time.svg

It needs root and iproute2. The arms run side by side, each in network namespaces of its own. They
train the tiny GPT, with steps that are stretched by sleeping as in goodput.py. Sending the float32
model takes 21.3 steps, as with 1 B parameters, 500 Mbit/s and steps of 3 s.

All arms have the same budget of wall time. It runs from the first step to the end of the final
average. A pilot run finds how many steps of each arm fit, and the schedule ends with them. The site
alone has its own best learning rate. All others have the best one of all-reduce on a free link.
The curves show site 0's own weights, which are evaluated after the run.

DDP may hide its exchange behind two thirds of a step. PowerSGD compresses these narrow matrices
far less than those of a large model, and headers weigh more on all arms' small messages.
"""

import argparse
import atexit
import contextlib
import functools
import gc
import importlib.util
import json
import tempfile
import time
from pathlib import Path
from typing import Any, NamedTuple

from torch.nn.utils import vector_to_parameters

from tests.peers.payoff import loss_report
from tests.peers.payoff.arms import ARMS, Arm
from tests.peers.payoff.network import Network, exit_for_lack_of, steps_to_send
from tests.peers.payoff.sites import FORK, Sites
from tests.peers.payoff.tasks import Text, add_data_flag
from tests.peers.payoff.timed_training import Plan, TimedTraining, Trace
from tests.peers.payoff.training import Task, configure_torch, evaluate, search_rates

_SEND_STEPS = steps_to_send(billions=1, mbit=500, step_seconds=3)
_TUNING_SEEDS = (97, 98, 99)
_PILOT_SEED = 0


class WiderText(Text):
    """The tiny GPT, wide enough that a one-bit message fills several packets."""

    width = 64
    rates = {1: 0.007, 2: 0.01}  # where the search begins


class Outcome(NamedTuple):
    """One run of an arm."""

    traces: list[Trace]  # by site
    log: str  # of site 0

    @property
    def seconds(self) -> float:
        return max(trace.end for trace in self.traces)


class Testbed:
    """Runs the arms side by side, each on its own network."""

    def __init__(self, task: Task, rates: dict[int, float], step_seconds: float) -> None:
        self._task = task
        self._rates = rates
        self._step_seconds = step_seconds
        model_bytes = sum(tensor.nbytes for tensor in task.net().parameters())
        self._bytes_per_second = model_bytes / (_SEND_STEPS * step_seconds)

    def run(self, steps: dict[Arm, int], seed: int) -> dict[Arm, Outcome]:
        # No arm's start-up may take the processor from another's timed steps.
        start = FORK.Barrier(sum(arm.sites for arm in steps))
        with contextlib.ExitStack() as stack:
            running = {}
            for arm, count in steps.items():
                lr = self._rates[arm.sites]
                plan = Plan(self._task, count, lr, seed, self._step_seconds, start)
                running[arm] = self._start(arm, plan, stack)
            while not all(sites.have_ended(arm.sites) for arm, sites in running.items()):
                for sites in running.values():
                    sites.check_alive()
                time.sleep(0.2)
            outcomes = {}
            for arm, sites in running.items():
                traces = [sites.result(site) for site in range(arm.sites)]
                outcomes[arm] = Outcome(traces, sites.log(0))
            return outcomes

    def _start(self, arm: Arm, plan: Plan, stack: contextlib.ExitStack) -> Sites:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="loss"))
        timeout = 60 + 4 * self._task.steps * self._step_seconds
        sites = Sites(Network(arm.sites, self._bytes_per_second), Path(folder), timeout)
        stack.callback(sites.close)
        if arm.uses_starling:
            sites.write_site_folders(arm.sites)
        for site, slowness in enumerate(arm.slowness):
            training = TimedTraining(plan, site, slowness)
            sites.start(site, functools.partial(arm.run, training))
        return sites


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("--arms", nargs="+", choices=ARMS, default=list(ARMS))
    add("--seeds", nargs="+", type=int, default=[1, 2, 3])
    add("--budget", type=int, default=512, help="the wall time, in steps of one site alone")
    add("--ms", type=float, default=80, help="a step here; raise it on a busy machine")
    add("--rates", nargs=2, type=float, metavar=("ALONE", "OTHERS"), help="in place of a search")
    add("--results", type=Path, default="loss_over_time.json")
    add("--figure", type=Path, help="the SVG file to draw, which needs matplotlib")
    add("--table", action="store_true", help="train nothing, and report what --results holds")
    return parser.parse_args()


def best_rate(task: Task, workers: int) -> float:
    losses = search_rates(task, workers, _TUNING_SEEDS)
    return min(losses, key=losses.get)


def whole_periods(arm: Arm, steps: float) -> int:
    """Rounds to whole periods. Calibration needs two of them."""
    return arm.period * max(2, round(steps / arm.period))


def calibrate(arm: Arm, pilot: Outcome, budget_seconds: float) -> int:
    """Returns the steps that fill the budget, by the speed of the pilot run's second half."""
    ends = pilot.traces[0].step_ends
    last = max(ends)
    middle = max(step for step in ends if step <= last / 2 and step % arm.period == 0)
    step_seconds = (ends[last] - ends[middle]) / (last - middle)
    return whole_periods(arm, last + (budget_seconds - pilot.seconds) / step_seconds)


def evaluate_run(task: Task, seed: int, outcome: Outcome) -> dict[str, Any]:
    net = task.net()
    curve = []
    for seconds, weights in outcome.traces[0].snapshots.items():
        vector_to_parameters(weights, net.parameters())
        curve.append((seconds, evaluate(task, net)))
    _, final_loss = curve[-1]
    return {
        "seed": seed,
        "loss": final_loss,
        "seconds": outcome.seconds,
        "trained_steps": [len(trace.step_ends) for trace in outcome.traces],
        "processor_seconds": sum(trace.processor_seconds for trace in outcome.traces),
        "messages": [line for line in outcome.log.splitlines() if line.startswith("starling:")],
        "curve": curve,
    }


def measure(args: argparse.Namespace) -> dict[str, Any]:
    arms = [ARMS[name] for name in args.arms]
    if any(arm.family == "torchft" for arm in arms) and not importlib.util.find_spec("torchft"):
        exit_for_lack_of("torchft, or --arms without it")
    configure_torch()
    task = WiderText(args)
    task.steps = args.budget
    step_seconds = args.ms / 1000
    budget_seconds = args.budget * step_seconds
    alone_lr, allreduce_lr = args.rates or (best_rate(task, 1), best_rate(task, 2))
    print(f"learning rates: {alone_lr:.3g} alone, {allreduce_lr:.3g} otherwise", flush=True)
    testbed = Testbed(task, {1: alone_lr, 2: allreduce_lr}, step_seconds)

    gc.freeze()  # A full collection would take several steps.
    atexit.register(gc.unfreeze)
    guesses = {arm: whole_periods(arm, args.budget / arm.step_cost) for arm in arms}
    pilots = testbed.run(guesses, _PILOT_SEED)
    steps = {arm: calibrate(arm, pilots[arm], budget_seconds) for arm in arms}
    runs = {arm: [] for arm in arms}
    for seed in args.seeds:
        for arm, outcome in testbed.run(steps, seed).items():
            runs[arm].append(evaluate_run(task, seed, outcome))
    return {
        "step_seconds": step_seconds,
        "budget_seconds": budget_seconds,
        "send_steps": _SEND_STEPS,
        "rates": {"alone": alone_lr, "others": allreduce_lr},
        "arms": [
            {"label": arm.label, "family": arm.family, "steps": steps[arm], "runs": runs[arm]}
            for arm in arms
        ],
    }


def main() -> None:
    args = parse_arguments()
    if not args.table:
        measured = measure(args)
        args.results.write_text(json.dumps(measured) + "\n")
    results = json.loads(args.results.read_text())
    loss_report.print_table(results)
    if args.figure:
        args.figure.write_text(loss_report.draw(results))


if __name__ == "__main__":
    main()
