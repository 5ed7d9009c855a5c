"""method="auto" follows links and sites whose speed changes in mid-run."""

import functools
import random
import unittest
from unittest import mock

import apis  # noqa: F401 (It finds `workers`.)
import site_jobs
import starling
import torch
import workers
from auto_sites_test import Script, at_site, at_two_sites
from fake_times import STEP_MS, pretend, shorten_windows
from starling._auto._window import TimingWindow
from workers import assert_same, on


def train_on_link(exchange_steps_at, steps, **settings):
    shorten_windows()
    pretend(exchange_steps_at(0))
    script = Script(group="process", set=settings)
    for step in script.steps(10**6):
        pretend(exchange_steps_at(step))
        if step == steps:
            break
    return script.result()


def intervals_of(result):
    return [choice["every_steps"] for choice in result["history"]["choice"][1:]]


def slow_for_a_while(step):
    return 26 if 20 <= step < 70 else 0.5


def replay(result, steps):
    script = Script(set={"faults": result["history"]})
    list(script.steps(steps))
    assert_same(script.result()["weights"], result["weights"], 0)


class LinkTest(unittest.TestCase):
    @on(2)
    def test_the_interval_follows_it_both_ways_and_the_history_replays(self):
        result = train_on_link(slow_for_a_while, 220)
        self.assertEqual(intervals_of(result), [1, 32, 1])
        replay(result, 221)

    @on(2)
    def test_a_short_outage_and_noise_change_nothing(self):
        def noisy(step):
            return 400 if 40 <= step < 46 else 3 * random.Random(step).uniform(0.8, 1.2)

        self.assertEqual(len(intervals_of(train_on_link(noisy, 200))), 1)

    @on(2)
    def test_an_option_freezes_the_choice(self):
        self.assertEqual(intervals_of(train_on_link(slow_for_a_while, 70, adapt=False)), [1])
        with self.assertRaisesRegex(starling.ConfigError, '"adapt" in set= is True or False'):
            Script(set={"adapt": "no"})


class SiteTest(unittest.TestCase):
    def test_idling_passes_from_one_site_to_the_other_and_ends(self):
        def train(site):
            shorten_windows()
            script = at_site(run, site)
            for step in script.steps(260):
                slow_site = 1 if step < 20 else 0 if step < 150 else None
                pretend(exchange_steps=0.7, slowness=2.5 if site == slow_site else 1)
            return script.result()

        with site_jobs.sites(2) as run:
            first, second = at_two_sites(run, train, (1, 2))
        shares = [choice["trained_steps"] for choice in first["history"]["choice"]]
        self.assertEqual(shares, [[], [50, 20], [20, 50], []])
        assert_same(first["weights"], second["weights"], 0)

    def test_a_small_difference_in_speed_must_last_before_a_site_idles(self):
        def train(site):
            shorten_windows()
            script = at_site(run, site)
            pretend(exchange_steps=0.3)
            for step in script.steps(400):
                is_slow = site == 1 and (20 <= step < 90 or step >= 120)
                pretend(exchange_steps=0.3, slowness=1.2 if is_slow else 1)
            return script.result()["history"]["choice"]

        with site_jobs.sites(2) as run:
            choices, _ = at_two_sites(run, train)
        (idling,) = [choice for choice in choices if choice["trained_steps"]]
        self.assertGreater(idling["at_step"], 120)

    def test_a_loop_with_exact_averages_at_any_step_does_not_begin_to_idle(self):
        def train(site):
            shorten_windows()
            script = at_site(run, site)
            pretend(exchange_steps=0.7)
            for step in script.steps(70):
                pretend(exchange_steps=0.7, slowness=3 if site == 1 and step > 10 else 1)
                if step % 7 == 6:
                    with script.model.averaged(exact=True):
                        pass
            return len(script.log)

        with site_jobs.sites(2) as run:
            self.assertEqual(at_two_sites(run, train), [70, 70])

    def test_the_slow_site_alone_can_refuse_idle_steps_at_a_resume(self):
        def save(site):
            script = at_site(run, site)
            for step in script.steps(60):
                if step == 49:
                    torch.save([part.state_dict() for part in script.parts], f"checkpoint{site}")
                    return len(script.log)

        def resume(site):
            script = at_site(run, site)
            for part, state in zip(script.parts, torch.load(f"checkpoint{site}"), strict=True):
                part.load_state_dict(state)
            for _ in script.steps(60, idle_steps=site == 0):
                with script.model.averaged(exact=True):
                    pass
            return len(script.log)

        with site_jobs.sites(2) as run:
            self.assertLess(at_two_sites(run, save)[1], 30)
            self.assertEqual(at_two_sites(run, resume), [10, 10])

    def test_nobody_mixes_until_a_slow_site_has_caught_up_with_its_evaluation(self):
        def train(site):
            shorten_windows()
            mock.patch.object(
                TimingWindow, "evaluation_ms", lambda _: (6, 15)[site] * STEP_MS
            ).start()
            script = at_site(run, site)
            sent = {}
            for step in script.steps(80):
                sent[step] = script.model.bytes_sent
                if step == 49:
                    with script.model.averaged():
                        pass
            return script.result() | {"sent": sent}

        with site_jobs.sites(2) as run:
            fast, slow = at_two_sites(run, train)
        self.assertEqual(fast["sent"][58], fast["sent"][49])
        self.assertGreater(fast["sent"][63], fast["sent"][58])
        self.assertEqual(slow["log"].keys() & range(51, 59), set())
        workers.run(2, functools.partial(replay, fast, 80))


if __name__ == "__main__":
    unittest.main()
