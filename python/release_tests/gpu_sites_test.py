"""Sites on the referee's GPUs."""

import contextlib
import copy
import os
import threading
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
from starling._comm import _store_group, _worker_mesh
from starling._gpu import _compressors
from starling._loop.auto._timing import StepTimer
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
            made = [
                step for step in range(max(joiner["log"]) + 1) if step % every in (0, every - 1)
            ]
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


def without_interface():
    return mock.patch.dict(os.environ, GLOO_SOCKET_IFNAME="missing")


def without_route():
    """As in gloo, one end of a connection is refused while the other keeps listening."""
    plain = dist.ProcessGroupGloo

    def connect(store, rank, size, timeout):
        if size == 1:
            return plain(store, rank, size, timeout)
        if rank == 0:
            threading.Event().wait()
        raise RuntimeError("Connection refused")

    return mock.patch.object(dist, "ProcessGroupGloo", connect)


class WithoutGlooTest(unittest.TestCase):
    @staticmethod
    def started(pair, **options):
        settings = {"mixing.every_steps": apis.EVERY, "algorithm.config.delay": 1}
        return apis.started("DataParallel", "sparseloco", group=pair, set=settings, **options)

    @workers.on(4)
    def test_all_workers_send_whole_models_if_one_cannot_connect(self):
        pair, _ = dist.new_subgroups(2)
        whole = self.started(pair, lanes="whole")
        workers.train(*whole[:2], range(4))
        for fault, ranks in (without_interface, [3]), (without_route, [2, 3]):
            with fault() if dist.get_rank() in ranks else contextlib.nullcontext():
                with apis.told("GLOO_SOCKET_IFNAME"):
                    loop = self.started(pair)
                    workers.train(*loop[:2], range(4))
            workers.assert_same(loop.model, whole.model, 0)
            self.assertEqual(loop.api.bytes_sent, whole.api.bytes_sent)

    @workers.on(4)
    def test_a_state_with_lanes_in_flight_resumes_exactly(self):
        pair, _ = dist.new_subgroups(2)
        loop = self.started(pair)
        workers.train(*loop[:2], range(3))
        states = copy.deepcopy([part.state_dict() for part in loop[:2]])
        workers.train(*loop[:2], range(3, 6))
        wanted = loop.optimizer.state_dict()["param_groups"][0]["starling"]["shard 0 of 1"]
        with without_interface(), apis.told("GLOO_SOCKET_IFNAME"):
            resumed = self.started(pair)
            for part, state in zip(resumed[:2], states, strict=True):
                part.load_state_dict(state)
            workers.train(*resumed[:2], range(3, 6))
        found = resumed.optimizer.state_dict()["param_groups"][0]["starling"]["shard 0 of 1"]
        workers.assert_same(resumed.model, loop.model, 0)
        torch.testing.assert_close(
            found["shared"]["engine"], wanted["shared"]["engine"], rtol=0, atol=0
        )

    def test_a_site_starts_and_returns_in_the_lanes_of_sites_that_have_gloo(self):
        class Run(unequal_sites.Run):
            def start(self, folder, kind, seed):
                if seed != 1:  # Site 1 keeps its interface.
                    without_interface().start()
                return super().start(folder, kind, seed)

        Run([(2, "DDP"), (2, "DDP")]).check_against_plain_pytorch((3, "DDP"))

    def test_a_wait_in_the_store_ends_when_a_sibling_closes_or_dies(self):
        def work():
            mesh = _worker_mesh.WorkerMesh(dist.group.WORLD, workers.device())
            closing = _store_group.StoreIntraWorkerGroup(mesh, timeout=600)
            dying = _store_group.StoreIntraWorkerGroup(mesh, timeout=0.1)
            self.assertEqual(closing.gather(dist.get_rank()), [0, 1])
            if dist.get_rank() == 1:
                closing.close(wait=False)
                os._exit(1)
            self.assertRaisesRegex(starling.RunError, "has closed", closing.any, False)
            self.assertRaisesRegex(starling.RunError, "no heartbeat", dying.any, False)

        workers.run(2, work, lost=[1])


if __name__ == "__main__":
    unittest.main()
