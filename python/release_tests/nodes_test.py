"""Starling finds the nodes under any launcher, and group="node" makes a worker of each."""

import copy
import os
import socket
import unittest

import apis
import starling
import torch.distributed as dist
from starling._comm import _nodes
from starling._comm._nodes import ProcessLocation
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, flat, mean, net, on, own_sgd, train

ALTERNATING = {"topology.name": "alternating_exp_ring"}


def on_hosts(hosts):
    """Makes this process look as if srun or mpirun had started it on hosts[rank]."""
    del os.environ["LOCAL_WORLD_SIZE"]
    socket.gethostname = lambda: hosts[dist.get_rank()]


def by_rank(*places):
    return dict(enumerate(places))


def hosts(names):
    return by_rank(*(ProcessLocation(name, "", 0) for name in names))


class LayoutTest(unittest.TestCase):
    def test_host_names_and_the_launchers_numbers_both_tell_nodes_apart(self):
        self.assertEqual(_nodes.ranks_by_node(hosts("abab")), [[0, 2], [1, 3]])
        containers = by_rank(*(ProcessLocation("same", node, 0) for node in "0001"))
        self.assertEqual(_nodes.ranks_by_node(containers), [[0, 1, 2], [3]])
        declared = by_rank(*[ProcessLocation("same", "", 2)] * 4)
        self.assertEqual(_nodes.ranks_by_node(declared), [[0, 1], [2, 3]])

    def test_unequal_nodes_are_cut_into_equal_parts(self):
        self.assertEqual(_nodes.equal_parts([[0, 1, 2, 3], [4, 5]]), [[0, 1], [2, 3], [4, 5]])
        self.assertEqual(_nodes.equal_parts([[0, 1], [2]]), [[0], [1], [2]])

    def test_the_engine_hears_only_of_nodes_with_consecutive_ranks(self):
        for names, expected in ("aabb", 2), ("aaaabb", 2), ("abc", 1), ("aaa", 3), ("abab", 4):
            self.assertEqual(_nodes.consecutive_ranks_per_node(hosts(names)), expected, names)


class TopologyTest(unittest.TestCase):
    @on(4)
    def test_one_that_needs_nodes_finds_them_without_torchrun(self):
        on_hosts("aabb")
        found = apis.started("DataParallel", "gossip", set=ALTERNATING)
        given = apis.started("DataParallel", "gossip", set=ALTERNATING | {"workers_per_node": 2})
        assert_same(train(*found[:2]), train(*given[:2]), 0)

    @on(4)
    def test_a_checkpoint_that_counts_them_as_one_resumes_exactly(self):
        on_hosts("aabb")
        for api in apis.APIS:
            loop = apis.started(api, "gossip", set={"workers_per_node": 4})
            train(*loop[:2], range(4))
            states = copy.deepcopy([part.state_dict() for part in loop[:2]])
            resumed = apis.started(api, "gossip")
            for part, state in zip(resumed[:2], states, strict=True):
                part.load_state_dict(state)
            assert_same(train(*resumed[:2], range(4, 9)), train(*loop[:2], range(4, 9)), 0)


class GroupTest(unittest.TestCase):
    def assert_trains_as(self, parts, methods=("diloco",)):
        own, _ = dist.new_subgroups_by_enumeration(parts)
        for method in methods:
            options = {"set": {"mixing.every_steps": 4, "algorithm.config.delay": 1}}
            options = options if method == "auto" else {}
            found = apis.started("DataParallel", method, group="node", **options)
            given = apis.started("DataParallel", method, group=own, **options)
            self.assertEqual(found.api.workers, len(parts))
            assert_same(train(*found[:2]), train(*given[:2]), 0)

    @on(4)
    def test_each_node_is_a_worker_also_if_the_ranks_are_dealt_round(self):
        on_hosts("abab")
        self.assert_trains_as([[0, 2], [1, 3]], ["allreduce", "auto", "diloco", "gossip"])

    @on(6)
    def test_unequal_nodes_train_in_equal_parts(self):
        on_hosts("aaaabb")
        self.assert_trains_as([[0, 1], [2, 3], [4, 5]])

    @on(3)
    def test_those_may_be_single_processes(self):
        on_hosts("aab")
        for api in apis.APIS:
            found = apis.started(api, "diloco", group="node")
            assert_same(train(*found[:2]), train(*apis.started(api, "diloco")[:2]), 0)

    @on(4)
    def test_a_method_with_its_own_optimizer_takes_the_scripts_ddp(self):
        on_hosts("aabb")
        with self.assertRaisesRegex(starling.ConfigError, r"starling.node_group\(\)"):
            starling.Optimizer(net(), "methods/slowmo", group="node")
        model = DistributedDataParallel(net(), process_group=starling.node_group())
        settings = own_sgd() | {"topology.name": "ring"}
        train(model, starling.Optimizer(model, "methods/qg_dsgdm", group="node", set=settings))
        first = dist.get_rank() // 2 * 2
        assert_same(model, mean(flat(model), [first]), 0)

    @on(2)
    def test_what_it_cannot_mean_is_refused(self):
        own, _ = dist.new_subgroups_by_enumeration([[0], [1]])
        for options, words in [
            ({"group": "nodes"}, 'group is "node", "process", a ProcessGroup'),
            ({"group": "node", "site": "folder"}, "the whole job is one worker"),
            ({"group": "node", "process_group": own}, "takes no process_group="),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, words):
                apis.started("DataParallel", "diloco", **options)


if __name__ == "__main__":
    unittest.main()
