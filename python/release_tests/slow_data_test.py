"""Sites that are slow because of their data, under frameworks whose idle steps read batches."""

import types
import unittest
from unittest import mock

import fake_times
from framework_jobs import Job
from framework_site_cases import TRAINERS, at_both, in_each
from starling._auto import _reading, _spans, _timing, _window
from torch.utils.data._utils.fetch import _MapDatasetFetcher

STEPS = 100
FAST_MS = 50  # for the passes of one batch


class FakeClock:
    """Stands in for the clock of method="auto". Only `advance` moves it."""

    def __init__(self):
        self.ms = 0.0
        clock = types.SimpleNamespace(perf_counter=lambda: self.ms / 1e3)
        for module in _reading, _timing, _window:
            mock.patch.object(module, "time", clock).start()

    def advance(self, ms):
        self.ms += ms


def steps_of_slow_site(framework, run, reading_ms, passes_ms):
    """Returns the steps in which it has trained. Its times for a batch depend on the step."""

    def job(site, options):
        clock = FakeClock()
        fake_times.shorten_windows()
        # The real waits and exchanges take no time on that clock.
        _spans.Timestamp.now = lambda _: _spans.Timestamp(clock.ms / 1e3, clock.ms / 1e3, 0)
        _window.TimingWindow._contention_seconds = lambda _: 0
        _window.TimingWindow._mean_turn_ms = lambda _: (0, 0)
        options |= {"method": "auto", "steps_per_epoch": STEPS}
        options["set"] |= {"mixing.every_steps": 2}
        training = Job(f"disk{site}", STEPS, options, keeps_outer_step=True)
        training.settings = {"eval_strategy": "no"}
        if framework == "lightning":
            training.settings = {"limit_val_batches": 0}
        see = training._see
        fetch = _MapDatasetFetcher.fetch

        def timed_see(batch):
            clock.advance(passes_ms(training.step()) if site else FAST_MS)
            see(batch)

        def timed_fetch(*arguments):
            clock.advance(reading_ms(training.step()) if site else 0)
            return fetch(*arguments)

        training._see = timed_see
        _MapDatasetFetcher.fetch = timed_fetch
        return list(training.run(framework)["batches"])

    return at_both(run, "a", job, processes=(1, 1))[1]


class SitesTest(unittest.TestCase):
    @in_each(*TRAINERS)
    def test_a_site_that_waits_for_its_data_trains_on_all_that_it_reads(self, framework, run):
        trained = steps_of_slow_site(framework, run, lambda _: 4 * FAST_MS, lambda _: FAST_MS)
        self.assertEqual(trained, list(range(STEPS)))

    @in_each(*TRAINERS)
    def test_a_site_idles_only_while_its_compute_is_the_cause(self, framework, run):
        trained = steps_of_slow_site(
            framework,
            run,
            reading_ms=lambda step: 0.1 * FAST_MS if step < 30 else 6 * FAST_MS,
            passes_ms=lambda _: 2 * FAST_MS,
        )
        self.assertLessEqual(len([step for step in trained if 10 <= step < 30]), 10)
        self.assertEqual(trained[-20:], list(range(STEPS - 20, STEPS)))


class LoaderWithWorkers:
    """Finishes a batch every `period_ms`, whatever the script does meanwhile."""

    num_workers = 2

    def __init__(self, clock, period_ms):
        self._clock = clock
        self._period_ms = period_ms

    def __iter__(self):
        self._clock.advance(5000)  # to start the workers
        ready_ms = self._clock.ms
        while True:
            self._clock.advance(max(0, ready_ms - self._clock.ms))
            yield None
            ready_ms += self._period_ms


class WorkersTest(unittest.TestCase):
    def time_sum(self, period_ms, passes_ms, trains_every):
        self.addCleanup(mock.patch.stopall)
        clock = FakeClock()
        batches = _reading.timed_batches(LoaderWithWorkers(clock, period_ms))
        time_sum = _reading.StepTimeSum()
        reading = _reading.ReadingClock()
        for step in range(300):
            begin_ms = clock.ms
            next(batches)
            has_trained = step % trains_every == 0
            clock.advance(has_trained * passes_ms)
            time_sum.add((clock.ms - begin_ms) / 1e3, has_trained, reading.take())
        return time_sum

    def test_a_wait_for_them_that_is_shorter_than_the_passes_shows_that_they_set_the_pace(self):
        for trains_every in 1, 2:
            self.assertTrue(self.time_sum(150, 100, trains_every).is_limited_by_data())
        self.assertFalse(self.time_sum(90, 100, trains_every=1).is_limited_by_data())

    def test_waits_in_idle_steps_do_not_lead_to_ever_more_idle_steps(self):
        time_sum = self.time_sum(period_ms=150, passes_ms=300, trains_every=4)
        self.assertFalse(time_sum.is_limited_by_data())
        self.assertLess(time_sum.seconds_per_trained_step(), 0.5)  # All the time would give 0.67.


if __name__ == "__main__":
    unittest.main()
