"""starling.Optimizer with what only torch 2 has: FSDP2, GradScaler on CPUs, and torch.compile.

The tests that Bazel runs with Debian's torch run here again.
"""

import io
import pathlib
import sys
import tempfile
import unittest

import torch
import torch._dynamo  # noqa: F401 (once, and not in each forked process)
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.nn.parallel import DistributedDataParallel
from torch.utils.checkpoint import checkpoint

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "loop"))

import starling
from failure_test import FailureTest  # noqa: F401
from optimizer_test import (  # noqa: F401
    BUCKETS,
    RING,
    AllreduceTest,
    BetweenStepsTest,
    MethodsTest,
    RefusalTest,
    mix_on_ring,
)
from workers import assert_same, flat, groups, loss, mean, net, on, own_sgd, run, train


def scaled(model, optimizer, spoil):
    """Trains with GradScaler. Rank 1 multiplies its loss of step 3 by `spoil`."""
    scaler = torch.amp.GradScaler("cpu", init_scale=64.0)
    for step in range(9):
        optimizer.zero_grad()
        with torch.autocast("cpu", torch.bfloat16):
            value = loss(model, step) * (spoil if (dist.get_rank(), step) == (1, 3) else 1)
        scaler.scale(value).backward()
        if step % 2 == 0:
            scaler.unscale_(optimizer)
        scaler.step(optimizer)
        scaler.update()
    return model


class Torch2Test(unittest.TestCase):
    @on(2)
    def test_an_overflow_skips_the_step_as_with_ddp(self):
        wanted = DistributedDataParallel(net(0, torch.float32))
        scaled(wanted, torch.optim.AdamW(groups(wanted)), torch.inf)
        model = net(0, torch.float32)
        inner = torch.optim.AdamW(groups(model))
        scaled(model, starling.Optimizer(model, "methods/allreduce", inner), torch.inf)
        assert_same(model, wanted, 0)

    @on(2)
    def test_under_gossip_an_overflow_is_a_gradient_of_zeros(self):
        wanted, model = net(0, torch.float32), net(0, torch.float32)
        by_hand = torch.optim.AdamW(groups(wanted))
        by_hand.register_step_pre_hook(lambda *_: mix_on_ring(wanted))
        scaled(wanted, by_hand, 0)
        scaled(model, starling.Optimizer(model, RING, torch.optim.AdamW(groups(model))), torch.inf)
        assert_same(model, wanted, 0)

    @on(2)
    def test_a_compiled_model(self):
        wanted = net()
        train(wanted, starling.Optimizer(wanted, RING, set=own_sgd()))
        for outside in False, True:
            model = net()
            compiled = torch.compile(model, backend="aot_eager", fullgraph=outside)
            assert_same(
                train(
                    compiled,
                    starling.Optimizer(compiled if outside else model, RING, set=own_sgd()),
                ),
                wanted,
            )

    @on(2)
    def test_gradients_from_reentrant_checkpoints_alone_are_averaged_once(self):
        class Checkpointed(nn.Sequential):
            def forward(self, x):
                x = x.detach().requires_grad_()
                for layer in self:
                    x = checkpoint(layer, x, use_reentrant=True)
                return x

        wanted, model = net(), Checkpointed(*net())
        plain = starling.Optimizer(wanted, "methods/allreduce", set=own_sgd() | BUCKETS)
        optimizer = starling.Optimizer(model, "methods/allreduce", set=own_sgd() | BUCKETS)
        assert_same(train(model, optimizer), train(wanted, plain), 0)
        self.assertEqual(optimizer.bytes_sent, plain.bytes_sent)

    @on(2)
    def test_step_hooks_run_once_per_step(self):
        model, calls = net(), []
        inner = torch.optim.SGD(model.parameters(), 0.1)
        optimizer = starling.Optimizer(model, RING, inner, set=BUCKETS)
        optimizer.register_step_post_hook(lambda *_: calls.append("outer"))
        train(model, optimizer, range(1))
        inner.register_step_post_hook(lambda *_: calls.append("inner"))
        with self.assertRaisesRegex(starling.ConfigError, "once per bucket"):
            optimizer.step()
        train(model, starling.Optimizer(model, RING, inner, set=BUCKETS), range(1))
        self.assertEqual(calls, ["outer", "inner"])


def wide_net(seed):
    """Its tensors are cut unevenly in two, and one shard of the last layer is empty."""
    torch.manual_seed(seed)
    return nn.Sequential(nn.Linear(5, 13), nn.Tanh(), nn.Linear(13, 1))


def whole(model):
    return torch.cat([p.full_tensor().flatten() for p in model.parameters()]).detach()


def two_losses(model, step, ranks):
    batches = [
        torch.randn(6, 6, generator=torch.Generator().manual_seed(99 * rank + step)) + rank
        for rank in ranks
    ]
    return sum((model(b[:, :5]) - b[:, 5:]).square().mean() for b in batches) / len(batches)


def steps(model, optimizer, ranks, numbers):
    for step in numbers:
        two_losses(model, step, ranks).backward()
        nn.utils.clip_grad_norm_(model.parameters(), 2.0)
        optimizer.step()
        optimizer.zero_grad()


class Fsdp2Test(unittest.TestCase):
    CASES = [
        ("diloco", {"mixing.every_steps": 3}, True),
        ("gossip", {}, True),
        ("gossip", {}, False),
        ("gradient_tracking", {}, True),
        ("sgp", {}, True),
        ("allreduce", {}, True),
        ("edit", {"mixing.every_steps": 3}, True),
    ]

    @staticmethod
    def sharded(seed):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        model = wide_net(seed)
        for module in model[0], model:
            fully_shard(module, mesh=mesh)

        def halve_gradient(module, inputs, output):
            if output.requires_grad:
                output.register_hook(lambda gradient: gradient / 2)

        if torch.__version__ < "2.8":  # Over gloo its FSDP2 sums the gradients of the two shards.
            model.register_forward_hook(halve_gradient)
        return model, mesh

    @staticmethod
    def optimizer(model, case, **options):
        name, overrides, with_inner = case
        inner = torch.optim.AdamW(model.parameters(), 0.01) if with_inner else None
        if inner is None:
            overrides = {"optimizer.name": "sgd", "optimizer.config.lr": 0.09, **overrides}
        return starling.Optimizer(model, "methods/" + name, inner, set=overrides, **options)

    def test_four_processes_in_two_groups_equal_two_workers(self):
        def plain(folder):
            rank = dist.get_rank()
            for k, case in enumerate(self.CASES):
                model = wide_net(0)
                steps(model, self.optimizer(model, case), [2 * rank, 2 * rank + 1], range(11))
                torch.save(flat(model), f"{folder}/{k}_{rank}.pt")

        def in_groups(folder):
            rank = dist.get_rank()
            for k, case in enumerate(self.CASES):
                model, mesh = self.sharded(seed=rank // 2)
                optimizer = self.optimizer(model, case, group=mesh.get_group() if k % 2 else mesh)
                steps(model, optimizer, [rank], range(5))
                own = whole(model)
                with optimizer.averaged(), torch.no_grad():
                    average = wide_net(0)
                    nn.utils.vector_to_parameters(mean(own), average.parameters())
                    if case[0] != "sgp":  # whose average has weights
                        assert_same(two_losses(model, 0, [0]), two_losses(average, 0, [0]), 1e-6)
                file = io.BytesIO()
                torch.save(optimizer.state_dict(), file)
                steps(model, optimizer, [rank], range(5, 11))
                assert_same(whole(model), torch.load(f"{folder}/{k}_{rank // 2}.pt"), 1e-6)

                resumed, mesh = self.sharded(seed=7)
                optimizer = self.optimizer(resumed, case, group=mesh)
                optimizer.load_state_dict(torch.load(io.BytesIO(file.getvalue())))
                steps(resumed, optimizer, [rank], range(5, 11))
                assert_same(whole(resumed), whole(model), 0)

        with tempfile.TemporaryDirectory() as folder:
            run(2, lambda: plain(folder))
            run(4, lambda: in_groups(folder))

    @on(4)
    def test_what_needs_whole_matrices_is_refused(self):
        model, mesh = self.sharded(0)
        for name in "powersgd muloco consensus_control".split():
            with self.assertRaisesRegex(starling.ConfigError, "needs whole matrices"):
                optimizer = {"optimizer.name": "muon" if name == "muloco" else "sgd"}
                starling.Optimizer(model, "methods/" + name, set=own_sgd() | optimizer, group=mesh)
        with self.assertRaisesRegex(starling.ConfigError, "give group="):
            starling.Optimizer(model, "methods/diloco", set=own_sgd())
        across = [dist.new_group([0, 2]), dist.new_group([1, 3])][dist.get_rank() % 2]
        with self.assertRaisesRegex(starling.ConfigError, "is sharded over the ranks"):
            starling.Optimizer(model, "methods/diloco", set=own_sgd(), group=across)
        steps(
            model,
            starling.Optimizer(model, "methods/streaming_diloco", set=own_sgd(), group=mesh),
            [0],
            range(9),
        )


if __name__ == "__main__":
    unittest.main()
