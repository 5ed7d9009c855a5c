"""What the replicas of a worker share: the traffic of a start, and the memory of their node."""

import argparse
import contextlib
import copy
import os
import unittest
from unittest import mock

import apis
import numpy
import starling
import start_traffic
import torch
import torch.distributed as dist
import workers
from starling._comm import _node_memory
from starling._comm._intra_worker_group import IntraWorkerGroup


class StartTrafficTest(start_traffic.StartTrafficCases, unittest.TestCase):
    @workers.on(2)
    def test_permuted_weights_are_not_taken_for_equal(self):
        model = workers.net()
        model[0].weight.data = model[0].weight.data.roll(dist.get_rank(), 0)
        loop = apis.wrap("DataParallel", model, apis.adamw(model), "diloco")
        workers.assert_same(loop.model, workers.net(), 0)


def outer_state(loop):
    saved = loop.optimizer.state_dict()["param_groups"][0]["starling"]
    return saved["shard 0 of 1"]["shared"]["engine"]


class GatherTest(unittest.TestCase):
    @workers.on(2)
    def test_processes_exchange_data_and_no_other_objects(self):
        group = IntraWorkerGroup(dist.group.WORLD)
        self.assertEqual(group.gather({"rows": range(group.rank)})[1], {"rows": range(1)})
        self.assertEqual(group.gather(numpy.int64(group.rank)), [0, 1])
        errors = group.gather(starling.ConfigError(f"of {group.rank}"))
        self.assertEqual([*map(repr, errors)], ["ConfigError('of 0')", "ConfigError('of 1')"])
        with self.assertRaisesRegex(starling.RunError, "argparse.Namespace, which is no data"):
            group.gather(argparse.Namespace())


class NodeMemoryTest(unittest.TestCase):
    @workers.on(2)
    def test_snapshots_of_one_name_keep_their_own_values(self):
        group = IntraWorkerGroup(dist.group.WORLD)
        memory = _node_memory.NodeMemory(group)
        value = 1.0 + group.rank
        vector = memory.snapshot("name", 5, torch.float32, lambda target: target.fill_(value))
        group.any(False)
        self.assertEqual(vector.tolist(), [value] * 5)
        del vector
        group.any(False)
        file = memory.open("name", 20)  # The first one has gone with its last user.
        self.assertEqual(sorted(group.gather(file.is_new)), [False, True])

    @workers.on(2)
    def test_memory_is_shared_with_a_python_that_lacks_memfd_create(self):
        vars(os).pop("memfd_create", None)
        group = IntraWorkerGroup(dist.group.WORLD)
        memory = _node_memory.NodeMemory(group)
        vector = memory.open("name", 8).shared(torch.float32)
        vector[group.rank] = 1.0 + group.rank
        group.any(False)
        self.assertEqual(vector.tolist(), [1.0, 2.0])

    @workers.on(6)
    def test_the_state_is_the_same_on_one_node_on_two_and_without_sharing(self):
        group, _ = dist.new_subgroups(3)
        settings = {"mixing.every_steps": 2, "algorithm.config.delay": 1}
        two_nodes = mock.patch.object(_node_memory, "_node_id", lambda: str(dist.get_rank() // 2))
        no_files = mock.patch.object(_node_memory, "_memfd_create", side_effect=OSError)
        plain = contextlib.nullcontext()
        states = []
        for lanes, system in ("whole", plain), (None, plain), (None, two_nodes), (None, no_files):
            with system:
                loop = apis.started(
                    "DataParallel", "diloco", group=group, set=settings, lanes=lanes
                )
                workers.train(*loop[:2], range(3))
                # The siblings train on, and none may change the state that is being saved.
                alone = copy.deepcopy(outer_state(loop)) if group.rank() == 1 else {}
                workers.train(*loop[:2], range(3, 4))
                states.append([alone, outer_state(loop)])
                loop.api.close()
            torch.testing.assert_close(states[-1], states[0], rtol=0, atol=0)


if __name__ == "__main__":
    unittest.main()
