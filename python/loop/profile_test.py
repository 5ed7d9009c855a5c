"""profile() of the own loop, and the advice that follows from it."""

import collections
import json
import os
import random
import re
import subprocess
import time
import unittest
import warnings
from pathlib import Path
from unittest import mock

import starling
import torch
import torch.distributed as dist
from starling._base import _installation, _timeline
from starling._profiling import _link_rates, _profile
from workers import assert_same, net, on, own_sgd, train

from tools import quick_start

FEW = ["methods/allreduce", "methods/powersgd"]


def started(method, **options):
    model = net(dtype=torch.float32)
    inner = torch.optim.AdamW(model.parameters(), 0.01)
    return model, starling.Optimizer(model, method, inner, **options)


def figure(file, name):
    return float(re.search(rf"\b{name}: (\S+)", Path(file).read_text())[1])


def advise(*flags):
    line = [*_installation.command(), "advise", *flags]
    return subprocess.run(line, capture_output=True, text=True, check=False)


def setUpModule():
    quick_start.warm_package(_installation)


class ProfileTest(unittest.TestCase):
    @on(3)
    def test_training_and_random_numbers_stay_as_they_are(self):
        delayed = {"mixing.every_steps": 4, "algorithm.config.delay": 2}
        for method, options in (
            ("allreduce", {}),
            ("gossip", {"deterministic": True}),
            ("qsgd", {}),
            ("diloco", {"set": delayed}),
        ):
            results = []
            for records in False, True:
                model, optimizer = started(f"methods/{method}", **options)
                if records:
                    optimizer.profile(method, steps=2, methods=FEW)
                train(model, optimizer, range(9))
                results.append((model, optimizer.bytes_sent, torch.rand(1)))
                optimizer.close()
            assert_same(results[0][0], results[1][0], 0)
            self.assertEqual(results[0][1:], results[1][1:])
            dist.barrier()
            self.assertEqual(len(os.listdir(method)), 3)

    @on(2)
    def test_waiting_is_in_the_timeline_and_is_not_computing(self):
        model, optimizer = started("methods/allreduce")
        optimizer.profile("out", steps=3, methods=FEW)
        model[0].register_forward_hook(lambda *_: time.sleep(0.1 * dist.get_rank()))
        train(model, optimizer, range(6))
        dist.barrier()
        self.assertGreaterEqual(figure("out/model.textproto", "fixed_ms"), 100)
        self.assertLess(figure("out/model.textproto", "update_ms"), 50)
        events = json.loads(Path("out/timeline.json").read_text())["traceEvents"]
        us, messages = collections.Counter(), collections.Counter()
        for event in events:
            us[event["pid"] - 1, event["name"]] += event.get("dur", 0)
            messages[event["ph"], event["name"], event.get("args", {}).get("bytes")] += 1
        self.assertGreater(us[0, "wait"], us[1, "wait"] + 150e3)
        self.assertGreaterEqual(us[1, "forward"], 300e3)
        self.assertEqual(messages["X", "bucket 0", None], 6)
        size = round(1e6 * figure("out/model.textproto", "mb"))
        self.assertEqual(messages["b", "all-reduce", size], 6)

    @on(2)
    def test_advise_ranks_the_usual_methods_at_any_link_speed(self):
        os.environ["LOCAL_WORLD_SIZE"] = "1"
        model, optimizer = started("methods/gossip")
        optimizer.profile("out", steps=2)
        train(model, optimizer, range(5))
        if dist.get_rank() != 0:
            return
        own = f"--cluster={os.getcwd()}/out/cluster.textproto"
        self.assertIn("2 workers on 2 machines", advise(own).stdout)
        file = Path("out/cluster.textproto")
        file.write_text(re.sub(r"(send_cpu_ms_per_mb): .*", r"\1: 1e6", file.read_text()))
        for flags, is_counted in ([], True), (["--link_gbps=1"], False):
            rows = json.loads(advise(own, "--json", *flags).stdout)
            (gossip,) = (row for row in rows if row["method"] == "methods/gossip")
            self.assertEqual(gossip["step_ms"] > 0.99e6 * gossip["sent_mb"], is_counted)
        rows = json.loads(advise(own, "--link_gbps=1e-6", "--workers=4", "--json").stdout)
        self.assertEqual(len(rows), 10)
        self.assertTrue(all(row["method_ms"] > 0 for row in rows), rows)
        ms = {row["method"]: row["step_ms"] for row in rows}
        self.assertAlmostEqual(ms["methods/allreduce"] / ms["methods/local_sgd"], 16, delta=2)
        named = advise("--cluster=t4_infiniband", f"--model={os.getcwd()}/out/model.textproto")
        self.assertIn("not convergence", named.stdout, named.stderr)
        self.assertIn("more than 0", advise(own, "--link_gbps=0").stderr)

    def test_slow_passes_count_but_not_a_compilation_or_an_evaluation(self):
        events = [(0, _timeline.STEP_END, 0)]
        for rest, passes in (1, 10), (1, 10), (500, 10), (1, 18), (1, 900):
            begin = events[-1][0] + rest
            events += [(begin, _timeline.FORWARD, None), (begin + passes, _timeline.GRADIENT, 0)]
            events.append((begin + passes, _timeline.STEP_END, 0))
        compute = _profile._compute(events, 5, [range(1)], method_updates=False)
        self.assertEqual((compute.passes, compute.rest), (12, 1))
        self.assertEqual(compute.by_step, {0: 10, 1: 10, 2: 10, 3: 18})

    def test_jitter_is_only_what_makes_the_slowest_worker_wait(self):
        self.assertEqual(_profile._jitter([{0: 10, 1: 15}, {0: 10, 1: 15}]), 0)
        self.assertEqual(_profile._jitter([{0: 10, 1: 15, 2: 90}, {0: 30, 1: 20}]), 0)
        draw = random.Random(0).gauss
        independent = [{step: draw(100, 10) for step in range(5000)} for _ in range(8)]
        self.assertAlmostEqual(_profile._jitter(independent), 0.1, delta=0.005)

    @on(1)
    def test_posting_and_interruptions_are_lost_to_computing(self):
        # Posting takes 2 s, a piece of work 1 s, and the third piece is interrupted for 5 s.
        with mock.patch.object(_link_rates, "time") as clock:
            clock.perf_counter.side_effect = [0, 2, 3, 4, 10, 11, 12]
            self.assertEqual(_link_rates.lost_seconds(lambda: None, 12), 2 + 5)

    @on(1)
    def test_one_worker_writes_no_cluster(self):
        model = net()
        optimizer = starling.Optimizer(model, "methods/allreduce", set=own_sgd())
        optimizer.profile("out", steps=1, methods={"mine": {"algorithm": "local_sgd"}})
        train(model, optimizer, range(4))
        self.assertEqual(sorted(os.listdir("out")), ["model.textproto", "timeline.json"])
        self.assertGreater(figure("out/model.textproto", "ms"), 0)

    @on(2)
    def test_what_cannot_work_is_refused_in_all_workers(self):
        model, optimizer = started("methods/gossip")
        for cause, folder, options in (
            ("at least 1 step", "out", {"steps": 0}),
            ("same step, and alike", "out", {"steps": 1 + dist.get_rank()}),
            ("cannot write", __file__ + "/out", {}),
            ("list of recipes", "out", {"methods": "methods/gossip"}),
            ("any order", "out", {"methods": ["methods/ad_psgd"]}),
        ):
            with self.assertRaisesRegex(starling.ConfigError, cause):
                optimizer.profile(folder, **options)
        optimizer.profile("out")
        with self.assertRaisesRegex(starling.ConfigError, "another profile"):
            optimizer.profile("out")
        train(model, optimizer, range(5))
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            optimizer.close()
        told = any("training ended before" in str(one.message) for one in caught)
        self.assertEqual(told, dist.get_rank() == 0)
        own_pace = {"train.sync_seconds": 1, "mixing.every_steps": 5}
        with self.assertRaisesRegex(starling.ConfigError, "train.sync_seconds"):
            started("methods/local_sgd", set=own_pace)[1].profile("out")
        alone = [dist.new_group([rank]) for rank in range(2)][dist.get_rank()]
        with self.assertRaisesRegex(starling.ConfigError, "group="):
            started("methods/gossip", group=alone)[1].profile("out")


if __name__ == "__main__":
    unittest.main()
