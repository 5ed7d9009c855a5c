"""process_group=: scripts whose processes hold different parts of one model."""

import copy
import unittest

import starling
import torch
import torch.distributed as dist
from apis import EVERY, METHODS, adamw, told, wrap
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, net, on


def own_of(*groups):
    return [one for ranks in groups if (one := dist.new_group(ranks)) and dist.get_rank() in ranks][
        0
    ]


def whole(method, ranks, worker, steps):
    """Returns the undivided model of `worker`, for which two of the job's processes train."""
    model = net()
    loop = wrap("DataParallel", model, adamw(model), method, process_group=ranks)
    for step in steps:
        loop.optimizer.zero_grad()
        loss(loop.model, step, worker).backward()
        loop.optimizer.step()
    return model


class Pipeline:
    """Ranks 0 and 1 have the first stage, and 2 and 3 the second, with two optimizers."""

    def __init__(self, method, replicas):
        self.stage, self.worker = divmod(dist.get_rank(), 2)
        part = net()[:1] if self.stage == 0 else net()[1:]
        self.model = starling.DataParallel(part, process_group=replicas, **METHODS[method])
        self.optimizers = [adamw(layer) for layer in part if list(layer.parameters())]

    def step(self, step):
        seed = torch.Generator().manual_seed(997 * self.worker + step)
        batch, peer = (
            (torch.randn(6, 8, generator=seed) + self.worker).double(),
            dist.get_rank() ^ 2,
        )
        passed = torch.zeros(6, 13).double()
        if self.stage == 0:
            hidden = self.model(batch[:, :5])
            dist.send(hidden.detach(), peer)
            dist.recv(passed, peer)
            hidden.backward(passed)
        else:
            dist.recv(passed, peer)
            (self.model(passed.requires_grad_()) - batch[:, 5:]).square().mean().backward()
            dist.send(passed.grad, peer)
        for optimizer in self.optimizers:
            optimizer.step()
            optimizer.zero_grad()


class ProcessGroupTest(unittest.TestCase):
    @on(4)
    def test_a_pipeline_trains_and_resumes_as_the_undivided_model(self):
        replicas = own_of([0, 1], [2, 3])
        for method in METHODS:
            with told(None):
                first = Pipeline(method, replicas)
                wanted = whole(method, replicas, first.worker, range(8))
                for step in range(4):
                    first.step(step)
                second = Pipeline(method, replicas)
                for old, new in zip(*([one.model, *one.optimizers] for one in (first, second))):  # noqa: B905
                    new.load_state_dict(copy.deepcopy(old.state_dict()))
                for step in range(4, 8):
                    second.step(step)
            assert_same(second.model, wanted[:1] if first.stage == 0 else wanted[1:])
        dist.barrier(dist.new_group())

    @on(4)
    def test_a_stop_reaches_all_stages(self):
        pipeline = Pipeline("diloco", own_of([0, 1], [2, 3]))
        for step in range(10**6):
            pipeline.step(step)
            if pipeline.model.should_stop(dist.get_rank() == 3 and step == 1):
                break
        dist.all_gather_object(steps := [None] * 4, step)
        self.assertEqual(steps, [step] * 4)

    @on(3)
    def test_only_its_members_take_part_and_equal_plain_pytorch(self):
        pair = own_of([0], [1, 2])
        if dist.get_rank() > 0:
            wanted = net()
            loop = wrap("plain", wanted, adamw(wanted), "allreduce", process_group=pair)
            for step in range(3):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                loop.optimizer.step()
            assert_same(whole("allreduce", pair, dist.get_rank(), range(3)), wanted, 0)

    @on(4)
    def test_experts_mix_among_fewer_processes_than_the_rest(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("data", "expert"))
        dense = starling.DataParallel(net(), **METHODS["diloco"])
        expert = nn.Linear(3, 3).double()
        nn.init.constant_(expert.weight, dist.get_rank() % 2)
        expert = starling.DataParallel(expert, device_mesh=mesh["data"], **METHODS["diloco"])
        model, optimizers = nn.Sequential(dense, expert), [adamw(dense), adamw(expert)]
        for step in range(EVERY):
            loss(model, step).backward()
            for optimizer in optimizers:
                optimizer.step()
        dist.all_gather_object(found := [None] * 4, [flat(one).tolist() for one in model])
        self.assertEqual(found[:2], found[2:])
        self.assertEqual([a == b for a, b in zip(*found[:2], strict=True)], [True, False])
        with self.assertRaisesRegex(starling.ConfigError, "an optimizer of its own"):
            adamw(model).step()

    @on(4)
    def test_shards_inside_a_stage_and_what_is_refused(self):
        stage = own_of([0, 1], [2, 3])
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("stage", "shard"))
        model = fully_shard(net(dist.get_rank() // 2), mesh=mesh["shard"])
        with told("no method has anybody to mix with"):
            wrap("DataParallel", model, None, "diloco", group=mesh["shard"], process_group=stage)
        for options, words in [
            ({"group": mesh["stage"]}, "must hold whole workers"),
            ({"site": "folder"}, "with site= the whole job"),
            ({"set": {"train.sync_seconds": 1}}, "train.sync_seconds takes no process_group"),
            ({"set": {"algorithm.config.outer_clip_norm": 1}}, "norms of its own"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, words):
                wrap("DataParallel", net(), None, "diloco", process_group=stage, **options)

    @on(4)
    def test_weights_that_differ_inside_a_group_are_told(self):
        group = own_of([0, 1], [2, 3])
        for seed, words in (dist.get_rank() // 2, None), (dist.get_rank(), "0.weight differs"):
            with told(words):
                wrap("DataParallel", net(seed), None, "diloco", group=group)


if __name__ == "__main__":
    unittest.main()
