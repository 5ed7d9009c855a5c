"""Which runs the benchmark makes, in which order, and about how long each takes."""

import itertools
import math
from collections.abc import Iterator
from typing import NamedTuple

from tests.peers.link_speed import speedups, torchft_arm
from tests.peers.link_speed.arms import ARMS, CLUSTER_PEERS
from tests.peers.link_speed.results import (
    ALONE,
    AUTO,
    CLUSTER,
    SITES,
    TORCHFT,
    UNLIMITED,
    Link,
    Results,
    Run,
)

Batch = list[Run]  # one run of two workers, or runs of one worker that share the two cores

# These lengths of one worker's runs are multiples of the steps of two workers.
_LENGTHS = [0.25, 0.5, 0.85, 1.25, 1.7, 2.2]
_TUNING_LENGTH = 1.7
_FIRST_RATE_EXPONENTS = range(-2, 2)  # of 2, as factors on the task's usual rate
_MOST_RATES = 8
_TWO_WORKER_RATE_FACTOR = math.sqrt(2)  # Adam's square-root rule for twice the batch
_TIMING_SHARE = 0.06  # A short run lasts about this share of the steps of a whole one.
_LEAST_TIMED_STEPS = 10
_USUAL_RELATIVE_STEP_TIME = 1.2
_LAUNCH_SECONDS = 3.5


class Selection(NamedTuple):
    """What the command line asks for."""

    arms: list[str]
    links: list[Link]
    seeds: list[int]
    steps: int
    usual_rate: float  # of one worker
    tunes_rate: bool
    repetitions: int  # of the short runs


def _relative_step_time(arm: str, link: Link) -> float:
    return max(_USUAL_RELATIVE_STEP_TIME, ARMS[arm].models_per_step * link.send_steps)


def expected_seconds(batch: Batch, step_seconds: float) -> float:
    """Returns a rough guess, for the time left and for timeouts."""
    run = batch[0]
    if run.link is None:
        lengths = [one.steps for one in batch]
        steps = max(*lengths, sum(lengths) / 2)
    else:
        steps = run.steps * _relative_step_time(run.arm, run.link)
    return _LAUNCH_SECONDS + steps * step_seconds


class Schedule:
    """Later runs depend on the outcomes of earlier ones, so ask again after each."""

    def __init__(self, selection: Selection, results: Results) -> None:
        self._selection = selection
        self._results = results

    def batches(self) -> Iterator[Batch]:
        """Yields all runs, seed by seed. Until a choice is made, a guess stands in for it."""
        rate = self._selection.usual_rate
        if self._selection.tunes_rate:
            trials = self._rate_trials()
            yield trials
            rate = self._best_rate(trials)
        for seed in self._selection.seeds:
            if ALONE in self._selection.arms:
                yield [self._one_worker(seed, length, rate) for length in _LENGTHS]
            for run in self._two_workers(seed, _TWO_WORKER_RATE_FACTOR * rate):
                if run.arm in self._selection.arms:
                    yield [run]

    def _one_worker(self, seed: int, length: float, rate: float) -> Run:
        return Run(ALONE, seed, round(length * self._selection.steps), rate)

    def _best_rate(self, trials: Batch) -> float:
        outcomes = self._results.outcomes
        finished = {run: outcomes[run] for run in trials if run in outcomes}
        return speedups.lowest_loss(finished).lr if finished else self._selection.usual_rate

    def _rate_trials(self) -> Batch:
        """Returns four trials, and two more on each occasion that the best is at the edge."""
        seed = self._selection.seeds[0]
        rates = [self._selection.usual_rate * 2**exponent for exponent in _FIRST_RATE_EXPONENTS]
        while True:
            trials = [self._one_worker(seed, _TUNING_LENGTH, rate) for rate in rates]
            if self._results.missing(trials) or len(rates) >= _MOST_RATES:
                return trials
            best = self._best_rate(trials)
            if best == rates[0]:
                rates = [best / 4, best / 2, *rates]
            elif best == rates[-1]:
                rates = [*rates, best * 2, best * 4]
            else:
                return trials

    def _links(self, layout: str) -> list[Link]:
        return [link for link in self._selection.links if link.layout == layout]

    def _two_workers(self, seed: int, rate: float) -> Iterator[Run]:
        steps = self._selection.steps
        for link in self._links(SITES) + self._links(CLUSTER):
            yield Run(AUTO, seed, steps, rate, link)
        if self._links(CLUSTER):
            for peer in CLUSTER_PEERS:  # Their losses do not depend on the link.
                yield Run(peer, seed, steps, rate, UNLIMITED)
        yield from self._short_runs(seed, rate)
        for link in self._links(SITES):
            for variant in self._torchft_variants(seed, link):
                length = torchft_arm.steps_to_outer_step(steps, link, variant)
                yield Run(TORCHFT, seed, length, rate, link, variant)

    def _short_runs(self, seed: int, rate: float) -> Iterator[Run]:
        """The arms take turns on each link, and each repetition reverses their order."""
        arms = [AUTO, *CLUSTER_PEERS]
        for repetition in range(self._selection.repetitions):
            for link, arm in itertools.product(self._links(CLUSTER), arms):
                steps = _TIMING_SHARE * self._selection.steps / _relative_step_time(arm, link)
                # An even number has both rounds of gossip equally often.
                even_steps = 2 * round(max(steps, _LEAST_TIMED_STEPS) / 2)
                yield Run(arm, seed, even_steps, rate, link, only_timed=True, repetition=repetition)
            arms.reverse()

    def _torchft_variants(self, seed: int, link: Link) -> list[str]:
        variants = list(torchft_arm.VARIANTS)
        if seed == self._selection.seeds[0]:
            return variants
        return [speedups.best_variant(self._results, TORCHFT, link) or variants[0]]
