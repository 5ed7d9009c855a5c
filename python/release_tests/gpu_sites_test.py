"""Sites on the referee's GPUs."""

import os
import unittest
from unittest import mock

import gpus  # noqa: F401

# isort: split
import apis
import starling
import torch
import torch.distributed as dist
import unequal_sites
import workers
from fake_times import pretend
from site_story import Story, check_survivors
from starling._auto._timing import StepTimer
from starling._base.gpu import _compressors
from torch.distributed.device_mesh import init_device_mesh


class GpuSitesTest(unittest.TestCase):
    def test_sparseloco_on_shards_survives_and_replays(self):
        settings = {"mixing.every_steps": apis.EVERY}
        story = Story("Optimizer", "sparseloco", 2, bfloat16=True, tokens=True, settings=settings)
        live = story.live()
        check_survivors(live, apis.EVERY)
        story.check_replay(live)

    def test_auto_on_shards_survives_a_death_while_it_measures_and_replays(self):
        story = Story("DataParallel", "auto", 2, bfloat16=True, tokens=True)
        with mock.patch.object(StepTimer, "_of_process", StepTimer._of_process):
            pretend(exchange_steps=2)
            live = story.live()
        check_survivors(live, None)
        story.check_replay(live)

    def test_unequal_sites_equal_plain_pytorch(self):
        shapes = [(2, "DDP"), (1, "DDP"), (3, "FSDP2")]
        unequal_sites.Run(shapes).check_against_plain_pytorch((3, "DDP"))
        compressed = unequal_sites.Run(shapes[:2], "sparseloco", options={"offload": False})
        unequal_sites.check_equal(compressed.with_return((2, "FSDP2")))

    @workers.on(4)
    def test_one_process_saves_while_the_lanes_of_the_others_are_in_flight(self):
        pair, states = init_device_mesh("cuda", (2, 2), mesh_dim_names=("all", "pair"))["pair"], []
        for lanes in None, "whole":
            settings = {"mixing.every_steps": apis.EVERY, "algorithm.config.delay": 1}
            loop = apis.started("DataParallel", "diloco", group=pair, set=settings, lanes=lanes)
            workers.train(loop.model, loop.optimizer)
            if dist.get_rank() == 0:
                saved = loop.optimizer.state_dict()["param_groups"][0]["starling"]
                states.append(saved["shard 0 of 1"]["shared"]["engine"])
            dist.barrier()
            loop.api.close()
        if states:
            torch.testing.assert_close(*states, rtol=0, atol=0)

    def test_all_reduce_and_gossip_survive(self):
        check_survivors(Story("DataParallel", "allreduce").live(), 1)
        check_survivors(Story("Optimizer", "gossip").live(), None)

    def test_sites_that_skip_steps_survive(self):
        every = 2 * apis.EVERY
        settings = {"mixing.every_steps": every, "train.sync_seconds": 1e-9}  # always up
        returned, *survivors = Story("DataParallel", "diloco", 2, settings=settings).live()
        for shard, joiner in enumerate(returned):
            steps = range(max(joiner["log"]) + 1)
            # The first two steps show how often the script steps its scheduler.
            made = [step for step in steps if step < 2 or step % every in (0, every - 1)]
            for survivor in survivors:
                self.assertEqual(list(survivor[shard]["log"]), made)
                workers.assert_same(survivor[shard]["average"], joiner["average"], 0)

    @workers.on(2)
    def test_offload_moves_all_outer_state_to_the_host_and_keeps_the_result(self):
        for method in "diloco", "sparseloco", "low_bandwidth":
            models = []
            for offload in True, False:
                settings = {"mixing.every_steps": apis.EVERY}
                loop = apis.started("Optimizer", method, offload=offload, set=settings)
                models.append(workers.train(loop.model, loop.optimizer))
                state = loop.optimizer.state_dict()["starling"]["engine"]
                outer = [v for k, v in state.items() if k.startswith("algorithm/")]
                places = {v.device.type for v in outer if v.is_floating_point()}  # no counters
                self.assertEqual(places, {"cpu" if offload else "cuda"})
            workers.assert_same(*models, 1e-10)

    @workers.on(2)
    def test_with_offload_the_gpu_encodes_and_all_workers_decode_the_same_bits(self):
        for deterministic, expected in (False, {"encode"}), (True, set()):
            options = {"set": {"mixing.every_steps": apis.EVERY}, "deterministic": deterministic}
            loop = apis.started("Optimizer", "sparseloco", offload=True, **options)
            with mock.patch.object(_compressors, "run", wraps=_compressors.run) as on_gpu:
                workers.train(loop.model, loop.optimizer, range(2 * apis.EVERY))
            self.assertEqual({call.args[0] for call in on_gpu.call_args_list}, expected)
            weights = workers.flat(loop.model)
            workers.assert_same(weights, workers.mean(weights), 0)


class WithoutGlooTest(unittest.TestCase):
    @workers.on(4)
    def test_the_error_names_the_variable_also_where_the_interface_exists(self):
        pair, _ = dist.new_subgroups(2)
        settings = {"algorithm.config.delay": 1, "mixing.timeout_seconds": 5}
        interface = "missing" if dist.get_rank() % 2 else "lo"
        with mock.patch.dict(os.environ, GLOO_SOCKET_IFNAME=interface):
            with self.assertRaisesRegex(starling.RunError, "GLOO_SOCKET_IFNAME"):
                loop = apis.started("DataParallel", "sparseloco", group=pair, set=settings)
                workers.train(*loop[:2], range(1))


if __name__ == "__main__":
    unittest.main()
