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


def advise(*flags):
    line = [sys.executable, "-m", "starling", "advise", "--cluster=out/cluster.textproto"]
    line.append("--compute_ms=1000")  # An emulated GPU's passes take no time.
    return subprocess.check_output([*line, *flags], text=True)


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
    def test_advise_tells_what_auto_would_choose(self):
        loop = started("DataParallel", "allreduce")
        loop.api.profile("out", steps=2, methods=["methods/allreduce"])
        train(*loop[:2], range(7))
        if dist.get_rank() != 0:
            return
        self.assertIn("It stays with exact all-reduce on one machine.", advise())
        far_apart = ["--workers_per_node=1", "--link_gbps=1e-6"]
        choice = json.loads(advise(*far_apart, "--auto", "--json"))
        self.assertEqual(choice["method"], "local steps")
        self.assertEqual(choice["speedup"], max(one["speedup"] for one in choice["candidates"]))
        self.assertFalse(choice["extrapolated"])
        text = advise(*far_apart)
        self.assertIn("Fastest  methods/allreduce", text)
        self.assertIn(f"local steps, interval {choice['interval']} ", text)
        self.assertIn("extrapolated", advise(*far_apart, "--workers=32"))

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
