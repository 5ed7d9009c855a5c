"""Sites on the referee's GPUs."""

import unittest
from unittest import mock

import gpus  # noqa: F401

# isort: split
import faces
import workers
from site_story import Story, check_survivors
from starling._gpu import _compressors


class GpuSitesTest(unittest.TestCase):
    def test_sparseloco_on_shards_survives_and_replays(self):
        settings = {"mixing.every_steps": faces.EVERY}
        story = Story("Optimizer", "sparseloco", 2, bfloat16=True, tokens=True, settings=settings)
        live = story.live()
        check_survivors(live, faces.EVERY)
        story.check_replay(live)

    def test_all_reduce_and_gossip_survive(self):
        check_survivors(Story("DataParallel", "allreduce").live(), 1)
        check_survivors(Story("Optimizer", "gossip").live(), None)

    def test_sites_that_skip_steps_survive(self):
        every = 2 * faces.EVERY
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
        for method in "diloco", "sparseloco":
            models = []
            for offload in True, False:
                settings = {"mixing.every_steps": faces.EVERY}
                loop = faces.started("Optimizer", method, offload=offload, set=settings)
                models.append(workers.train(loop.model, loop.optimizer))
                state = loop.optimizer.state_dict()["starling"]["engine"]
                places = {v.device.type for k, v in state.items() if k.startswith("algorithm/")}
                self.assertEqual(places, {"cpu" if offload else "cuda"})
            workers.assert_same(*models, 1e-10)

    @workers.on(2)
    def test_with_offload_the_gpu_encodes_and_all_workers_decode_the_same_bits(self):
        for deterministic, expected in (False, {"encode"}), (True, set()):
            options = {"set": {"mixing.every_steps": faces.EVERY}, "deterministic": deterministic}
            loop = faces.started("Optimizer", "sparseloco", offload=True, **options)
            with mock.patch.object(_compressors, "run", wraps=_compressors.run) as on_gpu:
                workers.train(loop.model, loop.optimizer, range(2 * faces.EVERY))
            self.assertEqual({call.args[0] for call in on_gpu.call_args_list}, expected)
            weights = workers.flat(loop.model)
            workers.assert_same(weights, workers.mean(weights), 0)


if __name__ == "__main__":
    unittest.main()
