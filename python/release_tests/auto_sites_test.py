"""method="auto" across sites that are slow, join, die and resume."""

import contextlib
import functools
import io
import os
import time
import unittest

import apis
import site_jobs
import starling
import torch
import torch.distributed as dist
import workers
from fake_times import pretend
from site_jobs import is_said, say, until
from workers import assert_same, flat, loss, net

DECAY = 0.99
SLOWNESS = 1, 2.5, 1  # by site


class Script:
    """A site's loop with a scheduler and a sampler, which logs each iteration that it sees."""

    def __init__(self, **options):
        self.model = starling.DataParallel(net(), method="auto", **options)
        self.optimizer = apis.adamw(self.model)
        self.scheduler = torch.optim.lr_scheduler.ExponentialLR(self.optimizer, DECAY)
        self.parts = self.model, self.optimizer, self.scheduler
        self.log = {}

    def steps(self, total, idle_steps=True):
        batches = iter(starling.Sampler(self.model, range(1000), 1, shuffle=False))
        for step in self.model.steps(total, idle_steps=idle_steps):
            (example,) = next(batches)
            self.log[step] = example, self.scheduler.get_last_lr()[0]
            loss(self.model, example, self.model.worker).backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            self.scheduler.step()
            yield step

    def result(self):
        self.model.average()
        return {"log": self.log, "weights": flat(self.model), "history": self.model.history}


def at_site(run, site):
    pretend(exchange_steps=0.7, slowness=SLOWNESS[site])
    return Script(site=run.folder(site), set={"min_workers": 2})


def at_two_sites(run, function, processes=(1, 1)):
    for site, count in enumerate(processes):
        run.start(f"{function.__name__}{site}", count, functools.partial(function, site))
    return [run.results(f"{function.__name__}{site}")[0] for site in range(2)]


class SlowSiteTest(unittest.TestCase):
    def test_it_idles_keeps_its_schedule_and_its_data_and_resumes_exactly(self):
        def whole(site):
            script = at_site(run, site)
            for step in script.steps(110):
                if step % 7 == 0:  # The slow site misses most of these evaluations.
                    with script.model.averaged():
                        pass
                if step == 50:
                    states = [part.state_dict() for part in script.parts]
                    torch.save(states, f"checkpoint{site}.{dist.get_rank()}")
            return script.result()

        def resumed(site):
            script = at_site(run, site)
            pretend(exchange_steps=9)
            states = torch.load(f"checkpoint{site}.{dist.get_rank()}")
            for part, state in zip(script.parts, states, strict=True):
                part.load_state_dict(state)
            list(script.steps(110))
            return script.result()

        with site_jobs.sites(2) as run:
            fast, slow = at_two_sites(run, whole, (1, 2))
            again, _ = at_two_sites(run, resumed, (1, 2))
        self.assertEqual(list(fast["log"]), list(range(110)))
        self.assertEqual(len(slow["log"].keys() & range(50, 100)), 20)
        for position, (step, (example, rate)) in enumerate(slow["log"].items()):
            self.assertEqual(example, 500 + 2 * position)
            self.assertAlmostEqual(rate, 0.02 * DECAY**step)
        assert_same(slow["weights"], fast["weights"], 0)
        assert_same(again["weights"], fast["weights"], 0)

    def test_each_of_its_examples_counts_as_much_as_one_of_the_fast_site(self):
        def train(site):
            pretend(exchange_steps=0.7, slowness=SLOWNESS[site])
            weights = torch.nn.Embedding.from_pretrained(torch.zeros(2, 1), freeze=False)
            settings = {
                "min_workers": 2,
                "mixing.every_steps": 50,
                "algorithm.config.progress_scale": 1,
            }
            model = starling.DataParallel(
                weights, method="auto", site=run.folder(site), set=settings
            )
            optimizer = torch.optim.SGD(model.parameters(), lr=1)
            for _ in model.steps(100, idle_steps=True):
                model.add_tokens(8)
                (-model(torch.tensor(site))).backward()
                optimizer.step()
                optimizer.zero_grad()
            with model.averaged(exact=False):
                return flat(model), model.contributions

        with site_jobs.sites(2) as run:
            (moved, shares), _ = at_two_sites(run, train)
        # Both train in the first interval. The second moves as far as 50 steps, in shares of 5:2.
        assert_same(moved, 25 + 50 * torch.tensor([5 / 7, 2 / 7]), 1e-4)
        self.assertAlmostEqual(shares[1], 2 / 7)

    def test_by_default_it_keeps_every_iteration_and_hears_what_idling_would_gain(self):
        def train(site):
            script = at_site(run, site)
            seen = []
            with contextlib.redirect_stderr(io.StringIO()) as printed:
                workers.train(*script.parts[:2], script.model.steps(120), seen.append)
            return seen, printed.getvalue()

        with site_jobs.sites(2) as run:
            for steps, message in at_two_sites(run, train):
                self.assertEqual(steps, list(range(120)))
                self.assertIn("With idle_steps=True at site 1, the speed-up would be", message)

    def test_an_exact_average_that_it_would_miss_is_refused(self):
        def train(site):
            script = at_site(run, site)
            for step in script.steps(60):
                if step == 51:
                    with self.assertRaisesRegex(starling.RunError, "site 1 idles in this step"):
                        script.model.average()
            return script.result()

        with site_jobs.sites(2) as run:
            fast, slow = at_two_sites(run, train)
        assert_same(slow["weights"], fast["weights"], 0)


class MembersTest(unittest.TestCase):
    def test_each_change_brings_a_new_choice_and_the_history_replays(self):
        def train(site):
            script = at_site(run, site)
            for step in script.steps(10**6):
                time.sleep(0.005)
                members = script.model.members
                if step > 12:
                    say("begun")
                last = script.model.history["choice"][-1]
                if site == 0 and last["trained_steps"] == [50, 20, 50]:
                    say("site0 dies")
                    os._exit(1)
                if members == [1, 2] and last["trained_steps"] and step % 50 == 0:
                    break
            return script.result()

        def replay():
            script = Script(set={"faults": joiner["history"]})
            list(script.steps(max(joiner["log"]) + 1))
            if dist.get_rank() > 0:
                assert_same(script.result()["weights"], joiner["weights"], 0)

        with site_jobs.sites(2, spare=1) as run:
            for site in range(2):
                run.start(f"site{site}", 1, functools.partial(train, site))
            until(lambda: is_said("begun"))
            run.add(2)
            run.start("site2", 1, functools.partial(train, 2))
            (slow,), (joiner,) = map(run.results, ["site1", "site2"])
        self.assertEqual(slow["history"]["choice"], joiner["history"]["choice"])
        assert_same(slow["weights"], joiner["weights"], 0)
        workers.run(3, replay)


if __name__ == "__main__":
    unittest.main()
