"""Quantized all-reduce in scripts: as a recipe, as DDP's hook, and as a choice of auto."""

import json
import math
import os
import unittest
from unittest import mock

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, told
from fake_times import pretend_waits
from staged_jobs import (
    count_models,
    flat_gradient,
    history,
    load,
    on_nodes_of,
    printed,
    recipes_of,
    saved,
    started,
    wide_net,
)
from starling._loop import _regimes
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, loss, on, run, train

ALL_REDUCE = "methods/allreduce"
RECIPE = "quantized_allreduce"
BITS = "mixing.compressor.config.bits"
ERROR_OF_A_STAGE = {8: 0.009, 4: 0.108, 3: 0.197, 2: 0.367, 1: 0.756}


def on_nodes(*node_of_rank):
    os.environ.update(GROUP_RANK=str(node_of_rank[dist.get_rank()]), LOCAL_WORLD_SIZE="")


def with_hook(model=None, bits=4, **options):
    loop = started("DDP", model, **options)
    starling.register_quantized_hook(loop.model, bits)
    return loop


def first_gradient(loop):
    loss(loop.model, 0).backward()
    return flat_gradient(loop.model).double()


class MeanTest(unittest.TestCase):
    @on(2)
    def test_the_error_is_that_of_the_width(self):
        model = nn.Linear(5, 3)
        model.extra = nn.Parameter(torch.zeros(160, 128))
        torch.manual_seed(0)
        common = torch.randn(160, 128)
        for bits, expected in ERROR_OF_A_STAGE.items():
            ddp = DistributedDataParallel(model)
            starling.register_quantized_hook(ddp, bits)
            model.zero_grad()
            (loss(ddp, 0) + (model.extra * common).sum()).backward()
            error = float((model.extra.grad - common).norm() / common.norm())
            self.assertAlmostEqual(error / expected, 1, delta=0.05)
            del ddp

    @on(5)
    def test_unequal_nodes_get_the_same_bits_through_every_interface_and_with_any_buckets(self):
        on_nodes(0, 1, 2, 1, 1)
        exact = first_gradient(started("DDP"))
        error = (first_gradient(with_hook()) - exact).norm() / exact.norm()
        self.assertTrue(0.01 < error < 0.2, error)
        expected = train(*with_hook()[:2], range(4))
        self.assertEqual(count_models(expected), 1)
        loops = [started(api, method=RECIPE, set={"seed": 0}) for api in APIS]
        for loop in [*loops, with_hook(bucket_cap_mb=0.001)]:
            assert_same(train(*loop[:2], range(4)), expected, 0)

    @on(4)
    def test_a_node_sends_one_message_to_the_other(self):
        on_nodes(0, 0, 1, 1)
        model = starling.DataParallel(nn.Linear(256, 256, bias=False), method=f"methods/{RECIPE}")
        model(torch.ones(256)).sum().backward()
        message = 256 * 132 + 4 * (4 + 128 + 128)
        self.assertEqual(model.bytes_sent, 4 * 256 * 256 / 2 + message / 2 + message)

    @on(3)
    def test_narrow_types_zeros_and_infinities(self):
        for dtype in torch.float64, torch.bfloat16, torch.float16:
            loop = with_hook(wide_net(dtype), find_unused_parameters=True)
            exact = first_gradient(started("DDP", wide_net(dtype)))
            self.assertLess((first_gradient(loop) - exact).norm(), 0.2 * exact.norm())
            loop.optimizer.zero_grad()
            first, *_, last = loop.model.parameters()
            first.register_hook(torch.zeros_like)
            last.register_hook(lambda grad: grad * (math.inf if dist.get_rank() == 1 else 1))
            loss(loop.model, 1).backward()
            self.assertFalse(first.grad.any())
            self.assertFalse(last.grad.isfinite().any())

    @on(2)
    def test_sparse_gradients_are_exact(self):
        def gradient(make):
            torch.manual_seed(0)
            module = nn.Sequential(nn.Embedding(9, 5, sparse=True), nn.Linear(5, 3))
            model = make(module)
            model(torch.tensor([dist.get_rank(), 4])).sum().backward()
            return module[0].weight.grad.to_dense()

        expected = gradient(DistributedDataParallel)
        assert_same(gradient(lambda module: with_hook(module).model), expected, 0)


class ScriptTest(unittest.TestCase):
    @on(3)
    def test_rank_0s_checkpoint_resumes_bitwise_with_several_passes_in_a_step(self):
        def fit(loop, steps):
            for step in steps:
                loop.optimizer.zero_grad()
                for half in range(2):
                    loss(loop.model, 2 * step + half).backward()
                nn.utils.clip_grad_norm_(loop.model.parameters(), 1)
                loop.optimizer.step()
            return loop.model

        for api in APIS:
            loop = started(api, method=RECIPE, set={BITS: 2})
            fit(loop, range(3))
            checkpoint = [saved(loop)]
            dist.broadcast_object_list(checkpoint)
            resumed = load(started(api, method=RECIPE, set={BITS: 2}), checkpoint[0])
            with told(None):
                assert_same(fit(resumed, range(3, 6)), fit(loop, range(3, 6)), 0)

    @on(2)
    def test_grad_scaler_skips_the_same_step_everywhere_and_changes_no_bit(self):
        scaled, plain = (started("DataParallel", method=RECIPE) for _ in range(2))
        scaler = torch.amp.GradScaler("cpu")
        for step in range(4):
            scaled.optimizer.zero_grad()
            scaler.scale(loss(scaled.model, step)).backward()
            scaler.step(scaled.optimizer)
            scaler.update()
        assert_same(scaled.model, train(*plain[:2], range(4)), 0)
        scaler.scale(loss(scaled.model, 4) * (1e38 if dist.get_rank() else 1)).backward()
        scaler.step(scaled.optimizer)
        scaler.update()
        self.assertEqual(scaler.get_scale(), 2**15)
        assert_same(scaled.model, plain.model, 0)

    @on(3)
    def test_uneven_inputs(self):
        exact = started("DDP")
        loops = with_hook(bits=8), started("DataParallel", method=RECIPE, set={BITS: 8})
        for loop in exact, *loops:
            optimizer = torch.optim.SGD(loop.model.parameters(), 0.01)
            with loop.api.join():
                train(loop.model, optimizer, range(2 + 2 * dist.get_rank()))
        for loop in loops:
            assert_same(loop.model, exact.model, 2e-3)
            self.assertEqual(count_models(loop.model), 1)

    @on(4)
    def test_the_engine_runs_the_recipe_between_groups(self):
        on_nodes_of(2)
        loop = started("DataParallel", method=RECIPE, group="node", set={BITS: 8})
        exact = train(*started("DDP")[:2], range(3))
        self.assertEqual(count_models(train(*loop[:2], range(3))), 1)
        self.assertLess(loss(loop.model, 9), 1.02 * loss(exact, 9))

    def test_the_survivors_name_a_process_that_has_died(self):
        def work():
            on_nodes_of(1)
            loop = started("DataParallel", method=RECIPE, bucket_cap_mb=0.001)
            train(*loop[:2], range(2))
            if dist.get_rank() == 2:
                next(loop.model.parameters()).register_hook(lambda _: os._exit(1))
            with self.assertRaisesRegex(starling.RunError, "worker 2 is dead"):
                train(*loop[:2], range(2, 4))

        run(3, work, lost=[2])

    @on(2)
    def test_mistakes_are_refused(self):
        for make, words in [
            (lambda: with_hook(bits=5), "bits must be"),
            (lambda: with_hook(bits=2 + dist.get_rank()), "differ in their bits"),
            (lambda: starling.register_quantized_hook(wide_net()), "not for a Sequential"),
            (lambda: started("DataParallel", method=RECIPE, set={BITS: 5}), "bits must be"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, words):
                make()
        for damage in {"bits": 5}, {"bits": "4"}, {"bits": 4, "bucket_mb": -1}:
            choice = {"at_step": 0, "recipe": f"methods/{RECIPE}", **damage}
            with self.assertRaisesRegex(starling.ConfigError, "damaged"):
                started("DataParallel", set={"faults": {**history(), "choice": [choice]}})


def deep_net():
    """Its 3 MB make several buckets."""
    torch.manual_seed(0)
    hidden = [nn.Linear(500, 500) for _ in range(3)]
    return nn.Sequential(nn.Linear(5, 500), *hidden, nn.Linear(500, 3))


class AutoTest(unittest.TestCase):
    @on(3)
    def test_it_follows_the_link_in_both_directions_and_a_history_replays_that(self):
        def link(step):
            pretend_waits(0.5 if step < 20 else 4 if step < 90 else 0)
            if step == 30:
                checkpoints.append(saved(loop))

        on_nodes_of(1)
        checkpoints = []
        link(0)
        loop = started("DataParallel")
        with told(None), printed() as text:
            train(*loop[:2], range(300), link)
        exact, wide, narrow, exact_again = recipes_of(loop)
        self.assertEqual([exact, exact_again], 2 * [ALL_REDUCE])
        self.assertLess(narrow, wide)
        self.assertIn(f'method="methods/{RECIPE}", set={{"{BITS}": {wide}}}', text.getvalue())
        self.assertIn("The link is faster", text.getvalue())
        recorded = json.loads(json.dumps(loop.api.history))
        replay = started("DataParallel", set={"faults": recorded})
        assert_same(train(*replay[:2], range(300)), loop.model, 0)
        resumed = load(started("DataParallel"), checkpoints[0])
        train(*resumed[:2], [31])
        self.assertEqual(recipes_of(resumed), [exact, wide])

    @on(2)
    def test_a_slow_codec_is_given_up_for_good_and_is_no_reason_for_local_steps(self):
        on_nodes_of(1)
        pretend_waits(1, codec_steps=2)
        loop = started("DataParallel")
        with printed():
            train(*loop[:2], range(300))
        exact, bits, last = recipes_of(loop)
        self.assertEqual([exact, last], [ALL_REDUCE, "BF16"])
        self.assertIn(bits, (8, 4))

    @on(2)
    def test_short_messages_are_merged_unless_the_script_has_named_their_size(self):
        on_nodes_of(1)
        pretend_waits(0.2)
        for options, merges in ({}, True), ({"bucket_cap_mb": 0.9}, False):
            net = deep_net()
            loop = apis.wrap("DataParallel", net, apis.adamw(net, 1e-4), "auto", **options)
            buckets = []
            hook = loop.api._replicas.hook
            with printed():
                train(*loop[:2], range(12), lambda _: buckets.append(len(hook.bucket_sizes)))  # noqa: B023
            self.assertGreater(loop.api.history["choice"][-1]["bits"], 0)
            self.assertEqual(buckets[-1] < buckets[5], merges)
            self.assertEqual(count_models(loop.model), 1)

    @on(2)
    def test_a_link_that_is_too_slow_for_an_exact_step_begins_quantized(self):
        on_nodes_of(1)
        with mock.patch.object(_regimes.Regimes, "_takes_too_long", lambda _, bits=0: not bits):
            for api in APIS:
                loop = started(api)
                with printed() as text:
                    train(*loop[:2], range(2))
                self.assertEqual(recipes_of(loop)[-1], 4)
                self.assertIn("begins with all-reduce in 4 bits", text.getvalue())


if __name__ == "__main__":
    unittest.main()
