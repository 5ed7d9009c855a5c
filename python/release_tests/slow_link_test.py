"""methods/slow_link against plain PyTorch, and what both overlapped recipes owe a script."""

import copy
import io
import itertools
import math
import unittest
from typing import NamedTuple
from unittest import mock

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, adamw, told
from fake_times import pretend
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from unequal_sites import whole
from workers import assert_same, flat, loss, mean, net, on, train

RECIPES = "slow_link", "low_bandwidth"
METHOD = {  # the recipe without compression
    "algorithm": {
        "name": "overlapped_diloco",
        "config": {
            "fragments": 16,
            "scale_inner_lr": True,
            "outer_momentum": 0.6,
            "row_weights": True,
        },
    },
}
ONE_BIT = {"mixing.compressor.name": "one_bit"}  # which plain PyTorch can follow to the bit
ADAM = {"name": "adam", "config": {"lr": 0.001}}


def every(steps):
    return {"mixing.every_steps": steps}


def sgd(model):
    return torch.optim.SGD(model.parameters(), 0.002, momentum=0.5)


def matrix(dtype=torch.float64, columns=32):
    """With 1,024 columns, each of its rows is one fragment."""
    torch.manual_seed(0)
    return nn.Linear(columns, 16, bias=False, dtype=dtype)


def fit(model, optimizer, steps, after=lambda: None):
    """Each worker's targets concern other rows."""
    rank = dist.get_rank()
    for step in steps:
        generator = torch.Generator().manual_seed(997 * rank + step)
        weight = next(model.parameters())
        inputs = torch.randn(8, weight.shape[1], generator=generator).to(weight.dtype)
        errors = model(inputs) - inputs[:, :16]
        (errors * torch.arange(1, 17).roll(5 * rank)).square().mean().div(50).backward()
        optimizer.step()
        optimizer.zero_grad()
        after()
    return model


def one_bit(values, stretches):
    centred = values - values.mean()
    is_below = centred < 0
    means = torch.where(is_below, centred[is_below].mean(), centred[~is_below].mean())
    stretch = min(centred.dot(centred) / means.dot(means), 1.9) if stretches else 1
    return values.mean() + stretch * means


class Factors(NamedTuple):
    """Those of optim/algorithms/diloco/README.md."""

    first_lr: float  # until the first turn
    lr: float
    own_share: float
    momentum: float
    stretches: bool = False
    keeps_decay: bool = False


def in_plain_torch(make_optimizer, steps, interval, factors):
    model = matrix(columns=1024)
    optimizer = make_optimizer(model)
    (group,) = optimizer.param_groups
    lr, decay = group["lr"], group["weight_decay"]
    own_share, momentum = factors.own_share, factors.momentum

    def scale_rate(scale):
        group["lr"] = lr * scale
        if factors.keeps_decay:
            group["weight_decay"] = decay * (1 - momentum) / scale

    scale_rate(factors.first_lr)
    x = model.weight.data
    anchor, start = x.clone(), x.clone()
    errors, velocity = torch.zeros_like(x), torch.zeros_like(x)
    weights = torch.ones(16)
    turns = min(interval, 16)
    in_flight = []
    for step in range(steps):
        fit(model, optimizer, [step])
        first, stop = ((step % interval + one) * turns // interval * 16 // turns for one in (0, 1))
        if first == stop:
            continue
        scale_rate(factors.lr)
        x[in_flight] += anchor[in_flight] - start[in_flight]
        start[in_flight] = anchor[in_flight]
        rows = in_flight = list(range(first, stop))
        progress = start[rows] - x[rows]
        x[rows] = start[rows] = anchor[rows] - own_share * progress
        undoes = torch.cosine_similarity(progress.flatten(), velocity[rows].flatten(), 0) < -1 / 3
        errors[rows] *= 0 if undoes and momentum else 0.9 ** (4 if factors.stretches else 1)
        errors[rows] += weights[rows, None] * progress
        message = torch.stack([one_bit(row, factors.stretches) for row in errors[rows]])
        errors[rows] -= message
        message = mean(message)
        velocity[rows] = momentum * velocity[rows] + message
        anchor[rows] -= message + momentum * velocity[rows]
        state = optimizer.state[model.weight]
        if "exp_avg_sq" in state and step // interval % math.ceil(8 / interval) == 0:
            squares = state["exp_avg_sq"][rows].mean(1) / (1 - 0.999 ** (step + 1))
            roots = 2 ** ((2 * squares.log2()).floor() / 4)
            weights[rows] = (roots / mean(roots)).float()
    return model


class RuleTest(unittest.TestCase):
    @on(2)
    def test_it_equals_plain_pytorch_and_the_optimizer_shows_its_own_rate(self):
        for api, (make_optimizer, interval, factors) in zip(
            itertools.cycle(APIS),
            [
                (adamw, 2, Factors(1, 2**0.5, 1, 0, keeps_decay=True)),
                (adamw, 32, Factors(2**-0.6, 2**-0.6, 0.75, 0.5, keeps_decay=True)),
                (sgd, 2, Factors(1, 1, 0.75, 0, stretches=True)),
                (sgd, 8, Factors(0.5, 0.5, 0.6, 0.5, stretches=True)),
            ],
        ):
            model = matrix(columns=1024)
            inner = make_optimizer(model)
            rate = inner.param_groups[0]["lr"]
            loop = apis.wrap(api, model, inner, "slow_link", set=every(interval) | ONE_BIT)
            steps = 3 * interval + 9
            fit(*loop[:2], range(steps))
            self.assertEqual(inner.param_groups[0]["lr"], rate)
            assert_same(model, in_plain_torch(make_optimizer, steps, interval, factors), 1e-9)

    @on(2)
    def test_a_lab_has_no_vote_on_rows_that_its_data_hardly_concern(self):
        # Lab 0 pulls towards 1, and lab 1 nine times more weakly towards -1.
        target, strength = [(1, 9), (-1, 1)][dist.get_rank()]
        for kind in torch.optim.Adam, torch.optim.RMSprop, torch.optim.Adamax:
            model = nn.Linear(1, 4, bias=False)
            nn.init.zeros_(model.weight)
            loop = apis.wrap("DataParallel", model, kind(model.parameters()), "slow_link")
            for step in range(150):
                loop.optimizer.param_groups[0]["lr"] = 0.05 * (1 - step / 150)
                (strength * (loop.model(torch.ones(1)) - target).square().sum()).backward()
                loop.optimizer.step()
                loop.optimizer.zero_grad()
            loop.api.average()
            assert_same(model, torch.full([4], 0.8), 0.1)

    @on(2)
    def test_a_worker_that_overflows_restarts_from_the_others_model(self):
        loop = apis.started("Optimizer", "slow_link", set=every(4))
        with told("got no weight"):
            for step in range(12):
                loop.api.add_tokens(1)
                factor = math.nan if (step, dist.get_rank()) == (5, 1) else 1
                (factor * loss(loop.model, step)).backward()
                loop.optimizer.step()
                loop.optimizer.zero_grad()
        self.assertTrue(flat(loop.model).isfinite().all())

    @on(2)
    def test_workers_of_which_only_one_has_sgd_keep_one_outer_model(self):
        model = matrix(columns=1024)
        inner = [adamw, sgd][dist.get_rank()](model)
        loop = apis.wrap("DataParallel", model, inner, "slow_link", set=every(8))
        start = flat(model)
        fit(*loop[:2], range(40))
        with loop.api.averaged(exact=False) as outer:
            assert_same(outer, mean(flat(outer)), 0)
            self.assertGreater((flat(outer) - start).abs().max(), 0.1)


class FinalAverageTest(unittest.TestCase):
    @staticmethod
    def trained(settings=None, columns=1024):
        pretend(exchange_steps=2)
        model = matrix(torch.float32, columns)
        loop = apis.wrap("DataParallel", model, adamw(model), "auto", set=settings, group="process")
        fit(*loop[:2], range(11))
        return loop

    @on(3)
    def test_it_sends_few_bits_and_gives_all_workers_nearly_the_exact_average(self):
        loop = self.trained()
        exact = mean(flat(loop.model))
        with loop.api.averaged(exact=False) as outer:
            distance = (flat(outer) - exact).norm()
        with loop.api.averaged(exact=True) as average:
            assert_same(average, exact, 1e-7)
        real = ProcessGroupCommunicator.gather_messages
        with mock.patch.object(
            ProcessGroupCommunicator, "gather_messages", autospec=True, side_effect=real
        ) as gather:
            loop.api.average()
        # A tile of 16 by 128 has a word, a scale for each row and column, and eight blocks.
        tile_bytes = 4 + 16 + 128 + 8 * 132
        self.assertEqual(gather.call_args.args[1].nbytes, exact.numel() // 2048 * tile_bytes)
        self.assertLess((flat(loop.model) - exact).norm(), 0.3 * distance)
        gathered = [torch.empty_like(exact) for _ in range(3)]
        dist.all_gather(gathered, flat(loop.model))
        self.assertTrue(all(one.equal(gathered[0]) for one in gathered))

    @on(2)
    def test_it_is_exact_on_request_and_for_loaded_weights_and_tiny_models(self):
        def load_at_one_worker(loop):
            if dist.get_rank() == 1:
                loop.model.load_state_dict({k: 2 * v for k, v in loop.model.state_dict().items()})

        for loop, prepare, options in [
            (self.trained(), None, {"exact": True}),
            (self.trained({"exact_average": True}), None, {}),
            (self.trained(columns=32), None, {}),
            (self.trained(), load_at_one_worker, {}),
        ]:
            if prepare:
                prepare(loop)
            exact = mean(flat(loop.model))
            loop.api.average(**options)
            assert_same(loop.model, exact, 1e-7)


class WeightsTest(unittest.TestCase):
    @on(2)
    def test_at_a_rate_of_0_no_16_bit_weight_moves(self):
        for recipe, dtype in itertools.product(RECIPES, [torch.bfloat16, torch.float16]):
            model = matrix(dtype)
            loop = apis.wrap("DataParallel", model, adamw(model), recipe)
            fit(*loop[:2], range(6))
            loop.optimizer.param_groups[0]["lr"] = 0
            settled = flat(fit(*loop[:2], range(6, 12)))
            assert_same(fit(*loop[:2], range(12, 30)), settled, 0)

    @on(2)
    def test_a_pruned_model_learns_and_resumes_exactly(self):
        def pruned(recipe):
            model = matrix()
            loop = apis.wrap("DataParallel", model, adamw(model), recipe)
            return loop, lambda: model.weight.data.mul_(torch.eye(16, 32))

        for recipe in RECIPES:
            loop, prune = pruned(recipe)
            fit(*loop[:2], range(21), prune)
            saved = copy.deepcopy([part.state_dict() for part in loop[:2]])
            fit(*loop[:2], range(21, 240), prune)
            with loop.api.averaged(exact=False) as outer:
                assert_same(outer, torch.eye(16, 32).flatten(), 0.15)
            resumed, prune = pruned(recipe)
            for part, state in zip(resumed[:2], saved, strict=True):
                part.load_state_dict(state)
            assert_same(fit(*resumed[:2], range(21, 240), prune), loop.model, 0)

    @on(2)
    def test_averages_and_edits_without_effect_do_not_change_the_factors(self):
        loop = apis.started("Optimizer", "low_bandwidth")
        for step in range(6):
            train(*loop[:2], [step])
            with torch.no_grad():
                next(loop.model.parameters()).clamp_(-100, 100)
            with loop.api.averaged():
                pass
            if step == 2:
                loop.api.average()
        self.assertIs(loop.optimizer.state_dict()["starling"]["edits"], False)

    @on(2)
    def test_outer_steps_that_keep_growing_are_told_before_they_overflow(self):
        for recipe, setting in zip(RECIPES, ["outer_lr", "progress_scale"], strict=True):
            model = matrix()
            settings = {f"algorithm.config.{setting}": 2.5}
            loop = apis.wrap("DataParallel", model, adamw(model), recipe, set=settings)
            with told("outer steps keep growing"):
                fit(*loop[:2], range(60), lambda model=model: model.weight.data.zero_())
            with loop.api.averaged(exact=False) as outer:
                self.assertLess(flat(outer).abs().max(), 1e15)


class LanesTest(unittest.TestCase):
    @on(4)
    def test_replicas_shards_and_whole_models_agree_across_a_resume(self):
        group = init_device_mesh("cpu", (2, 2), mesh_dim_names=("workers", "pair"))["pair"]

        def trained(interval, model, has_inner=True, resumes=False, **options):
            options |= {"group": group, "set": every(interval)}
            if has_inner:
                wrapper = starling.DataParallel(model, method=METHOD, **options)
                loop = apis.Loop(wrapper, adamw(model), wrapper)
            else:
                own = starling.Optimizer(model, {**METHOD, "optimizer": ADAM}, **options)
                loop = apis.Loop(model, own, own)
            train(*loop[:2], range(11))
            if resumes:
                torch.save(loop.optimizer.state_dict(), file := io.BytesIO())
                loop.optimizer.load_state_dict(torch.load(io.BytesIO(file.getvalue())))
            train(*loop[:2], range(11, 26))
            loop.api.close()
            return whole(model)

        def sharded():
            return fully_shard(net(), mesh=group)

        # Each lane has its own fragments, so only an interval of 1 equals that of a whole model.
        assert_same(trained(1, net(), resumes=True), trained(1, net(), lanes="whole"))
        assert_same(trained(16, net(), resumes=True), trained(16, sharded()))
        replicas = nn.parallel.DistributedDataParallel(net(), process_group=group.get_group())
        assert_same(trained(16, replicas, has_inner=False), trained(16, sharded(), has_inner=False))


class AutoTest(unittest.TestCase):
    @staticmethod
    def auto(settings=None, **options):
        if "site" not in options:
            options.setdefault("group", "process")
        return apis.started("DataParallel", "auto", set=settings, **options)

    @on(2)
    def test_the_interval_changes_in_mid_run_and_resumes_at_any_turn(self):
        pretend(exchange_steps=6.5)
        loop = self.auto()
        states = {}

        def save(step):
            states[step] = copy.deepcopy([part.state_dict() for part in loop[:2]])

        train(*loop[:2], range(30), save)
        last = loop.api.history["choice"][-1]
        self.assertEqual((last["every_steps"], last["delay"]), (8, 1))
        for step in 7, 8, 15, 20:
            resumed = self.auto()
            for part, state in zip(resumed[:2], states[step], strict=True):
                part.load_state_dict(state)
            assert_same(train(*resumed[:2], range(step + 1, 30)), loop.model, 0)

    @on(2)
    def test_it_applies_the_outer_step_that_a_checkpoint_of_low_bandwidth_has_pending(self):
        pretend(exchange_steps=0.5)
        loop = apis.started("DataParallel", "low_bandwidth", set=every(4))
        train(*loop[:2], range(8))
        states = copy.deepcopy([part.state_dict() for part in loop[:2]])
        with loop.api.averaged(exact=False):
            outer_model = flat(loop.model)
        self.assertFalse(flat(loop.model).allclose(outer_model))

        resumed = self.auto(every(4) | {"algorithm.config.delay": 1})
        with told("the method's rule has changed"):
            for part, state in zip(resumed[:2], states, strict=True):
                part.load_state_dict(state)
            resumed.optimizer.param_groups[0]["lr"] = 0.0
            train(*resumed[:2], range(8, 9))
        assert_same(resumed.model, outer_model, 1e-12)

    @on(2)
    def test_the_constants_in_set_tune_its_recipe(self):
        pretend(exchange_steps=0.5)
        settings = {"algorithm.config.outer_lr": 0.8, "algorithm.config.delay": 1} | every(3)
        expected = apis.started("DataParallel", "slow_link", set=settings)
        assert_same(train(*self.auto(settings)[:2]), train(*expected[:2]), 0)

    @on(2)
    def test_it_refuses_steps_by_the_clock(self):
        with self.assertRaisesRegex(starling.ConfigError, "train.sync_seconds"):
            train(*self.auto({"train.sync_seconds": 1})[:2])


if __name__ == "__main__":
    unittest.main()
