"""Turns stored losses and times into speed-ups over one worker."""

import dataclasses
import itertools
import math
import statistics
from collections.abc import Iterable
from typing import NamedTuple

from tests.peers.link_speed.results import (
    ALONE,
    AUTO,
    SITES,
    UNLIMITED,
    Link,
    Outcome,
    Results,
    Run,
)


class Spread(NamedTuple):
    """A figure's values, one for each seed."""

    values: list[float]

    @property
    def mean(self) -> float:
        return statistics.fmean(self.values)

    @property
    def deviation(self) -> float:
        """The standard deviation of the sample, which is 0 for one value."""
        return statistics.stdev(self.values) if len(self.values) > 1 else 0.0

    def __format__(self, digits: str) -> str:
        if not self.values:
            return ""
        if len(self.values) == 1 or not math.isfinite(self.mean):
            return f"{self.mean:{digits}}"
        return f"{self.mean:{digits}} ± {self.deviation:{digits}}"


class Point(NamedTuple):
    """A whole run of one worker."""

    seconds: float
    loss: float


class TimeAlone(NamedTuple):
    """The time in which one worker reaches a loss."""

    seconds: float
    bound: str = ""  # "<" or ">", if no two of its runs enclose that loss


def time_to_loss(curve: Iterable[Point], loss: float) -> TimeAlone:
    """Interpolates by a power law between the first two neighbours that enclose the loss."""
    points = sorted(curve)
    if not loss <= points[0].loss:  # That includes a run that has diverged.
        return TimeAlone(points[0].seconds, "<")
    for shorter, longer in itertools.pairwise(points):
        if longer.loss < loss <= shorter.loss:
            share = math.log(shorter.loss / loss) / math.log(shorter.loss / longer.loss)
            return TimeAlone(shorter.seconds * (longer.seconds / shorter.seconds) ** share)
    return TimeAlone(points[-1].seconds, ">")


def lowest_loss(outcomes: dict[Run, Outcome]) -> Run:
    """Returns the best of these runs. One that has diverged is the worst."""

    def finite_loss(run: Run) -> float:
        loss = outcomes[run].loss
        return loss if loss is not None and math.isfinite(loss) else math.inf

    return min(outcomes, key=finite_loss)


def one_worker_runs(results: Results, seed: int) -> dict[Run, Outcome]:
    """Returns a seed's runs of all lengths at the tuned rate, which is that of the most runs."""
    rates = [run.lr for run in results.select(arm=ALONE)]
    if not rates:
        return {}
    runs = results.select(arm=ALONE, seed=seed, lr=statistics.mode(rates))
    return runs if len(runs) > 1 else {}


class Score(NamedTuple):
    """A run of two workers against one worker with the same seed."""

    run: Run
    outcome: Outcome
    speedup: float
    bound: str
    step_seconds_alone: float

    @property
    def relative_time(self) -> float:
        """The whole run's time over that of as many steps of one worker."""
        return self.outcome.seconds / (self.run.steps * self.step_seconds_alone)

    @property
    def step_worth(self) -> float:
        """How many of one worker's steps a step is worth."""
        return self.speedup * self.relative_time


def score(results: Results, run: Run, outcome: Outcome) -> Score | None:
    """Returns None while one worker's runs of that seed are missing."""
    alone = one_worker_runs(results, run.seed)
    if not alone or outcome.loss is None:
        return None
    curve = [Point(one.seconds, one.loss) for one in alone.values() if one.loss is not None]
    seconds, bound = time_to_loss(curve, outcome.loss)
    step_seconds = sum(one.seconds for one in alone.values()) / sum(one.steps for one in alone)
    return Score(run, outcome, seconds / outcome.seconds, bound, step_seconds)


def _with_times_of(timings: dict[Run, Outcome], steps: int, whole: Outcome) -> Outcome:
    """Extends each short run to `steps` by its steady step, and takes the medians."""
    seconds = statistics.median(
        timing.seconds + (steps - short.steps) * timing.step_seconds
        for short, timing in timings.items()
    )
    step_seconds = statistics.median(timing.step_seconds for timing in timings.values())
    return dataclasses.replace(whole, seconds=seconds, step_seconds=step_seconds)


def whole_runs(results: Results, arm: str, link: Link) -> dict[Run, Outcome]:
    """Returns an arm's runs on a link. In the cluster they have the times of the short runs."""
    if link.layout == SITES:
        return results.select(arm=arm, link=link)
    runs = {}
    trained = results.select(arm=arm, link=link if arm == AUTO else UNLIMITED, only_timed=False)
    for run, outcome in trained.items():
        if timings := results.select(arm=arm, link=link, seed=run.seed, only_timed=True):
            runs[run._replace(link=link)] = _with_times_of(timings, run.steps, outcome)
    return runs


def all_scores(results: Results, arm: str, link: Link) -> list[Score]:
    """Returns the scores of all seeds and variants."""
    scores = [score(results, *item) for item in whole_runs(results, arm, link).items()]
    return [one for one in scores if one is not None]


def best_variant(results: Results, arm: str, link: Link) -> str | None:
    """Chooses on the first seed, by the speed-up, and by the loss if that is only bounded."""
    runs = whole_runs(results, arm, link)
    if not runs:
        return None
    seed = min(run.seed for run in runs)
    scores = [one for one in all_scores(results, arm, link) if one.run.seed == seed]
    known = [one for one in scores if one.bound != "<"]
    if known:
        return max(known, key=lambda one: one.speedup).run.variant
    return lowest_loss({run: outcome for run, outcome in runs.items() if run.seed == seed}).variant


def cell_scores(results: Results, arm: str, link: Link) -> list[Score]:
    """Returns the scores of the arm's best variant, by seed."""
    variant = best_variant(results, arm, link)
    scores = [one for one in all_scores(results, arm, link) if one.run.variant == variant]
    return sorted(scores, key=lambda one: one.run.seed)


def speedup_of(scores: list[Score]) -> Spread:
    return Spread([one.speedup for one in scores])


def bound_of(scores: list[Score]) -> str:
    """Returns the signs of the seeds whose speed-up is only a bound."""
    return "".join(sorted({one.bound for one in scores}))
