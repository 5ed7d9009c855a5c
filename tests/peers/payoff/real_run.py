"""Measures the speed-up in wall time of two sites over one, with no cost left out.

    PYTHON -m tests.peers.payoff.real_run --data=DATA [--corpora same different] [--links 21 336]
        [--arms auto powersgd2 torchft_buckets] [--minutes 10] [--pilots] [--figure FILE]

It needs root, iproute2 and two quiet cores. Each site has one core, and trains a GPT of 3.2 M
parameters on Shakespeare and English captions. With different corpora, a site has only one of the
two. The link has a round trip of 100 ms, and --links are the steps in which it sends the float32
model. The clock runs from before the model is wrapped to the end of the final average.

The speed-up is the time that one site needs for the same test loss, over the time taken. That site
has all data. It tries --rates in runs of --tuning_steps, and trains all --lengths with the best
rate, each with its own schedule. Its steps are interpolated between those. Two sites use the same
rate. A shared machine's speed drifts, so one site's time per step is taken from each run of two:
it is the processor time of the faster site's forward and backward passes, times the factor by
which a whole plain step exceeds those. Runs that --results holds are not repeated, so name a new
file after a change to Starling.

A short pilot run over the link finds how many steps of a peer fit into the time. A peer's loss does
not depend on timing, so with --pilots it makes those steps over a fast link, which saves waiting.
"""

import argparse
import collections
import functools
import itertools
import json
import os
import tempfile
import time
from pathlib import Path

from torch.nn.utils import vector_to_parameters

from tests.peers.payoff import real_run_report
from tests.peers.payoff.arms import ARMS, BUCKETED_TORCHFT
from tests.peers.payoff.loss_over_time import Outcome, calibrate, whole_periods
from tests.peers.payoff.models import LargerGpt
from tests.peers.payoff.network import DistantNetwork
from tests.peers.payoff.sites import FORK, Sites
from tests.peers.payoff.tasks import (
    SHAKESPEARE,
    add_data_flag,
    as_tensor,
    read_captions,
    read_data,
    split_sources,
)
from tests.peers.payoff.timed_training import Plan, TimedTraining
from tests.peers.payoff.training import Task, configure_torch, evaluate

_ARMS = {**ARMS, "torchft_buckets": BUCKETED_TORCHFT}
_ROUND_TRIP_SECONDS = 0.1
_PILOT_STEPS = 200
_LENGTHS = [100, 400, 1200, 2956, 5200, 9606, 14778]
_FAST_LINK = 1e9  # bytes per second
_CORPORA = {"same": "the same data", "different": "different corpora"}


class TwoCorpora(Task):
    """A GPT of 3.2 M parameters from scratch."""

    batch = 12
    sources = 2

    def __init__(self, args):
        texts = read_data(args, SHAKESPEARE), read_captions(args, "en")
        corpora = [as_tensor(text).long().clamp(max=127) for text in texts]
        self.train, self.test = split_sources(corpora, context=32, test_size=2048)

    def net(self):
        return LargerGpt(width=256)


def run_site(arm, plan, site, core):
    os.sched_setaffinity(0, {core})
    training = TimedTraining(plan, site, slowness=1)
    begin = time.monotonic()
    trace = arm.run(training)
    start_seconds = time.monotonic() - begin - trace.end
    trace.step_ends = {step: start_seconds + end for step, end in trace.step_ends.items()}
    trace.end += start_seconds
    trace.snapshots = {trace.end: [*trace.snapshots.values()][-1]}
    return trace


def run_side_by_side(arm, plans, bytes_per_second=_FAST_LINK, round_trip_seconds=0):
    """Runs one plan on each of the first cores, and returns the sites' traces and the first log."""
    network = DistantNetwork(len(plans), bytes_per_second, round_trip_seconds)
    cores = sorted(os.sched_getaffinity(0))
    with tempfile.TemporaryDirectory(prefix="real") as folder:
        sites = Sites(network, Path(folder), timeout_seconds=24 * 3600)
        try:
            if arm.uses_starling:
                sites.write_site_folders(arm.sites)
            for site, plan in enumerate(plans):
                work = functools.partial(run_site, arm, plan, site % arm.sites, cores[site])
                sites.start(site, work)
            while not sites.have_ended(len(plans)):
                sites.check_alive()
                time.sleep(1)
            return Outcome([sites.result(site) for site in range(len(plans))], sites.log(0))
        finally:
            sites.close()
            network.close()


class Experiment:
    """Trains the runs that a results file lacks."""

    def __init__(self, args):
        self._args = args
        self._task = TwoCorpora(args)
        self._model_bytes = sum(tensor.nbytes for tensor in self._task.net().parameters())
        lines = args.results.read_text().splitlines() if args.results.exists() else []
        self._results = {tuple(row["run"]): row for row in map(json.loads, lines)}
        if ("step",) not in self._results:
            self._measure_step()
        self.step_seconds = self._results["step",]["seconds"]
        self.steps = args.steps or round(60 * args.minutes / self.step_seconds)

    def _record(self, run, **figures):
        self._results[run] = {"run": run, **figures}
        with self._args.results.open("a") as file:
            print(json.dumps(self._results[run]), file=file)

    def _plan(self, steps, lr, sites, has_all_sources=True):
        start = FORK.Barrier(sites)
        return Plan(self._task, steps, lr, self._args.seed, 0, start, has_all_sources)

    def _loss(self, trace):
        net = self._task.net()
        vector_to_parameters(trace.snapshots[trace.end], net.parameters())
        return evaluate(self._task, net)

    def _measure_step(self):
        """Keeps both cores busy, as two sites do."""
        plans = [self._plan(_PILOT_STEPS, self._args.rates[0], 1) for _ in range(2)]
        traces = run_side_by_side(ARMS["alone"], plans).traces
        seconds = sum(trace.processor_seconds for trace in traces)
        over_passes = seconds / sum(trace.passes_seconds for trace in traces)
        self._record(("step",), seconds=seconds / (2 * _PILOT_STEPS), over_passes=over_passes)

    def _train_alone(self, lengths, rates):
        runs = [
            ("alone", length, lr, self._args.seed)
            for length, lr in itertools.product(lengths, rates)
        ]
        missing = [run for run in runs if run not in self._results]
        for first in range(0, len(missing), 2):
            pair = missing[first : first + 2]
            plans = [self._plan(steps, lr, 1) for _, steps, lr, _ in pair]
            traces = run_side_by_side(ARMS["alone"], plans).traces
            for run, plan, trace in zip(pair, plans, traces, strict=True):
                self._record(run, steps=plan.steps, lr=plan.lr, loss=self._loss(trace))
        return [self._results[run] for run in runs]

    def alone(self):
        """Returns the steps, the rate and the loss of one site, for each length."""
        args = self._args
        trials = self._train_alone([args.tuning_steps], args.rates)
        best = min(trials, key=lambda row: row["loss"])
        return self._train_alone(sorted(args.lengths), [best["lr"]])

    def _train_pair(self, arm, steps, corpora, link_steps, lr):
        """With `link_steps` None, the link is fast."""
        plan = self._plan(steps, lr, 2, has_all_sources=corpora == "same")
        if link_steps is None:
            return run_side_by_side(arm, [plan, plan])
        rate = self._model_bytes / (link_steps * self.step_seconds)
        return run_side_by_side(arm, [plan, plan], rate, _ROUND_TRIP_SECONDS)

    def _steps_in_time(self, name, link_steps, lr):
        """Returns how many steps of a peer fit into --minutes."""
        run = "pilot", name, link_steps, self._args.minutes
        if run not in self._results:
            arm = _ARMS[name]
            pilot = self._train_pair(arm, whole_periods(arm, 20), "same", link_steps, lr)
            self._record(run, steps=calibrate(arm, pilot, 60 * self._args.minutes))
        return self._results[run]["steps"]

    def two_sites(self, name, corpora, link_steps, lr):
        if _ARMS[name].uses_starling:
            return self._timed_run(name, corpora, link_steps, self.steps, lr)
        steps = self._steps_in_time(name, link_steps, lr)
        if not self._args.pilots:
            return self._timed_run(name, corpora, link_steps, steps, lr)
        times = {"seconds": 60 * self._args.minutes, "step_seconds_alone": self.step_seconds}
        return {**self._timed_run(name, corpora, None, steps, lr), **times}

    def _timed_run(self, name, corpora, link_steps, steps, lr):
        run = name, corpora, link_steps, steps, lr, self._args.seed
        if run in self._results:
            return self._results[run]
        before = time.process_time()
        outcome = self._train_pair(_ARMS[name], steps, corpora, link_steps, lr)
        emulation_seconds = time.process_time() - before
        ends = outcome.traces[0].step_ends
        passes_seconds = min(one.passes_seconds / len(one.step_ends) for one in outcome.traces)
        self._record(
            run,
            seconds=outcome.seconds,
            loss=self._loss(outcome.traces[0]),
            steps=steps,
            step_seconds_alone=passes_seconds * self._results["step",]["over_passes"],
            trained_steps=[len(trace.step_ends) for trace in outcome.traces],
            processor_seconds=[trace.processor_seconds for trace in outcome.traces],
            passes_seconds=[trace.passes_seconds for trace in outcome.traces],
            emulation_seconds=emulation_seconds,
            start_seconds=ends[min(ends)],
            average_seconds=outcome.traces[0].end - ends[max(ends)],
            messages=[line for line in outcome.log.splitlines() if "starling:" in line],
        )
        return self._results[run]


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    pairs = [name for name, arm in _ARMS.items() if arm.slowness == (1, 1)]
    add("--arms", nargs="*", choices=pairs, default=["auto"])
    add("--corpora", nargs="+", choices=_CORPORA, default=list(_CORPORA))
    add("--links", nargs="+", type=int, default=[21, 336])
    add("--minutes", type=float, default=10)
    add("--lengths", nargs="+", type=int, default=_LENGTHS, help="one site's steps")
    add("--tuning_steps", type=int, default=2956)
    add("--rates", nargs="+", type=float, default=[2.5e-4, 5e-4, 1e-3], help="of one site")
    add("--steps", type=int, help="of auto, in place of those that one site makes in --minutes")
    add("--pilots", action="store_true")
    add("--seed", type=int, default=1)
    add("--results", type=Path, default="real_run.jsonl")
    add("--figure", type=Path, help="the SVG file to draw, which needs matplotlib")
    return parser.parse_args()


def main():
    args = parse_arguments()
    if len(os.sched_getaffinity(0)) < 2:
        raise SystemExit("this needs two cores")
    configure_torch()
    experiment = Experiment(args)
    print(f"A step takes {experiment.step_seconds:.3f} s.", flush=True)
    alone = experiment.alone()
    for row in alone:
        print(f"alone, {row['steps']} steps at {row['lr']:g}: loss {row['loss']:.4f}", flush=True)
    speedups = collections.defaultdict(dict)
    for name, corpora, link in itertools.product(args.arms, args.corpora, args.links):
        result = experiment.two_sites(name, corpora, link, alone[0]["lr"])
        speedup = real_run_report.speedup_of(result, alone)
        speedups[_ARMS[name].label][f"{_CORPORA[corpora]},\nlink of {link} steps"] = speedup
        print(
            f"{name}, {corpora} corpora, a link of {link} steps: {result['steps']} steps in "
            f"{result['seconds']:.0f} s, loss {result['loss']:.4f}, speed-up {speedup}",
            *result["messages"],
            sep="\n  ",
            flush=True,
        )
    if args.figure:
        args.figure.write_text(real_run_report.draw(speedups))


if __name__ == "__main__":
    main()
