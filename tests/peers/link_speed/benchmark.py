"""Measures the speed-up of two workers over one, in wall time to a loss, from fast links to slow.

    PYTHON -m tests.peers.link_speed.benchmark --data=DATA --results=FILE      # as root

It needs iproute2 and two free cores. It makes the runs that --results lacks, so name a new file
after a change to Starling. A run that fails or hangs is recorded, and gets three tries.
tests.peers.link_speed.report prints the tables and draws the figure.

The task `translation` is held out, and must stay out of all fits of auto's tables and of the
recipes' constants. Profile and tune with --task=gpt. The task `llama` is held out too. With it,
auto and its peers are HSDP, and only the cluster is measured.

Each worker has one core. Compute, compression and Starling's encryption between sites are real. A
link is named by the steps in which it sends the float32 model, and loses no packets by chance.

  cluster   Two nodes of one process form one job, on the links 0 (unlimited), 0.5, 2 and 8.
  sites     Two sites have the links 21 and 336, with a round trip of half a step.

The clock runs from before the model is wrapped to the end of the final average. It leaves out
the imports, and the launcher's rendezvous. The speed-up is the wall time that one worker with the
same seed needs for the same test loss, over the time taken. That time is interpolated between
whole runs of six lengths, each with its own cosine schedule.

The speed of a shared host's cores drifts by tens of percent, and times are scaled by two measures
of it, with equal weight. One worker is timed before and after every run of two, on the core that is
then slower, and the link's rate follows that step. In each step every worker also times a fixed
probe, which takes 1 % of the step.

In the cluster, all times come from short runs, in which the arms take turns. Each measures the
start, the steady step and the final average, and the median of a seed's repetitions counts. The
loss comes from a whole run: auto's from one on each link, and a peer's from the unlimited link.

At the sites a whole run is timed, since an exchange can take a hundred steps. Over so long a time
only the probe follows the drift, and the runs of one worker convert it into steps.

One worker's learning rate is the best of four or more, in factors of 2 and not at their edge. Every
arm of two workers has the same batch in each worker, and sqrt(2) times that rate. torchft tries
five settings with the first seed, and keeps the best.
"""

import argparse
import dataclasses
import gc
import importlib
import os
import statistics
import sys
from pathlib import Path

from tests.peers.link_speed import launcher, machine, two_hosts
from tests.peers.link_speed.arms import ARMS, SHARDED_PEERS
from tests.peers.link_speed.llama import ShardedLlama
from tests.peers.link_speed.results import ALONE, AUTO, CLUSTER, LINKS, Json, Outcome, Results, Run
from tests.peers.link_speed.schedule import Batch, Schedule, Selection, expected_seconds
from tests.peers.link_speed.translation import Translation
from tests.peers.payoff.sites import RunFailed
from tests.peers.payoff.tasks import Larger, add_data_flag
from tests.peers.payoff.training import Task, configure_torch

_TASKS = {"translation": Translation, "gpt": Larger, "llama": ShardedLlama}
_LEAST_STEPS = 24  # One worker's shortest run must outlast its start.
_CALIBRATION_STEPS = 200
_LINK_CALIBRATION_STEPS = 30
_CALIBRATION_TIMEOUT_SECONDS = 600
_TRIES = 3
_TIMEOUT_FACTOR = 3
_TIMEOUT_MARGIN_SECONDS = 20


def _calibrate(task: Task, steps: int) -> list[Outcome]:
    """Times one worker on each core."""
    runs = [Run(ALONE, seed, steps, task.rates[1], only_timed=True) for seed in range(2)]
    return list(launcher.run_side_by_side(task, runs, _CALIBRATION_TIMEOUT_SECONDS).values())


def _on_slower_core(task: Task) -> Outcome:
    """Returns a short run of one worker on the core that is now slower."""
    return max(_calibrate(task, _LINK_CALIBRATION_STEPS), key=lambda one: one.step_seconds)


def _measure_setup(task: Task, args: argparse.Namespace) -> Json:
    hardware = machine.describe()
    outcomes = _calibrate(task, min(_CALIBRATION_STEPS, args.steps))
    parameters = list(task.net().parameters())
    return {
        **_fixed_arguments(args),
        "batch": task.batch,
        "parameters": sum(parameter.numel() for parameter in parameters),
        "model_bytes": sum(parameter.nbytes for parameter in parameters),
        "step_seconds": statistics.fmean(outcome.step_seconds for outcome in outcomes),
        "frame_bytes": two_hosts.FRAME_BYTES,
        "congestion_control": two_hosts.CONGESTION_CONTROL,
        **hardware,
    }


def _fixed_arguments(args: argparse.Namespace) -> Json:
    """Returns the arguments in which all runs of one results file must agree."""
    return {"task": args.task, "steps": args.steps, "lr": args.lr, "first_seed": args.seeds[0]}


def _open_results(task: Task, args: argparse.Namespace) -> Results:
    results = Results(args.results)
    if not results.setup:
        results.add_setup(_measure_setup(task, args))
    for name, value in _fixed_arguments(args).items():
        if results.setup[name] != value:
            sys.exit(f"{args.results} has {name} {results.setup[name]}, so name a new file")
    return results


def _print_outcome(run: Run, outcome: Outcome) -> None:
    loss = "" if outcome.loss is None else f", loss {outcome.loss:.4f}"
    times = f"{outcome.seconds:.1f} s, a step in {1e3 * outcome.step_seconds:.1f} ms"
    print(f"  {run}: {times}{loss}", *outcome.messages, sep="\n    ", flush=True)


def _step_seconds_alone(run: Run, outcome: Outcome, around: list[Outcome]) -> float:
    """Returns what one worker's step would have taken during the run."""
    if run.only_timed:  # It may wait for the link. That slows the probe, and is the arm's cost.
        return statistics.fmean(one.step_seconds for one in around)
    steps_per_probe = statistics.fmean(one.step_seconds / one.probe_seconds for one in around)
    return steps_per_probe * outcome.probe_seconds


class _Runner:
    """Makes runs and stores their outcomes."""

    def __init__(self, task: Task, results: Results) -> None:
        self._task = task
        self._results = results
        self._alone: Outcome | None = None  # if nothing has run since

    def _run_two_workers(self, run: Run, before: Outcome, timeout_seconds: float) -> Outcome:
        model_bytes = self._results.setup["model_bytes"]
        outcome = launcher.run_two_workers(
            self._task, run, before.step_seconds, model_bytes, timeout_seconds
        )
        self._alone = _on_slower_core(self._task)
        alone = _step_seconds_alone(run, outcome, [before, self._alone])
        return dataclasses.replace(outcome, step_seconds_alone=alone)

    def run(self, batch: Batch) -> None:
        results = self._results
        expected = expected_seconds(batch, results.setup["step_seconds"])
        timeout = _TIMEOUT_FACTOR * expected + _TIMEOUT_MARGIN_SECONDS
        before, self._alone = self._alone, None
        try:
            if batch[0].link is None:
                outcomes = launcher.run_side_by_side(self._task, batch, timeout)
            else:
                before = before or _on_slower_core(self._task)
                outcomes = {batch[0]: self._run_two_workers(batch[0], before, timeout)}
        except RunFailed as error:
            for run in batch:
                results.add_failure(run, str(error))
                print(f"  FAILED: {run}: {error}", flush=True)
            return
        for run, outcome in outcomes.items():
            results.add_outcome(run, outcome)
            _print_outcome(run, results.outcomes[run])


def _pending_batches(schedule: Schedule, results: Results, tried: set[Run]) -> list[Batch]:
    """Returns the runs that have no outcome and were not tried, each of them once."""
    pending = []
    seen = set(tried)
    for batch in schedule.batches():
        runs = [run for run in results.missing(batch) if run not in seen]
        seen.update(runs)
        if runs:
            pending.append(runs)
    return pending


def _run_missing(task: Task, schedule: Schedule, results: Results) -> None:
    step_seconds = results.setup["step_seconds"]
    runner = _Runner(task, results)
    tried: set[Run] = set()
    while pending := _pending_batches(schedule, results, tried):
        minutes = sum(expected_seconds(batch, step_seconds) for batch in pending) / 60
        print(f"{sum(map(len, pending))} runs and about {minutes:.1f} min are left", flush=True)
        runner.run(pending[0])
        tried.update(pending[0])


def _import_peers(arms: list[str]) -> None:
    """Imports them before the forks, and so outside the clock."""
    os.environ["TORCHFT_USE_OTEL"] = "false"
    for name in arms:
        module = ARMS[name].module
        try:
            if module is not None:
                importlib.import_module(module)
        except ImportError as error:
            sys.exit(f"the arm {name} cannot run: {error}; see tests/peers/README.md")


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    links = [link.send_steps for link in LINKS]
    add = parser.add_argument
    add("--results", type=Path, required=True, help="a file of JSON lines")
    add("--task", choices=_TASKS, default="translation")
    add("--arms", nargs="+", choices=ARMS, help="by default all of the task's")
    add("--links", nargs="+", type=float, choices=links, help="by default all of the task's")
    add("--seeds", nargs="+", type=int, default=[1, 2, 3])
    add("--steps", type=int, default=1400, help="of two workers")
    add("--repetitions", type=int, default=2, help="of each seed's short runs")
    add("--lr", type=float, help="one worker's learning rate, which is then not tuned")
    args = parser.parse_args()
    if args.steps < _LEAST_STEPS:
        parser.error(f"--steps must be at least {_LEAST_STEPS}")
    arms = [arm for arm in ARMS if arm not in SHARDED_PEERS]
    if args.task == "llama":
        arms = [ALONE, AUTO, *SHARDED_PEERS]
        links = [link.send_steps for link in LINKS if link.layout == CLUSTER]
    args.arms = args.arms or arms
    args.links = args.links or links
    if others := {*args.arms, *args.links} - {*arms, *links}:
        parser.error(f"the task {args.task} does not have {', '.join(sorted(map(str, others)))}")
    return args


def main() -> int:
    args = _parse_arguments()
    if len(os.sched_getaffinity(0)) < 2:
        sys.exit("this needs two cores")
    configure_torch()
    _import_peers(args.arms)
    task = _TASKS[args.task](args)
    gc.freeze()  # A collection in a forked process would otherwise copy the whole heap.
    results = _open_results(task, args)
    print(f"A step of one worker takes {1e3 * results.setup['step_seconds']:.1f} ms.", flush=True)
    links = [link for link in LINKS if link.send_steps in args.links]
    rate = args.lr or task.rates[1]
    selection = Selection(
        args.arms, links, args.seeds, args.steps, rate, args.lr is None, args.repetitions
    )
    for _ in range(_TRIES):
        _run_missing(task, Schedule(selection, results), results)
    gc.unfreeze()  # Extension modules would otherwise report leaks at the exit.
    for run in results.failures:
        print(f"failed: {run}")
    return 1 if results.failures else 0


if __name__ == "__main__":
    sys.exit(main())
