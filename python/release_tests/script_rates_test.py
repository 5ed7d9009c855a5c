"""Under methods/slow_link, SGD and weight decay act at the rates that the script has set."""

import copy
import functools
import itertools
import math
import unittest
from unittest import mock

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, told
from starling._model._inner_optimizer import InnerOptimizer
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from workers import assert_same, flat, net, on, train

TIMETABLES = [(1, 1), (2, 1), (4, 4), (16, 1), (16, 16), (32, 2)]  # intervals and delays


def timetable(interval, delay):
    return {"mixing.every_steps": interval, "algorithm.config.delay": delay}


def ones():
    """Each of its rows is one fragment."""
    model = nn.Linear(1024, 16, bias=False, dtype=torch.float64)
    nn.init.ones_(model.weight)
    return model


def rate_of_mean(loop, interval, gradient, scale=lambda weights: weights):
    """Returns how far scale(the outer model) falls in a step, once the momentum has built up."""
    positions = []
    for steps in 24 * interval, 8 * interval:
        for _ in range(steps):
            loop.model(torch.full([1024], gradient, dtype=torch.float64)).sum().backward()
            loop.optimizer.step()
            loop.optimizer.zero_grad()
        with loop.api.averaged(exact=False) as outer:
            positions.append(scale(flat(outer)).mean().item())
    loop.api.close()
    return (positions[0] - positions[1]) / steps


def rate_of_decay(loop, interval):
    return rate_of_mean(loop, interval, gradient=0.0, scale=torch.log)


class SgdTest(unittest.TestCase):
    @on(3)
    def test_the_mean_moves_at_the_scripts_rate_at_every_interval_and_delay(self):
        for api, (interval, delay) in zip(itertools.cycle(APIS), TIMETABLES):
            model = ones()
            sgd = torch.optim.SGD(model.parameters(), 1e-4)
            loop = apis.wrap(api, model, sgd, "slow_link", set=timetable(interval, delay))
            rate = rate_of_mean(loop, interval, gradient=1.0 + dist.get_rank())
            self.assertAlmostEqual(rate / 2e-4, 1, delta=0.01, msg=(interval, delay))


class LeastSquares:
    """One step of SGD takes away the share `step` of the error, so all-reduce is stable below 2."""

    def __init__(self, step):
        self.net = ones()
        sgd = torch.optim.SGD(self.net.parameters(), step)
        self.loop = apis.wrap("DataParallel", self.net, sgd, "slow_link", set=timetable(1, 1))

    def train(self, steps):
        for step in steps:
            random = torch.Generator().manual_seed(997 * dist.get_rank() + step)
            target = 1 + 0.01 * torch.randn(16, 1024, generator=random)
            self.loop.model(torch.zeros(1024, dtype=torch.float64))
            (0.5 * (self.net.weight - target).square().sum()).backward()
            self.loop.optimizer.step()
            self.loop.optimizer.zero_grad()
        return self

    def error(self):
        return (flat(self.net) - 1).abs().max().item()


class InstabilityTest(unittest.TestCase):
    @on(2)
    def test_a_rate_that_only_all_reduce_bears_is_lowered_with_a_warning(self):
        with told("of the learning rate that the script sets"):
            run = LeastSquares(1.5).train(range(300))
        self.assertLess(run.error(), 0.2)

    @on(2)
    def test_so_is_one_at_which_momentum_keeps_oscillating(self):
        torch.manual_seed(0)
        net = nn.Linear(64, 32, bias=False)
        scales = torch.logspace(0, -1, 64)
        teacher = torch.randn(32, 64)
        sgd = torch.optim.SGD(net.parameters(), 1, momentum=0.9)
        loop = apis.wrap("DataParallel", net, sgd, "slow_link", set=timetable(2, 1))
        torch.manual_seed(1 + dist.get_rank())
        with told("have become unstable"):
            for _ in range(400):
                inputs = torch.randn(256, 64) * scales
                (0.5 * (loop.model(inputs) - inputs @ teacher.T).square().sum(1).mean()).backward()
                sgd.step()
                sgd.zero_grad()
        loop.api.average()
        assert_same(net, teacher.flatten(), 0.01)

    @on(2)
    def test_a_stable_rate_stays(self):
        with told(None):
            self.assertLess(LeastSquares(0.5).train(range(300)).error(), 0.2)

    @on(2)
    def test_a_resume_before_and_after_the_change_is_exact(self):
        run = LeastSquares(1.5)
        states = {}
        with told("have become unstable"):
            for step in range(0, 80, 10):
                states[step] = copy.deepcopy([part.state_dict() for part in run.loop[:2]])
                run.train(range(step, step + 10))
        for step in 10, 20, 70:
            resumed = LeastSquares(1.5)
            for part, state in zip(resumed.loop[:2], states[step], strict=True):
                part.load_state_dict(state)
            assert_same(resumed.train(range(step, 80)).net, run.net, 0)


class Shrinking(torch.optim.Optimizer):
    """An optimizer of the script's own, whose name says nothing of its weight decay."""

    def __init__(self, parameters, lr, weight_decay):
        super().__init__(parameters, {"lr": lr, "weight_decay": weight_decay})

    @torch.no_grad()
    def step(self):
        for group in self.param_groups:
            for parameter in group["params"]:
                parameter.mul_(1 - group["lr"] * group["weight_decay"])
                parameter.sub_(parameter.grad.sign(), alpha=group["lr"])


class DecayTest(unittest.TestCase):
    DECAY = -math.log(1 - 1e-4)

    @on(2)
    def test_decoupled_decay_shrinks_the_mean_as_under_all_reduce(self):
        decoupled_adam = functools.partial(torch.optim.Adam, decoupled_weight_decay=True)
        kinds = itertools.cycle([torch.optim.AdamW, Shrinking, decoupled_adam])
        for api, kind, (interval, delay) in zip(itertools.cycle(APIS), kinds, TIMETABLES):
            model = ones()
            inner = kind(model.parameters(), lr=1e-3, weight_decay=0.1)
            loop = apis.wrap(api, model, inner, "slow_link", set=timetable(interval, delay))
            rate = rate_of_decay(loop, interval)
            self.assertAlmostEqual(rate / self.DECAY, 1, delta=0.02, msg=(interval, delay))
            self.assertEqual(inner.param_groups[0]["weight_decay"], 0.1)

    @on(4)
    def test_so_does_that_of_starlings_optimizer_and_of_a_worker_with_lanes(self):
        pair = init_device_mesh("cpu", (2, 2), mesh_dim_names=("workers", "pair"))["pair"]
        settings = timetable(2, 1)
        adamw = {"name": "adamw", "config": {"lr": 1e-3, "weight_decay": 0.1}}
        model = ones()
        own = starling.Optimizer(model, "methods/slow_link", set=settings | {"optimizer": adamw})
        self.assertAlmostEqual(rate_of_decay(apis.Loop(model, own, own), 2) / self.DECAY, 1, 2)
        model = ones()
        inner = torch.optim.AdamW(model.parameters(), 1e-3, weight_decay=0.1)
        loop = apis.wrap("DataParallel", model, inner, "slow_link", set=settings, group=pair)
        self.assertAlmostEqual(rate_of_decay(loop, 2) / self.DECAY, 1, 2)

    @on(2)
    def test_decay_that_joins_the_gradient_keeps_its_weight_in_the_loss(self):
        model = ones()
        inner = torch.optim.Adam(model.parameters(), 1e-3, weight_decay=0.1)
        loop = apis.wrap("DataParallel", model, inner, "slow_link", set=timetable(2, 1))
        self.assertAlmostEqual(rate_of_mean(loop, 2, gradient=-0.1), 0)


class CallsTest(unittest.TestCase):
    @on(2)
    def test_the_optimizer_is_called_once_in_a_step_unless_buckets_are_sent_meanwhile(self):
        real = InnerOptimizer.__call__
        for method, calls_in_mixing_step in ("slow_link", 1), ("diloco", 6):
            model = net()
            settings = {"mixing.every_steps": 3, "train.bucket_mb": 1e-6}
            loop = apis.wrap("DataParallel", model, apis.adamw(model), method, set=settings)
            with mock.patch.object(
                InnerOptimizer, "__call__", autospec=True, side_effect=real
            ) as calls:
                train(*loop[:2], range(3))
            self.assertEqual(calls.call_count, 2 + calls_in_mixing_step, method)


if __name__ == "__main__":
    unittest.main()
