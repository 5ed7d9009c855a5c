"""Where steps() begins after a checkpoint that a job without Starling has saved."""

import copy
import functools
import io
import itertools
import math
import sys
import unittest

import starling
import torch
from apis import APIS, adamw, told, wrap
from fake_times import pretend
from site_jobs import sites
from torch.optim import lr_scheduler
from workers import assert_same, flat, loss, net, on, train


def sgd(model):
    return torch.optim.SGD(model.parameters(), 0.01, 0.9)


class Counting(torch.optim.Optimizer):
    """Keeps a count and a moment that each step replaces, as optimizers of papers often do."""

    def __init__(self, model, first_count=0):
        super().__init__(model.parameters(), {"lr": 0.01})
        self.first_count = first_count

    def step(self, closure=None):
        for parameter in self.param_groups[0]["params"]:
            state = self.state[parameter]
            state["step"] = state.get("step", self.first_count) + 1
            state["mean"] = 0.9 * state.get("mean", 0) + parameter.grad
            parameter.data -= self.param_groups[0]["lr"] * state["mean"]


def loaded(make, states=None):
    model = net()
    optimizer = make(model)
    if states:
        model.load_state_dict(states[0])
        optimizer.load_state_dict(copy.deepcopy(states[1]))
    return model, optimizer


def after_plain_steps(make, count, states=None):
    model, optimizer = loaded(make, states)
    for step in range(count):
        optimizer.zero_grad()
        loss(model, step, rank=0).backward()
        optimizer.step()
    return model.state_dict(), optimizer.state_dict()


def steps_of(loop, total, **options):
    made = []
    train(*loop[:2], loop.api.steps(total, **options), made.append)
    return made


class OneJobTest(unittest.TestCase):
    @on(2)
    def test_the_script_or_else_the_optimizer_tells_it(self):
        for api, method in itertools.product(APIS, ["allreduce", "diloco"]):
            for make, start, first in (adamw, None, 9), (adamw, 0, 0), (adamw, 10, 10), (sgd, 9, 9):
                loop = wrap(api, *loaded(make, after_plain_steps(make, 9)), method)
                self.assertEqual(steps_of(loop, 12, start=start), [*range(first, 12)])
                self.assertEqual(steps_of(loop, 14, start=start), [12, 13])
                sampler = starling.Sampler(loop.api, range(99), 1, shuffle=False)
                self.assertEqual(next(iter(sampler)), [14 + 49 * loop.api.worker])

    @on(2)
    def test_a_finished_run_makes_no_step(self):
        loop = wrap("DataParallel", *loaded(adamw, after_plain_steps(adamw, 9)), "allreduce")
        with told("steps() goes on at step 9"):
            self.assertEqual(steps_of(loop, 9), [])
        for api in APIS:
            model, optimizer = loaded(adamw)
            steps_of(wrap(api, model, optimizer, "diloco"), 9)
            states = model.state_dict(), optimizer.state_dict()
            self.assertEqual(steps_of(wrap(api, *loaded(adamw, states), "diloco"), 9), [])

    @on(2)
    def test_a_second_stage_as_long_as_the_first_makes_all_its_steps(self):
        cases = [*itertools.product(APIS, ["diloco", "auto"]), ("Optimizer", "allreduce")]
        for api, method in cases:
            loop = wrap(api, *loaded(adamw, after_plain_steps(adamw, 9)), method)
            with told("steps() counts from 0, although"):
                self.assertEqual(steps_of(loop, 9), [*range(9)])

    @on(2)
    def test_a_fresh_scheduler_begins_a_new_run_and_a_loaded_one_resumes(self):
        def schedule(optimizer):
            warm_up = lr_scheduler.LinearLR(optimizer, total_iters=3)
            decay = lr_scheduler.ExponentialLR(optimizer, 0.9)
            return lr_scheduler.SequentialLR(optimizer, [warm_up, decay], [3])

        for api, method in itertools.product(APIS, ["allreduce", "diloco"]):
            for position, total in (0, 9), (0, 12), (9, 12):
                loop = wrap(api, *loaded(adamw, after_plain_steps(adamw, 9)), method)
                scheduler = schedule(loop.optimizer)
                scheduler.load_state_dict(scheduler.state_dict() | {"last_epoch": position})
                self.assertEqual(steps_of(loop, total), [*range(position, total)])
                sampler = starling.Sampler(loop.api, range(99), 1, shuffle=False)
                self.assertEqual(next(iter(sampler)), [total + 49 * loop.api.worker])

    @on(2)
    def test_a_count_that_each_step_replaces_tells_it_only_after_a_load(self):
        makers = Counting, functools.partial(Counting, first_count=torch.tensor(0.0))
        for make, method in itertools.product(makers, ["allreduce", "diloco"]):
            model, optimizer = loaded(make)
            for step in range(4):
                optimizer.zero_grad()
                loss(model, step, rank=0).backward()  # All-reduce needs equal optimizers.
                optimizer.step()
            states = copy.deepcopy((model.state_dict(), optimizer.state_dict()))
            with told("steps() counts from 0, although"):
                loop = wrap("DataParallel", model, optimizer, method)
                self.assertEqual(steps_of(loop, 6), [*range(6)])
            loop = wrap("DataParallel", *loaded(make, states), method)
            self.assertEqual(steps_of(loop, 6), [4, 5])

    @on(2)
    def test_start_wins_over_an_outdated_record(self):
        for api, make, start in itertools.product(APIS, [adamw, sgd], [0, 1]):
            model, optimizer = loaded(make)
            steps_of(wrap(api, model, optimizer, "diloco"), 3)
            states = after_plain_steps(make, 6, (model.state_dict(), optimizer.state_dict()))
            loop = wrap(api, *loaded(make, states), "diloco")
            self.assertEqual(steps_of(loop, 4, start=start), [*range(start, 4)])

    @on(2)
    def test_it_is_zero_with_a_warning_where_no_count_fits(self):
        model, optimizer = loaded(adamw)
        train(model, optimizer, range(2))  # an earlier stage of this job
        others = [loaded(make, after_plain_steps(make, 9)) for make in (adamw, sgd)]
        for pair in (model, optimizer), *others:
            with told("steps() counts from 0, although"):
                self.assertEqual(steps_of(wrap("DataParallel", *pair, "diloco"), 3), [0, 1, 2])

    @on(2)
    def test_an_outdated_record_is_dropped_also_without_a_stamp(self):
        for api, has_stamp in itertools.product(APIS, [True, False]):
            model, optimizer = loaded(adamw)
            steps_of(wrap(api, model, optimizer, "diloco"), 3)
            state = optimizer.state_dict()
            if not has_stamp:
                del state["param_groups"][0]["starling"]["stamp"]
            states = after_plain_steps(adamw, 6, (model.state_dict(), state))
            model, optimizer = loaded(adamw, states)
            weights = flat(model)
            loop = wrap(api, model, optimizer, "gossip")
            if loop.api.worker == 0:
                assert_same(model, weights, 0)
            with told("trained on without Starling after step 3"):
                self.assertEqual(steps_of(loop, 11), [9, 10])

    @on(1)
    def test_a_wrong_start_is_refused(self):
        loop = wrap("DataParallel", *loaded(adamw), "diloco")
        for start in -1, 1.5, True, "3":
            self.assertRaisesRegex(starling.ConfigError, "start is", loop.api.steps, 9, start=start)
        steps_of(loop, 2)
        self.assertRaisesRegex(starling.ConfigError, "already trained", loop.api.steps, 9, start=5)


class TotalTest(unittest.TestCase):
    @on(2)
    def test_auto_chooses_under_any_total(self):
        for total in 2**62 - 1, sys.maxsize, 10**30, 10**400, 1e300, math.inf, 14.5:
            loop = wrap("DataParallel", *loaded(adamw), "auto", group="process")
            pretend(exchange_steps=2.5)
            train(*loop[:2], itertools.islice(loop.api.steps(total), 14))
            self.assertGreater(loop.api.history["choice"][-1]["at_step"], 0)


class SitesTest(unittest.TestCase):
    def of_second_site(self, prepare, untrained=lambda: loaded(sgd)):
        """Returns what it prints and raises beside an untrained site."""

        def job(site):
            sys.stderr = io.StringIO()
            pair = prepare() if site else untrained()
            options = {"site": run.folder(site), "set": {"min_workers": 2}}
            try:
                steps_of(wrap("DataParallel", *pair, "auto", **options), 4)
            except starling.ConfigError as error:
                return str(error)
            return sys.stderr.getvalue()

        with sites(2) as run:
            for site in 0, 1:
                run.start(str(site), 1, functools.partial(job, site))
            return run.results("1")[0]

    def test_trained_moments_without_a_step_are_not_replaced(self):
        said = self.of_second_site(lambda: loaded(sgd, after_plain_steps(sgd, 9)))
        self.assertIn("untrained model would replace it", said)

    def test_trained_weights_alone_are_named(self):
        def only_weights():
            model, _ = loaded(sgd, after_plain_steps(sgd, 9))
            return model, sgd(model)

        self.assertIn("in the initial weights", self.of_second_site(only_weights))

    def test_also_if_only_a_row_of_the_largest_of_many_tensors_was_trained(self):
        def deep(change):
            model = torch.nn.Sequential(net(), *(torch.nn.LayerNorm(3) for _ in range(4))).double()
            with torch.no_grad():
                model[0][0].weight[7] += change
            return model, sgd(model)

        said = self.of_second_site(lambda: deep(1), lambda: deep(0))
        self.assertIn("in the initial weights", said)


if __name__ == "__main__":
    unittest.main()
