"""Habits of scripts for DDP, which each method follows as DDP does or refuses before any harm."""

import datetime
import itertools
import os
import random
import unittest

import numpy
import starling
import torch
import torch.distributed as dist
from apis import APIS, METHODS, adamw, off_ddp, wrap
from torch import nn
from torch.utils.checkpoint import checkpoint
from workers import assert_same, flat, loss, mean, net, on, train

# With these, each parameter is sent as soon as it has its gradient.
SMALL_BUCKETS = {"train.bucket_mb": 1e-5}
ALL = list(itertools.product(APIS, [*METHODS, "qsgd"]))


def loop_of(api, model, method, optimizer=None, **options):
    if api != "plain":
        options["set"] = {**METHODS.get(method, {}).get("set", {}), **SMALL_BUCKETS}
    return wrap(api, model, optimizer or adamw(model), method, **options)


def assert_as_plain(script):
    for method in METHODS:
        wanted = script("plain", method)
        for api in APIS:
            assert_same(script(api, method), wanted, 1e-10)


class Router(nn.Module):
    """Counts in a buffer how often it has chosen each output."""

    def __init__(self):
        super().__init__()
        self.net = net()
        self.register_buffer("counts", torch.zeros(3).double())

    def forward(self, x):
        scores = self.net(x)
        self.counts += torch.bincount(x[:, :3].argmax(1), minlength=3)
        return scores


class LayerDrop(nn.Module):
    """Skips layers at random, and may checkpoint the others."""

    def __init__(self, checkpoints):
        super().__init__()
        self.last = net()
        self.layers = nn.ModuleList(nn.Linear(5, 5) for _ in range(4)).double()
        self.random = random.Random(dist.get_rank())
        self.checkpoints = checkpoints

    def forward(self, x):
        x = x.clone().requires_grad_()
        for layer in self.layers:
            if self.random.random() > 0.4:
                x = checkpoint(layer, x, use_reentrant=True) if self.checkpoints else layer(x)
        return self.last(x)


class GradientsTest(unittest.TestCase):
    @on(2)
    def test_reentrant_checkpoints_of_layers_that_are_skipped_at_random(self):
        def script(api, method):
            model = LayerDrop(checkpoints=api != "plain")
            return train(*loop_of(api, model, method, **off_ddp(api, method))[:2])

        assert_as_plain(script)

    @on(2)
    def test_the_scripts_hooks_come_before_the_exchange(self):
        def mask(parameter):
            parameter.grad = parameter.grad * (dist.get_rank() + 1)
            parameter.grad[0] = 0

        def script(api, method, is_early=False, **options):
            model = net()
            optimizer = torch.optim.SGD(model.parameters(), 0.1)
            loop = None if is_early else loop_of(api, model, method, optimizer, **options)
            for parameter in model.parameters():
                parameter.register_post_accumulate_grad_hook(mask)
            loop = loop or loop_of(api, model, method, optimizer, **options)
            return train(*loop[:2])

        assert_as_plain(script)
        for api, method in itertools.product(APIS, ["allreduce", "qsgd"]):
            early, late = (script(api, method, first, in_backward=True) for first in (True, False))
            assert_same(early, late, 0)

    @on(2)
    def test_a_gradient_that_the_script_repairs_counts_as_repaired(self):
        def script(api, method, **options):
            model = net()
            model[0].bias.register_hook(lambda gradient: gradient * torch.nan)
            loop = loop_of(api, model, method, **options)
            for step in range(7):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                for parameter in model.parameters():
                    parameter.grad = parameter.grad.nan_to_num()
                loop.optimizer.step()
            return flat(model)

        assert_as_plain(script)
        for api in APIS:
            self.assertTrue(script(api, "qsgd").isfinite().all())
            with self.assertRaisesRegex(starling.RunError, "with in_backward the update is made"):
                script(api, "allreduce", in_backward=True)

    @on(2)
    def test_gradients_may_be_detached_in_place(self):
        def script(api, method):
            model = net()
            options = {"gradient_as_bucket_view": False} if api == "DataParallel" else {}
            loop = loop_of(api, model, method, **options)
            for step in range(7):
                loss(loop.model, step).backward()
                loop.optimizer.step()
                for parameter in model.parameters():
                    parameter.grad.detach_().zero_()
            return model

        assert_as_plain(script)


class TensorsTest(unittest.TestCase):
    @on(2)
    def test_a_script_may_add_up_the_workers_buffers_after_a_step(self):
        def counts(api, method):
            model = Router()
            loop = loop_of(api, model, method)
            totals = []

            def add_up(_):
                dist.all_reduce(model.counts)
                totals.append(model.counts.clone())
                model.counts.zero_()

            train(*loop[:2], after=add_up)
            return torch.cat(totals)

        for api, method in ALL:
            assert_same(counts(api, method), counts("plain", "allreduce"), 0)

    @on(2)
    def test_a_worker_that_skips_a_step_takes_part_in_the_broadcast_of_buffers(self):
        for api in APIS:
            model = Router()
            loop = loop_of(api, model, "qsgd")
            for step in range(4):
                if step == 2 and dist.get_rank() == 1:
                    loop.api.skip_step()
                else:
                    train(*loop[:2], [step])
            self.assertEqual(model.counts.sum(), 4 * 6)
            assert_same(model, mean(flat(model)), 0)

    @on(2)
    def test_a_forward_pass_beside_an_average_is_out_of_step(self):
        model = Router()
        loop = loop_of("DataParallel", model, "allreduce")
        train(*loop[:2], range(2))
        with self.assertRaisesRegex(starling.RunError, "out of step"):
            if dist.get_rank() == 0:
                train(*loop[:2], [2])
            else:
                loop.api.average()

    @on(2)
    def test_a_frozen_parameter_that_ddp_ignores_stays_local(self):
        for api, method in ALL:
            model = net()
            model.own = nn.Parameter(torch.full([2], dist.get_rank()).double(), False)
            model._ddp_params_and_buffers_to_ignore = ["own"]
            loop = loop_of(api, model, method)
            with loop.api.join():
                train(*loop[:2], range(5 + dist.get_rank()))
            loop.api.average()
            self.assertEqual(model.own.tolist(), [dist.get_rank()] * 2)

    @on(2)
    def test_weights_that_share_memory_stay_tied_or_are_refused(self):
        for (api, method), is_trained in itertools.product(ALL, [True, False]):
            model = nn.Sequential(nn.Linear(5, 5), nn.Linear(5, 5), net()).double()
            model[1].weight = nn.Parameter(model[0].weight.data.t(), is_trained)
            if (api, method) == ("DataParallel", "allreduce"):
                train(*loop_of(api, model, method)[:2])
            else:
                with self.assertRaisesRegex(starling.ConfigError, "weight share their memory"):
                    loop_of(api, model, method)
            self.assertEqual(model[1].weight.data_ptr(), model[0].weight.data_ptr())

    @on(2)
    def test_the_columns_of_one_matrix_are_not_tied(self):
        def script(api, method):
            model = nn.Sequential(nn.Linear(5, 5), nn.Linear(5, 5), net()).double()
            columns = torch.linspace(-1, 1, 50).view(5, 10).double().chunk(2, dim=1)
            for layer, part in zip(model, columns, strict=False):
                layer.weight.data = part
                nn.init.zeros_(layer.bias)
            return train(*loop_of(api, model, method)[:2])

        assert_same(script("DataParallel", "diloco"), script("plain", "diloco"), 1e-10)


class JobTest(unittest.TestCase):
    @on(2)
    def test_join_leaves_equal_workers_under_a_rate_from_numpy(self):
        def script(api, method):
            model = net()
            optimizer = torch.optim.SGD(model.parameters(), 0.1)
            loop = loop_of(api, model, method, optimizer)
            schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda n: numpy.cos(n / 9))
            with loop.api.join():
                train(*loop[:2], range(4 + 4 * dist.get_rank()), lambda _: schedule.step())
            return flat(model)

        for api in APIS:
            assert_same(script(api, "allreduce"), script("plain", "allreduce"), 1e-10)
            compressed = script(api, "qsgd")
            assert_same(compressed, mean(compressed), 0)

    @on(2)
    def test_the_group_of_a_node_has_the_jobs_time_limit(self):
        rank = dist.get_rank()
        dist.destroy_process_group()
        limit = datetime.timedelta(hours=2)
        dist.init_process_group("gloo", f"file://{os.getcwd()}/second", limit, 2, rank)
        backend = starling.node_group()._get_backend(torch.device("cpu"))
        self.assertEqual(backend.options._timeout, limit)
        dist.barrier()  # The other process may still be connecting.

    @on(4)
    def test_the_store_does_not_grow_with_mixings_and_averages(self):
        os.environ["LOCAL_WORLD_SIZE"] = "2"
        store = dist.distributed_c10d._get_default_store()
        every = {"mixing.every_steps": 2}
        for method in "diloco", "gossip", "slow_link":
            model = net()
            model[0].bias.requires_grad_(False)
            loop = wrap("DataParallel", model, adamw(model), method, group="node", set=every)
            counts = []
            for _ in range(6):
                train(*loop[:2], range(7))
                loop.api.average()
                dist.barrier()
                counts.append(store.num_keys())
                dist.barrier()
            # The watchdog adds two keys for a process when that first waits for seconds.
            self.assertLessEqual(counts[-1] - counts[0], 2 * dist.get_world_size())


if __name__ == "__main__":
    unittest.main(verbosity=2)
