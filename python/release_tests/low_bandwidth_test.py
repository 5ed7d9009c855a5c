"""methods/low_bandwidth against plain PyTorch, and method="auto" within one job."""

import ast
import contextlib
import copy
import io
import itertools
import math
import re
import unittest
from unittest import mock

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, told
from fake_times import pretend
from starling._method.engine._schedule import Choice
from starling._method.engine._session import Session
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, mean, net, on, train


def sgd(model):
    return torch.optim.SGD(model.parameters(), 0.05, momentum=0.5)


def one_bit(values):
    is_below = values < values.mean()
    return torch.where(is_below, values[is_below].mean(), values[~is_below].mean())


def in_plain_torch(make_optimizer, steps, every, scale, own_share, delay=None):
    model = net()
    optimizer = make_optimizer(model)
    weights = [parameter.data for parameter in model.parameters()]
    anchors = copy.deepcopy(weights)
    starts = copy.deepcopy(weights)
    errors = [torch.zeros_like(one) for one in weights]
    for step in range(steps):
        train(model, optimizer, [step])
        for x, anchor, start, error in zip(weights, anchors, starts, errors, strict=True):
            if (step + 1) % every == 0:
                progress = scale * (start - x)
                x.copy_(start.copy_(anchor - own_share * progress))
                message = one_bit(error.mul_(0.9).add_(progress))
                error -= message
                anchor -= mean(message)
            elif (step + 1) % every == delay:
                x += anchor - start
                start.copy_(anchor)
    return model


def auto(api="DataParallel", settings=None):
    model = net()
    optimizer = apis.adamw(model)
    if api == "Optimizer":
        optimizer = starling.Optimizer(model, "auto", optimizer, set=settings, group="process")
        return apis.Loop(model, optimizer, optimizer)
    model = starling.DataParallel(model, method="auto", set=settings, group="process")
    return apis.Loop(model, optimizer, model)


def printed_by(loop, steps):
    """Trains, and returns what worker 0 has printed."""
    with contextlib.redirect_stderr(io.StringIO()) as stream:
        train(*loop[:2], steps)
    texts = [stream.getvalue()]
    dist.broadcast_object_list(texts)
    return texts[0]


def without_weights_sent():
    return mock.patch.object(Session, "average_weights", side_effect=AssertionError)


class RecipeTest(unittest.TestCase):
    @on(3)
    def test_it_equals_plain_pytorch(self):
        late = {"mixing.every_steps": 4, "algorithm.config.delay": 1}
        for api, (make_optimizer, settings, *rule) in itertools.product(
            APIS,
            [
                (apis.adamw, {}, 2, 3**0.5, 1),
                (sgd, {}, 2, 3**0.25, 0.75 / 3**0.25),
                (apis.adamw, {"mixing.every_steps": 8}, 8, 3**0.125, 0.5),
                (apis.adamw, late, 4, 3**0.25, 0.75, 1),
            ],
        ):
            model = net()
            one_bit = settings | {"mixing.compressor.name": "one_bit"}
            loop = apis.wrap(api, model, make_optimizer(model), "low_bandwidth", set=one_bit)
            assert_same(train(*loop[:2], range(17)), in_plain_torch(make_optimizer, 17, *rule))

    @on(2)
    def test_weights_that_are_loaded_in_mid_run_are_no_progress(self):
        model = net()
        loop = apis.wrap(
            "DataParallel", model, sgd(model), "low_bandwidth", set={"mixing.memory": 0}
        )
        train(*loop[:2], range(5))
        model.load_state_dict(net(7).state_dict())
        loop.optimizer.param_groups[0]["lr"] = 0
        assert_same(train(*loop[:2], range(5, 12)), net(7))

    @on(2)
    def test_a_divergence_is_told_with_a_remedy(self):
        for method, weighs in itertools.product(["diloco", "low_bandwidth"], [False, True]):
            loop = apis.started("Optimizer", method)
            if weighs:
                loop.api.add_tokens(1)
            (math.nan * loss(loop.model, 0)).backward()
            with told("halve the learning rate"):
                loop.optimizer.step()
                train(*loop[:2], range(1, 4))


class AverageTest(unittest.TestCase):
    @on(3)
    def test_equal_models_send_no_weights_and_an_edited_one_does(self):
        loop = apis.started("DataParallel", "diloco")
        before = flat(train(*loop[:2], range(apis.EVERY)))
        with without_weights_sent(), loop.api.averaged() as model:
            assert_same(model, before, 0)
        if dist.get_rank() == 2:
            next(loop.model.parameters()).data[0, 1] += 3
        expected = mean(flat(loop.model))
        loop.api.average()
        assert_same(loop.model, expected)

    @on(2)
    def test_a_loop_can_ask_for_the_last_outer_model(self):
        loop = apis.started("DataParallel", "diloco")
        outer = flat(train(*loop[:2], range(apis.EVERY)))
        own = flat(train(*loop[:2], [apis.EVERY]))
        with without_weights_sent(), loop.api.averaged(exact=False) as model:
            assert_same(model, outer, 0)
        assert_same(loop.model, own, 0)

    @on(2)
    def test_an_average_inside_averaged_is_exact_and_stays(self):
        for api, exact in zip(APIS, [True, False], strict=True):
            loop = apis.started(api, "diloco")
            expected = apis.started(api, "diloco")
            for one in loop, expected:
                train(one.model, one.optimizer, range(4))
            expected.api.average()
            with loop.api.averaged(exact=exact), loop.api.averaged():
                loop.api.average()
                assert_same(loop.model, expected.model, 0)
            for one in loop, expected:
                train(one.model, one.optimizer, range(4, 7))
            assert_same(loop.model, expected.model, 0)

    @on(2)
    def test_under_auto_only_the_last_iteration_averages_exactly(self):
        pretend(exchange_steps=0.5)
        loop = auto()
        for step in loop.api.steps(12):
            true_average = mean(flat(train(*loop[:2], [step])))
            if step % 2 == 0:
                continue
            with loop.api.averaged() as model:
                assert_same(model, mean(flat(model)), 0)
                self.assertEqual(torch.allclose(flat(model), true_average), step == 11)
        unevaluated = auto()
        assert_same(train(*unevaluated[:2], unevaluated.api.steps(12)), loop.model, 0)


class AutoTest(unittest.TestCase):
    @on(2)
    def test_real_measurements_give_one_choice_whose_history_replays(self):
        for api in APIS:
            loop = auto(api)
            self.assertEqual(printed_by(loop, range(40)).count("auto has chosen"), 1)
            histories = [None, None]
            dist.all_gather_object(histories, loop.api.history)
            self.assertEqual(*histories)
            replay = auto(api, {"faults": loop.api.history})
            self.assertEqual(printed_by(replay, range(40)), "")
            assert_same(replay.model, loop.model, 0)

    @on(2)
    def test_a_resume_keeps_the_choice_and_so_do_the_printed_settings(self):
        pretend(exchange_steps=0.5, compression_steps=2)
        loop = auto()
        text = printed_by(loop, range(10))
        settings = ast.literal_eval(re.search(r'"methods/slow_link", set=(\{.*?\})', text)[1])
        self.assertEqual(settings, {"mixing.every_steps": 29, "algorithm.config.delay": 2})
        with loop.api.averaged(exact=False):
            weights = copy.deepcopy(loop.model.state_dict())
        state = copy.deepcopy(loop.optimizer.state_dict())
        train(*loop[:2], range(10, 35))
        pretend(exchange_steps=20)
        for resumed in auto(), apis.started("DataParallel", "slow_link", set=settings):
            resumed.model.load_state_dict(weights)
            resumed.optimizer.load_state_dict(copy.deepcopy(state))
            assert_same(train(*resumed[:2], range(10, 35)), loop.model, 0)

    @on(2)
    def test_it_says_when_all_reduce_would_do_or_nothing_pays(self):
        for exchange_steps, settings, words in [
            (0.001, None, "all-reduce would be about as fast"),
            (3, None, '{"mixing.every_steps": 4} for 2 workers, with an expected goodput of 1.00'),
            (5000, None, "No setting pays"),
            (30, {"mixing.every_steps": 3}, "3} for 2 workers, with an expected goodput of 0.10"),
        ]:
            pretend(exchange_steps)
            self.assertIn(words, printed_by(auto(settings=settings), range(10)))

    @on(4)
    def test_replicas_and_shards_choose_alike_and_agree(self):
        pretend(exchange_steps=0.4 + 0.1 * dist.get_rank(), compression_steps=0.15)
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "inside"))["inside"]
        results = []
        for module in net(), fully_shard(net(), mesh=mesh):
            model = starling.DataParallel(module, method="auto", group=mesh)
            train(model, apis.adamw(model), range(18))
            self.assertEqual(model.history["choice"][-1]["every_steps"], 4)
            with model.averaged(exact=False), torch.no_grad():
                results.append(loss(model, 0, rank=0))
            model.average()
        assert_same(*results)

    @on(1)
    def test_a_damaged_history_is_refused(self):
        good = {"at_step": 0, "every_steps": 2, "delay": 2, "trained_steps": []}
        edits = [{"at_step": 1}, {"every_steps": 0}, {"delay": "2"}, {"trained_steps": [0]}]
        for choices in 5, [], [{}], [good, good], *([good | edit] for edit in edits):
            with self.assertRaisesRegex(starling.ConfigError, "are damaged"):
                auto(settings={"faults": {"choice": choices}})

    def test_idle_steps_are_evenly_spread_and_spare_the_ends_of_a_period(self):
        for count in range(2, 51):
            choice = Choice(0, 1, 1, (count,))
            steps = [step for step in range(50, 100) if choice.trains(0, step)]
            gaps = {later - earlier for earlier, later in itertools.pairwise(steps)}
            self.assertEqual((len(steps), steps[0], steps[-1]), (count, 50, 99))
            self.assertLessEqual(max(gaps) - min(gaps), 1)


if __name__ == "__main__":
    unittest.main()
