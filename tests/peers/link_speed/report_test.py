"""Checks the report's arithmetic on made-up results, without torch."""

import functools
import math
import tempfile
import unittest
from pathlib import Path

from tests.peers.link_speed import report, speedups
from tests.peers.link_speed.prediction import Prediction
from tests.peers.link_speed.results import (
    ALONE,
    AUTO,
    CLUSTER,
    SITES,
    TORCHFT,
    UNLIMITED,
    Link,
    Outcome,
    Results,
    Run,
)
from tests.peers.link_speed.speedups import Point, Spread

_STEP_SECONDS = 0.02
_PROBE_SECONDS = 1e-4
_RATE = 0.001
_SLOW_CLUSTER = Link(CLUSTER, 8)
_SITES = Link(SITES, 21, 0.5)
_ALL_REDUCE_MESSAGE = (
    "starling: auto has chosen all-reduce, with an expected goodput of 0.96. "
    "The expected speed-up over the fastest worker alone is 1.80."
)
_RECIPE_MESSAGE = (
    "starling: auto has chosen the recipe, with an expected goodput of 0.80. "
    "The expected speed-up over the fastest worker alone is 1.62, limited by the link. "
    "Depending on the task it lies between 1.35 and 1.75, if the learning rate suits."
)


_outcome = functools.partial(
    Outcome, probe_seconds=_PROBE_SECONDS, step_seconds_alone=_STEP_SECONDS
)


def _loss_after(steps: float) -> float:
    return 10 * steps**-0.2


class ArithmeticTest(unittest.TestCase):
    def test_a_power_law_is_interpolated_exactly(self) -> None:
        curve = [Point(seconds, _loss_after(seconds)) for seconds in (400, 100, 200)]
        seconds, bound = speedups.time_to_loss(curve, _loss_after(300))
        self.assertAlmostEqual(seconds, 300)
        self.assertEqual(bound, "")

    def test_a_loss_outside_the_curve_gives_a_bound(self) -> None:
        curve = [Point(10, 3.0), Point(20, 2.0)]
        self.assertEqual(speedups.time_to_loss(curve, 1.5), (20, ">"))
        self.assertEqual(speedups.time_to_loss(curve, 3.5), (10, "<"))
        self.assertEqual(speedups.time_to_loss(curve, math.nan), (10, "<"))

    def test_a_curve_that_rises_again_counts_where_it_first_reaches_the_loss(self) -> None:
        curve = [Point(10, 3.0), Point(20, 2.0), Point(30, 2.5), Point(40, 1.0)]
        self.assertLess(speedups.time_to_loss(curve, 2.2).seconds, 20)

    def test_the_spread_is_the_deviation_of_the_sample(self) -> None:
        self.assertEqual(f"{Spread([1.0, 2.0, 3.0]):.2f}", "2.00 ± 1.00")
        self.assertEqual(f"{Spread([1.5]):.2f}", "1.50")

    def test_the_prediction_is_that_of_the_last_choice(self) -> None:
        prediction = Prediction.parse([_ALL_REDUCE_MESSAGE, _RECIPE_MESSAGE, "starling: other"])
        self.assertEqual(prediction, (0.8, 1.62, (1.35, 1.75)))
        self.assertEqual([prediction.covers(1.5), prediction.covers(1.3)], [True, False])

    def test_a_prediction_may_be_missing(self) -> None:
        self.assertEqual(Prediction.parse([_ALL_REDUCE_MESSAGE]), (0.96, 1.8, None))
        self.assertIsNone(Prediction.parse([]).covers(1.5))


class StoredResultsTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.path = Path(folder.name, "results.jsonl")
        self.results = Results(self.path)
        self.results.add_setup({"first_seed": 1, "step_seconds": _STEP_SECONDS})
        self.results.add_outcome(Run(ALONE, 1, 1000, 4 * _RATE), _outcome(20, _STEP_SECONDS, 9.0))
        for seed in (1, 2):
            for steps in (500, 1000, 2200):
                outcome = _outcome(steps * _STEP_SECONDS, _STEP_SECONDS, _loss_after(steps))
                self.results.add_outcome(Run(ALONE, seed, steps, _RATE), outcome)

    def _add(self, run: Run, seconds: float, worth: float) -> None:
        loss = _loss_after(worth * run.steps)
        details = {"workers": [{"choices": [], "seconds": seconds}], "emulation_seconds": 0}
        outcome = _outcome(seconds, seconds / run.steps, loss, [_RECIPE_MESSAGE], details=details)
        self.results.add_outcome(run, outcome)

    def _add_short(self, arm: str, link: Link, step_seconds: float, repetition: int = 0) -> None:
        run = Run(arm, 1, 20, _RATE, link, only_timed=True, repetition=repetition)
        self.results.add_outcome(run, _outcome(20 * step_seconds, step_seconds))

    def test_a_resume_repeats_only_what_has_failed_or_is_missing(self) -> None:
        done, failed, new = (Run(AUTO, seed, 1000, _RATE, _SITES) for seed in (1, 2, 3))
        self._add(done, seconds=25, worth=2)
        self.results.add_failure(failed, "timed out")
        resumed = Results(self.path)
        self.assertEqual(resumed.missing([done, failed, new]), [failed, new])
        self.assertEqual(resumed.failures, {failed: "timed out"})
        self._add(failed, seconds=25, worth=2)
        self.assertEqual(Results(self.path).failures, {})

    def test_the_speed_up_is_the_worth_over_the_relative_time(self) -> None:
        self._add(Run(AUTO, 1, 1000, _RATE, _SITES), seconds=25, worth=2)
        (score,) = speedups.cell_scores(self.results, AUTO, _SITES)
        self.assertAlmostEqual(score.relative_time, 1.25)
        self.assertAlmostEqual(score.step_worth, 2)
        self.assertAlmostEqual(score.speedup, 1.6)

    def test_a_slower_core_does_not_count_against_a_system(self) -> None:
        slowed = _outcome(30, 0.03, _loss_after(2000), step_seconds_alone=1.44 * _STEP_SECONDS)
        # With a probe at its usual time, the cores count as 1.2 times as slow.
        self.results.add_outcome(Run(AUTO, 1, 1000, _RATE, _SITES), slowed)
        (score,) = speedups.cell_scores(Results(self.path), AUTO, _SITES)
        self.assertAlmostEqual(score.outcome.step_seconds, 0.025)
        self.assertAlmostEqual(score.speedup, 1.6)

    def test_a_slower_core_does_not_count_against_one_worker(self) -> None:
        slowed = Outcome(45, 0.03, _loss_after(1500), probe_seconds=_PROBE_SECONDS)
        self.results.add_outcome(Run(ALONE, 1, 1500, _RATE), slowed)
        self._add(Run(AUTO, 1, 1000, _RATE, _SITES), seconds=25, worth=1.5)
        (score,) = speedups.cell_scores(self.results, AUTO, _SITES)
        self.assertAlmostEqual(score.speedup, 1.2)

    def test_auto_has_the_loss_of_its_link_and_the_median_time_of_its_short_runs(self) -> None:
        self._add(Run(AUTO, 1, 1000, _RATE, UNLIMITED), seconds=99, worth=2)
        self._add(Run(AUTO, 1, 1000, _RATE, _SLOW_CLUSTER), seconds=99, worth=1.5)
        self.assertEqual(speedups.cell_scores(self.results, AUTO, _SLOW_CLUSTER), [])
        for repetition, step_seconds in enumerate([0.024, 0.06, 0.025]):
            self._add_short(AUTO, _SLOW_CLUSTER, step_seconds, repetition)
        (score,) = speedups.cell_scores(self.results, AUTO, _SLOW_CLUSTER)
        self.assertAlmostEqual(score.speedup, 1.2)

    def test_a_short_run_is_extended_by_its_steady_step(self) -> None:
        self._add(Run("ddp", 1, 1000, _RATE, UNLIMITED), seconds=22, worth=2)
        short = Run("ddp", 1, 20, _RATE, _SLOW_CLUSTER, only_timed=True)
        self.results.add_outcome(short, _outcome(seconds=6, step_seconds=0.2))
        (score,) = speedups.cell_scores(self.results, "ddp", _SLOW_CLUSTER)
        self.assertAlmostEqual(score.outcome.seconds, 202)
        self.assertAlmostEqual(score.speedup, 40 / 202)

    def test_the_first_seed_chooses_the_variant(self) -> None:
        for seed, variant, worth in (1, "a", 1.0), (1, "b", 1.2), (2, "a", 1.9), (2, "b", 1.1):
            self._add(Run(TORCHFT, seed, 1000, _RATE, _SITES, variant), seconds=20, worth=worth)
        scores = speedups.cell_scores(self.results, TORCHFT, _SITES)
        self.assertEqual(f"{speedups.speedup_of(scores):.2f}", "1.15 ± 0.07")

    def test_the_report_shows_a_peer_that_wins(self) -> None:
        self._add(Run(AUTO, 1, 1000, _RATE, UNLIMITED), seconds=25, worth=2)
        self._add(Run("ddp", 1, 1000, _RATE, UNLIMITED), seconds=20, worth=2)
        self._add_short(AUTO, UNLIMITED, step_seconds=0.025)
        self._add_short("ddp", UNLIMITED, step_seconds=0.02)
        text = report.as_markdown(Results(self.path))
        self.assertIn("| DDP, tuned | **2.00** |", text)
        self.assertIn("| 0.80 (DDP, tuned) |", text)
        self.assertIn("| 25.0 | 25.0 | +0.0% | 1.62 | 1.35 to 1.75 | 1.60 | yes |", text)


if __name__ == "__main__":
    unittest.main()
