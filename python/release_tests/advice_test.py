"""profile() of starling.DataParallel over NCCL, and `starling advise` from the installation."""

import json
import os
import subprocess
import sys
import unittest

import gpus  # noqa: F401

# isort: split
import starling
import torch
import torch.distributed as dist
from apis import started, told
from workers import assert_same, loss, net, on, train


class AdviceTest(unittest.TestCase):
    @on(2)
    def test_a_profile_changes_nothing_and_advise_reads_it(self):
        methods = ["methods/allreduce", "methods/gossip", "methods/qsgd"]
        for method in "allreduce", "diloco", "gossip":
            loop = started("DataParallel", method)
            loop.api.profile(method, steps=2, methods=methods)
            train(*loop[:2], range(7))
            assert_same(loop.model, train(*started("DataParallel", method)[:2], range(7)), 0)
        if dist.get_rank() == 0:
            line = [sys.executable, "-m", "starling", "advise", "--json"]
            rows = json.loads(
                subprocess.check_output([*line, "--cluster=gossip/cluster.textproto"])
            )
            self.assertEqual({row["method"] for row in rows if row["method_ms"]}, set(methods))

    @on(2)
    def test_a_second_optimizer_ends_the_recording(self):
        model = starling.DataParallel(net(), method="methods/gossip")
        model.profile("out", steps=1)
        optimizers = [torch.optim.SGD(model.module[i].parameters(), 0.1) for i in (0, 3)]
        with told("no profile was written"):
            for step in range(5):
                loss(model, step).backward()
                for optimizer in optimizers:
                    optimizer.step()
        self.assertEqual(os.listdir("out"), [])
        with self.assertRaisesRegex(starling.ConfigError, "one optimizer"):
            model.profile("out")


if __name__ == "__main__":
    unittest.main()
