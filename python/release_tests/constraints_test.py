"""The final average of method="auto" keeps a constraint that all workers' weights meet."""

import itertools
import unittest
from unittest import mock

import apis
import torch
import torch.distributed as dist
from starling._method.engine import _compressed_average
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, mean, on

STEPS = 21
SETTINGS = {"mixing.every_steps": 32}
BOUND = 2**-4  # All types hold it exactly.
IS_KEPT = torch.rand(96, 96, generator=torch.Generator().manual_seed(0)) < 0.5


def make_model(dtype=torch.float32):
    torch.manual_seed(0)
    layers = nn.Linear(5, 96), nn.LayerNorm(96), nn.Linear(96, 96), nn.Tanh(), nn.Linear(96, 3)
    return nn.Sequential(*layers).to(dtype)


def prune(weight):
    weight.mul_(IS_KEPT)


def clamp(weight):
    weight.clamp_(-BOUND, BOUND)


def symmetrize(weight):
    weight.copy_((weight + weight.T) / 2)


def is_met(constrain, weight):
    constrained = weight.detach().clone()
    constrain(constrained)
    return constrained.equal(weight)


def fit(loop, steps, after=lambda step: None):
    for step in steps:
        loss(loop.model, step).float().backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
        with torch.no_grad():
            after(step)


def start(model, optimizer=None, api="DataParallel", **options):
    optimizer = optimizer or torch.optim.AdamW(model.parameters(), 1e-3)
    return apis.wrap(api, model, optimizer, "auto", set=SETTINGS, **options)


class ConstrainedTest(unittest.TestCase):
    def assert_average_meets(self, loop, constrain):
        weight = getattr(loop.model, "module", loop.model)[2].weight
        self.assertTrue(is_met(constrain, weight))
        with loop.api.averaged():
            self.assertTrue(is_met(constrain, weight))
        loop.api.average()
        self.assertTrue(is_met(constrain, weight))

    @on(2)
    def test_edits_after_each_step_also_through_data_and_in_16_bits(self):
        dtypes = torch.float32, torch.bfloat16
        for constrain, dtype in itertools.product([prune, clamp, symmetrize], dtypes):
            for api, uses_data in zip(apis.APIS, [True, False], strict=True):
                model = make_model(dtype)
                loop = start(model, api=api)

                def edit(_, weight=model[2].weight, constrain=constrain, uses_data=uses_data):
                    constrain(weight.data if uses_data else weight)

                fit(loop, range(STEPS), edit)
                self.assert_average_meets(loop, constrain)

    @on(2)
    def test_one_edit_after_the_last_step(self):
        model = make_model()
        loop = start(model)
        fit(loop, range(STEPS))
        with loop.api.averaged():
            pass
        with torch.no_grad():
            symmetrize(model[2].weight)
        self.assert_average_meets(loop, symmetrize)

        model = make_model()
        loop = start(model)
        fit(loop, loop.api.steps(STEPS))
        symmetrize(model[2].weight.data)
        self.assert_average_meets(loop, symmetrize)

    @on(2)
    def test_a_projection_inside_the_optimizer(self):
        class Projected(torch.optim.AdamW):
            def step(self, closure=None):
                super().step(closure)
                constrain(model[2].weight.data)

        for constrain in prune, clamp:
            model = make_model()
            loop = start(model, Projected(model.parameters(), 1e-3))
            fit(loop, range(STEPS))
            self.assert_average_meets(loop, constrain)

    @on(4)
    def test_a_bound_that_only_one_shard_has(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        model = fully_shard(make_model(), mesh=mesh)
        loop = start(model, group=mesh)
        has_bound = dist.get_rank() % 2 == 1
        fit(loop, range(STEPS), lambda _: has_bound and clamp(model[2].weight.to_local()))
        exact = mean(model[2].weight.to_local(), [dist.get_rank() % 2, dist.get_rank() % 2 + 2])
        loop.api.average()
        assert_same(model[2].weight.to_local(), exact, 0)


class UnconstrainedTest(unittest.TestCase):
    @on(2)
    def test_the_average_stays_compressed_also_after_evaluations(self):
        optimizers = torch.optim.AdamW, torch.optim.SGD
        dtypes = torch.float32, torch.bfloat16
        for kind, dtype in itertools.product(optimizers, dtypes):
            model = make_model(dtype)
            loop = start(model, kind(model.parameters(), 1e-3))

            def evaluate(_, loop=loop):
                with loop.api.averaged(exact=True):
                    pass

            fit(loop, itertools.islice(loop.api.steps(2 * STEPS), STEPS), evaluate)
            with mock.patch.object(
                _compressed_average, "average", wraps=_compressed_average.average
            ) as compressed:
                loop.api.average()
            compressed.assert_called_once()
            assert_same(model, mean(flat(model)), 0)


if __name__ == "__main__":
    unittest.main()
