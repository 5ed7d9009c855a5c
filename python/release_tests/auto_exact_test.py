"""In one job method="auto" begins with DDP's bits, and its checkpoints there are DDP's too."""

import contextlib
import itertools
import math
import pathlib
import tempfile
import unittest

import apis
import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import APIS, told
from fake_times import pretend_waits
from staged_jobs import (
    count_models,
    load,
    on_nodes_of,
    printed,
    recipes_of,
    saved,
    started,
    wide_net,
)
from starling._loop._handle import TrainingHandle
from starling._loop._regimes import bucket_mb_between_hosts
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, loss, net, on, run, train

SMALL_BUCKETS = {"bucket_cap_mb": 0.001}


def accumulate(loop, syncs_each=False, scaler=None):
    for step in range(5):
        for part in range(3):
            with contextlib.nullcontext() if syncs_each or part == 2 else loop.api.no_sync():
                value = loss(loop.model, 3 * step + part)
                if scaler and step == 2 and dist.get_rank() == 1:
                    value = value * math.inf
                (scaler.scale(value) if scaler else value).backward()
        if scaler and step % 2:
            scaler.unscale_(loop.optimizer)
        if not scaler or step % 2:
            nn.utils.clip_grad_norm_(loop.model.parameters(), 0.5)
        if scaler:
            scaler.step(loop.optimizer)
            scaler.update()
        else:
            loop.optimizer.step()
        loop.optimizer.zero_grad(set_to_none=step != 1)
    return loop.model


class BitsTest(unittest.TestCase):
    def test_any_number_of_processes_gets_those_of_ddp(self):
        def check():
            for make in wide_net, lambda: wide_net(width=600), lambda: wide_net(torch.bfloat16):
                expected = train(*started("DDP", make())[:2], range(4))
                for api in APIS:
                    assert_same(train(*started(api, make())[:2], range(4)), expected, 0)

        for count in 1, 3, 4:
            run(count, check)

    @on(3)
    def test_also_with_its_buckets_accumulation_clipping_and_buffers(self):
        for syncs_each, options in [(False, SMALL_BUCKETS), (True, SMALL_BUCKETS), (True, {})]:
            expected = accumulate(started("DDP", **options), syncs_each)
            with told(None):
                found = accumulate(started("DataParallel", **options), syncs_each)
            assert_same(found, expected, 0)
            if dist.get_rank() == 0:
                assert_same(found.module[1].running_var, expected.module[1].running_var, 0)

    @on(3)
    def test_grad_scaler_skips_an_overflow_in_all(self):
        expected = accumulate(started("DDP"), scaler=torch.amp.GradScaler("cpu"))
        for api in APIS:
            scaler = torch.amp.GradScaler("cpu")
            with told(None):
                assert_same(accumulate(started(api), scaler=scaler), expected, 0)
            self.assertEqual(scaler.get_scale(), 2**15)

    @on(3)
    def test_starling_optimizer_finds_unused_parameters_if_asked(self):
        def trained(api):
            model = wide_net()
            model[0].unused = nn.Linear(1, 1)
            return train(*started(api, model, find_unused_parameters=True)[:2])

        assert_same(trained("Optimizer"), trained("DDP"), 0)

    @on(2)
    def test_a_compiled_model_and_two_optimizers(self):
        def trained(api):
            net = wide_net()
            parts = [torch.optim.SGD(net[:2].parameters(), 0.1), apis.adamw(net[2:])]
            model = torch.compile(started(api, net).model, backend="aot_eager")
            for step in range(4):
                loss(model, step).backward()
                for optimizer in parts:
                    optimizer.step()
                    optimizer.zero_grad()
            return net

        assert_same(trained("DataParallel"), trained("DDP"), 0)

    @on(2)
    def test_one_optimizer_for_two_wrappers(self):
        def trained(wrap):
            net = wide_net()
            return train(nn.Sequential(wrap(net[:2]), wrap(net[2:])), apis.adamw(net))

        found = trained(lambda part: starling.DataParallel(part, method="auto"))
        assert_same(found, trained(nn.parallel.DistributedDataParallel), 0)

    @on(2)
    def test_a_gradient_that_the_script_keeps_is_not_overwritten(self):
        loop = started("DataParallel")
        train(*loop[:2], range(3))
        kept = loop.model.module[0].weight.grad
        values = kept.clone()
        train(*loop[:2], range(3, 5))
        assert_same(kept, values, 0)


class TowersTest(unittest.TestCase):
    @on(2)
    def test_a_list_of_modules_makes_one_forward_pass(self):
        def trained(method):
            towers = nn.ModuleList([wide_net(), wide_net(width=20)])
            towers[1][0].unused_head = nn.Linear(3, 2)
            inner = apis.adamw(towers)
            optimizer = starling.Optimizer([*towers], method, inner, find_unused_parameters=True)
            for step in range(5):
                (loss(towers[0], step) * loss(towers[1], step)).backward()
                optimizer.step()
                optimizer.zero_grad()
            return towers

        assert_same(trained("auto"), trained("allreduce"), 1e-6)


class OneWorkerTest(unittest.TestCase):
    @on(2)
    def test_shards_over_the_whole_job_get_fsdp2s_bits(self):
        mesh = init_device_mesh("cpu", (2,))
        plain = fully_shard(net(), mesh=mesh)
        train(plain, apis.adamw(plain))
        for api in APIS:
            model = fully_shard(net(), mesh=mesh)
            loop = started(api, model, group=mesh)
            train(*loop[:2], loop.api.steps(9))
            for found, wanted in zip(model.parameters(), plain.parameters(), strict=True):
                assert_same(found.to_local(), wanted.to_local(), 0)

    @on(2)
    def test_its_checkpoint_goes_on_with_two_workers_and_the_reverse(self):
        alone = [dist.new_group([rank]) for rank in range(2)][dist.get_rank()]
        one, two = {"process_group": alone}, {"group": "process"}
        for first, second in (one, two), (two, one):
            loop = started("DataParallel", net(), **first)
            train(*loop[:2], loop.api.steps(5))
            resumed = load(started("DataParallel", net(), **second), saved(loop))
            assert_same(resumed.model, loop.model, 0)
            steps = []
            train(*resumed[:2], resumed.api.steps(8), steps.append)
            self.assertEqual(steps, [5, 6, 7])


class BucketsTest(unittest.TestCase):
    @on(2)
    def test_between_machines_they_are_an_eighth_of_the_model_unless_the_script_says(self):
        def bucket_mb(width, **options):
            model = starling.DataParallel(nn.Linear(width, 1024, False), method="auto", **options)
            return TrainingHandle(model).ddp.bucket_bytes_cap / 2**20

        on_nodes_of(1)
        self.assertEqual(bucket_mb(4096), 2)
        self.assertEqual(bucket_mb(4), 1)
        self.assertEqual(bucket_mb(4, bucket_cap_mb=3), 3)
        self.assertEqual(bucket_mb(4, set={"train.bucket_mb": 5}), 5)
        self.assertEqual(bucket_mb_between_hosts(2**30), 25)

    @on(2)
    def test_on_one_machine_they_are_ddps(self):
        ddp = TrainingHandle(started("DataParallel").model).ddp
        self.assertEqual(ddp.bucket_bytes_cap, started("DDP").model.bucket_bytes_cap)


class CheckpointTest(unittest.TestCase):
    @on(2)
    def test_processes_at_different_steps_are_refused(self):
        for api in APIS:
            loop = started(api)
            train(*loop[:2], range(4))
            checkpoint = saved(loop)
            resumed = started(api)
            if dist.get_rank() == 0:
                load(resumed, checkpoint)
            with self.assertRaisesRegex(starling.RunError, "worker 1 starts at step 0"):
                train(*resumed[:2], range(1))

    @on(2)
    def test_a_new_optimizer_begins_a_new_run_of_steps(self):
        models = [started(api).model for api in ("DataParallel", "DDP")]
        steps = []
        for total in 3, 5:
            optimizer = apis.adamw(models[0])
            train(models[0], optimizer, models[0].steps(total), steps.append)
            train(models[1], apis.adamw(models[1]), range(total))
        self.assertEqual(steps, [*range(3), *range(5)])
        assert_same(*models, 0)

    @on(3)
    def test_a_resume_keeps_the_bits_of_the_whole_run(self):
        # Without this option, DDP's first step has other buckets, and so other sums.
        options = {"find_unused_parameters": True}
        expected = train(*started("DDP", wide_net(width=600), **options)[:2])
        for api in APIS:
            loop = started(api, wide_net(width=600), **options)
            train(*loop[:2], range(4))
            with told(None):
                resumed = load(started(api, wide_net(width=600), **options), saved(loop))
                train(*resumed[:2], resumed.api.steps(9))
            assert_same(resumed.model, expected, 0)

    @on(2)
    def test_it_opens_under_ddp_and_the_other_way_round(self):
        expected = train(*started("DDP")[:2])
        for first, second in ("DataParallel", "DDP"), ("Optimizer", "DDP"), ("DDP", "DataParallel"):
            loop = started(first)
            train(*loop[:2], range(4))
            assert_same(train(*load(started(second), saved(loop))[:2], range(4, 9)), expected, 0)

    @on(2)
    def test_it_holds_no_second_copy_of_the_weights(self):
        loops = [started(api, wide_net(width=600)) for api in ("DataParallel", "DDP")]
        for loop in loops:
            train(*loop[:2], range(2))
        found, of_ddp = (len(saved(loop)) for loop in loops)
        self.assertLess(found, 1.01 * of_ddp)

    def test_it_opens_with_another_number_of_processes(self):
        def state_of(loop):
            return dict(zip(["model", "optimizer"], get_state_dict(*loop[:2]), strict=True))

        def save():
            loop = started("DataParallel")
            train(*loop[:2], range(4))
            dcp.save(state_of(loop), checkpoint_id=folder)
            if dist.get_rank() == 0:
                (folder / "plain").write_bytes(saved(loop))

        def resume():
            expected = train(
                *load(started("DDP"), (folder / "plain").read_bytes())[:2], range(4, 9)
            )
            loops = [load(started("DataParallel"), (folder / "plain").read_bytes())]
            loops.append(started("DataParallel"))
            state = state_of(loops[1])
            dcp.load(state, checkpoint_id=folder)
            set_state_dict(
                *loops[1][:2], model_state_dict=state["model"], optim_state_dict=state["optimizer"]
            )
            for loop in loops:
                with told(None):
                    assert_same(train(*loop[:2], loop.api.steps(9)), expected, 0)

        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            run(3, save)
            run(2, resume)


class OneMachineTest(unittest.TestCase):
    @on(2)
    def test_it_stays_exact_and_advises_local_steps_only_if_it_waits_long(self):
        for waiting_steps, advises in (0.01, False), (5, True):
            pretend_waits(waiting_steps)
            loop = started("DataParallel")
            with printed() as text:
                train(*loop[:2], range(30))
            (message,) = text.getvalue().splitlines()
            self.assertIn('auto has chosen method="methods/allreduce", set={} for 2', message)
            self.assertEqual('group="process"' in message, advises)
            self.assertEqual(recipes_of(loop), ["methods/allreduce"])

    @on(2)
    def test_group_process_and_the_recipes_fields_give_the_recipe(self):
        choices = [{"group": "process"}, {"set": {"mixing": {"every_steps": 3}}}]
        for api, options in itertools.product(APIS, choices):
            loop = started(api, **options)
            train(*loop[:2], range(3))
            self.assertEqual(recipes_of(loop), ["methods/slow_link"])
            self.assertEqual(count_models(loop.model), 2)

    @on(2)
    def test_a_profile_is_written(self):
        loop = started("DataParallel")
        loop.api.profile("profile", steps=2, methods=["methods/allreduce"])
        train(*loop[:2], range(6))
        dist.barrier()
        self.assertIn("fixed_ms", pathlib.Path("profile/cluster.textproto").read_text())


if __name__ == "__main__":
    unittest.main()
