"""One site's bad batches spoil no other site's model, and people hear of them."""

import functools
import itertools
import json
import math
import unittest
import warnings

import apis  # noqa: F401 (It finds `workers`.)
import site_jobs
import starling
import torch
import torch.distributed as dist
from auto_sites_test import at_two_sites
from site_jobs import is_said, say, until
from starling._method.engine._preemption import PreemptionHandler
from torch import nn
from workers import assert_same, flat, mean, on

STEPS = 62
SGD = functools.partial(torch.optim.SGD, lr=0.05)
ADAM = functools.partial(torch.optim.Adam, lr=0.02)


class Regression:
    def __init__(self, optimizer=SGD, norm=nn.Identity, method="auto", settings=(), **options):
        torch.manual_seed(0)
        self.net = nn.Sequential(nn.Linear(8, 16), norm(16), nn.ReLU(), nn.Linear(16, 1))
        fixed = {"mixing.every_steps": 4, **dict(settings)}
        if method == "auto":
            fixed["algorithm.config.delay"] = 4
        self.model = starling.DataParallel(self.net, method=method, set=fixed, **options)
        self.optimizer = optimizer(self.model.parameters())

    def steps(self, scale_at, total=STEPS):
        for step in self.model.steps(total):
            torch.manual_seed(2 * step + self.model.worker)
            inputs = torch.randn(32, 8)
            (self.model(scale_at(step) * inputs) - inputs[:, :1]).square().mean().backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            yield step

    def train(self, scale, at_step, total=STEPS):
        """Only the last process of worker 1 has a bad batch."""
        is_bad = self.model.worker == 1 and dist.get_rank() == dist.get_world_size() - 1
        steps = self.steps(lambda step: scale if is_bad and step == at_step else 1, total)
        list(steps if total == STEPS else itertools.islice(steps, STEPS))
        return self

    def final_loss(self):
        self.model.average()
        inputs = torch.randn(256, 8, generator=torch.Generator().manual_seed(0))
        return (self.net.eval()(inputs) - inputs[:, :1]).square().mean().item()

    def rejections(self):
        return [self.model.metrics().get(f"rejections/{worker}", 0) for worker in range(2)]


class SpikeTest(unittest.TestCase):
    @on(2)
    def test_it_is_rejected_in_the_weights_and_in_adams_moments(self):
        for optimizer, scale, step in (
            (SGD, 30, 23),
            (SGD, 1e4, 3),
            (ADAM, 1e3, 13),
            (ADAM, 1e12, 9),
        ):
            run = Regression(optimizer).train(scale, step)
            self.assertEqual(run.rejections(), [0, 1], (scale, step))
            self.assertLess(run.final_loss(), 2 * Regression(optimizer).train(1, 0).final_loss())

    @on(2)
    def test_an_option_lets_it_pass(self):
        run = Regression(settings={"algorithm.config.spike_factor": 0}).train(30, 59)
        self.assertGreater(run.final_loss(), 1)

    @on(2)
    def test_a_worker_beside_one_that_barely_moves_may_even_raise_its_rate(self):
        run = Regression(functools.partial(SGD, lr=(1e-4, 1e-9)[dist.get_rank()]), group="process")
        for step in run.steps(lambda _: 1):
            run.optimizer.param_groups[0]["lr"] *= 500 if step == 30 else 1
        self.assertEqual(run.rejections(), [0, 0])

    @on(2)
    def test_all_workers_may_prune_in_one_step(self):
        run = Regression(functools.partial(SGD, lr=1e-4))
        for step in run.steps(lambda _: 1):
            if step == 30:
                run.net[0].weight.data[:8] = 0
        self.assertEqual(run.rejections(), [0, 0])


class BrokenWorkerTest(unittest.TestCase):
    @staticmethod
    def from_step_20(scale, optimizer=SGD):
        run = Regression(optimizer)
        list(run.steps(lambda step: scale if step >= 20 and dist.get_rank() == 1 else 1, 200))
        return run

    @on(2)
    def test_it_stays_out_and_the_end_names_its_share_and_the_option(self):
        for optimizer, scale in (SGD, math.nan), (SGD, 100), (ADAM, 1e4):
            with apis.told('"algorithm.config.spike_factor": 0'):
                run = self.from_step_20(scale, optimizer)
            self.assertEqual(run.rejections()[0], 0)
            self.assertGreater(run.rejections()[1], 40, scale)
            self.assertLess(run.final_loss(), 0.05, scale)

    @on(2)
    def test_one_spike_in_many_turns_needs_no_word_at_the_end(self):
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            run = Regression()
            list(run.steps(lambda step: 30 if (step, dist.get_rank()) == (23, 1) else 1, 200))
            run.model.average()
        self.assertEqual(run.rejections(), [0, 1])
        self.assertFalse([one for one in caught if "have discarded" in str(one.message)])


class AverageTest(unittest.TestCase):
    @on(2)
    def test_after_a_bad_last_batch_it_is_the_healthy_workers_model(self):
        for scale in 1e4, math.nan:
            run = Regression().train(scale, STEPS - 1, total=math.inf)
            healthy = mean(flat(run.net), [0])
            with apis.told("leaves out worker 1, whose weights"):
                run.model.average()
            assert_same(run.net, healthy, 1e-6)
            with apis.told("leaves out worker 1, whose weights"):
                assert_same(Regression().train(scale, STEPS - 1).net, healthy, 1e-6)

    @on(2)
    def test_it_leaves_out_statistics_with_a_spike_that_batch_norm_has_hidden(self):
        with apis.told("leaves out worker 1, whose buffers"):
            run = Regression(norm=nn.BatchNorm1d).train(1e4, 50)
        self.assertEqual(run.rejections(), [0, 0])
        self.assertLess(run.final_loss(), 0.1)

    @on(2)
    def test_a_script_that_never_averages_ends_with_finite_values(self):
        for step in 1, 20, STEPS - 1:
            run = Regression(norm=nn.BatchNorm1d).train(math.nan, step)
            self.assertTrue(all(one.isfinite().all() for one in run.net.state_dict().values()))
            run.model.average()

    @on(2)
    def test_a_mask_keeps_the_infinity_that_the_script_has_put_there(self):
        def with_mask(_):
            module = nn.Identity()
            module.register_buffer("mask", torch.zeros(2))
            return module

        run = Regression(norm=with_mask)
        for step in run.steps(lambda step: math.nan if step == 20 else 1):
            if step == 0:
                run.net[1].mask[0] = -math.inf
        run.model.average()
        self.assertEqual(run.net[1].mask.tolist(), [-math.inf, 0])

    def test_sites_with_lanes_screen_under_any_outer_step(self):
        def train(site):
            options = {"settings": {"min_workers": 2}, "site": sites.folder(site)}
            run = Regression(norm=nn.BatchNorm1d, method=method, **options)
            return run.train(math.inf, STEPS - 1).final_loss()

        for method in "auto", "methods/local_sgd":  # noqa: B007
            with self.subTest(method), site_jobs.sites(2) as sites:
                first, second = at_two_sites(sites, train, (1, 2))
                self.assertEqual(first, second)
                self.assertLess(first, 0.1)


class DivergenceTest(unittest.TestCase):
    @on(2)
    def test_the_run_fails_before_a_second_checkpoint_and_warns_once(self):
        for save_every, expected in (20, [19, 39]), (1000, []):
            run = Regression()
            saved = []
            with warnings.catch_warnings(record=True) as caught:
                with self.assertRaisesRegex(starling.RunError, "every member was rejected"):
                    for step in run.steps(lambda step: math.nan if step > 20 else 1, 1000):
                        if (step + 1) % save_every == 0:
                            run.optimizer.state_dict()
                            saved.append(step)
            self.assertEqual(saved, expected)
            self.assertEqual(sum("got no weight" in str(one.message) for one in caught), 1)


class SitesTest(unittest.TestCase):
    def test_status_has_each_sites_name_weight_and_rejections(self):
        def train(site):
            run = Regression(settings={"min_workers": 2}, site=sites.folder(site))
            list(run.steps(lambda _: (1, math.nan)[site], 40))
            say(f"trained{site}")
            until(lambda: is_said("asked"))

        with site_jobs.sites(2) as sites:
            for site in range(2):
                sites.start(str(site), 1, functools.partial(train, site))
            until(lambda: is_said("trained0") and is_said("trained1"))
            rows = json.loads(sites.status("--json"))["sites"]
            text = sites.status()
            name = sites.folder(1).removeprefix("sites/").replace("_", ":")
        self.assertEqual([(row["weight"], row["rejections"]) for row in rows], [(1, 0), (0, 10)])
        self.assertRegex(text, rf" 0 % +10  {name}\n")

    def test_a_joiner_waits_for_a_donor_that_has_stopped(self):
        def donor():
            run = Regression(site=sites.folder(0))
            if is_said("saved"):
                for part, state in zip((run.net, run.optimizer), torch.load("saved"), strict=True):
                    part.load_state_dict(state)
            for step in run.steps(lambda _: 1, 10**6):
                if is_said("saved") and run.model.members == [0, 1]:
                    return step
                if not is_said("saved") and run.model._trainings.first.session.membership.learners:
                    torch.save([run.net.state_dict(), run.optimizer.state_dict()], "saved")
                    say("saved")
                    return step

        def partner():
            return next(Regression(site=sites.folder(1)).steps(lambda _: 1, 10**6))

        def joiner():
            PreemptionHandler.log = lambda _, text: say("waits" if "return" in text else "other")
            return partner()

        with site_jobs.sites(2) as sites:
            sites.start("donor", 1, donor)
            sites.start("partner", 1, partner)
            sites.results("partner")
            sites.start("joiner", 1, joiner)
            (stopped_at,) = sites.results("donor")
            until(lambda: is_said("waits"))
            sites.start("requeued", 1, donor)
            self.assertGreater(sites.results("joiner")[0], stopped_at)


if __name__ == "__main__":
    unittest.main()
