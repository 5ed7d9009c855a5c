"""What a method in Python sees beside its own gradient, and the conditions that it runs under."""

import os
import tempfile
import unittest

import seeing
import starling
import torch
from starling._base import _config, _installation

from tools import quick_start

DATA = {"file": seeing.__file__, "train": "data", "test": "data", "validation": "data"}
TASK = {
    "workers": 4,
    "topology": "ring",
    "partition": "natural",
    "model": {"name": "python", "config": {"file": seeing.__file__, "net": "net(0.5)"}},
    "dataset": {"name": "python", "config": {**DATA, "group_by": "GROUPS"}},
    "optimizer": {"name": "sgd", "config": {"lr": 0.1}},
    "train": {"local_batch_size": 4, "max_steps": 8, "dtype": "F64", "eval_every_steps": 0},
}
CONDITIONS = {
    "conditions": {
        "sampled_workers": 3,
        "message_loss": 0.3,
        "byzantine_ranks": [1],
        "attack": "NOISE",
        "attack_scale": 0.1,
    },
    "local_parameters": ["1"],
}
ALONE = {"workers": 1, "partition": "iid", "train.local_batch_size": 10}


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))


def train_arms(**arms):
    arm = [{"name": name, "set": _config.assignments(one)} for name, one in arms.items()]
    return starling.train({**TASK, "arm": arm}, quiet=True)


def models(run):
    return [run.state_dict(worker=rank) for rank in range(4)]


class SeeingTest(unittest.TestCase):
    def test_a_second_gradient_gives_sam_as_in_plain_pytorch(self):
        alone = {**ALONE, "model.config.net": "net()", "algorithm": seeing.Sam(0.5)}
        arms = train_arms(start={**alone, "optimizer.config.lr": 0}, sam=alone)
        net = seeing.net()
        start = arms["start"].state_dict()
        net.load_state_dict({name: start[name] for name, _ in net.named_parameters()}, False)

        def gradient(at):
            loss = torch.nn.functional.cross_entropy(at(seeing.INPUTS), seeing.LABELS)
            return torch.autograd.grad(loss, list(at.parameters()))

        for _ in range(8):
            first, moved = gradient(net), seeing.net()
            norm = torch.cat([g.flatten() for g in first]).norm()
            for to, p, g in zip(moved.parameters(), net.parameters(), first, strict=True):
                to.data = p.data + 0.5 * g / (norm + 1e-12)
            for p, g in zip(net.parameters(), gradient(moved), strict=True):
                p.data -= 0.1 * g
        torch.testing.assert_close(arms["sam"].state_dict(), dict(net.state_dict()))

    def test_twins_of_plain_gossip_under_conditions(self):
        parts = {**CONDITIONS, "train.micro_batches": 2, "train.grad_clip_norm": 0.5}
        arms = train_arms(
            built_in={**parts, "algorithm": {"name": "gossip", "config": {"order": "ATC"}}},
            same_point={**parts, "algorithm": seeing.SamePoint()},
            messages={**parts, "algorithm": seeing.FromMessages()},
            counts={"algorithm": seeing.Counts()},
        )
        for name in "same_point", "messages":
            torch.testing.assert_close(models(arms[name]), models(arms["built_in"]))
            sent = [arms[one].summary["bytes_sent_per_worker"] for one in (name, "built_in")]
            self.assertEqual(sent[0], sent[1])
        self.assertEqual({name[0] for name in arms["built_in"].state_dict()}, {"0", "4"})
        self.assertAlmostEqual(arms["counts"].state_dict()["4.bias"][0].item(), (3 + 4 + 3) / 10)

    def test_resume_and_another_backend_give_the_same_bits(self):
        changes = {**CONDITIONS, "algorithm": seeing.FromLastMessages(), "mixing.every_steps": 2}
        whole = starling.train(TASK, set={**changes, "backend": "sim"}, quiet=True)
        starling.train(TASK, set={**changes, "train.max_steps": 3}, run_dir="run", quiet=True)
        resumed = starling.train(TASK, set=changes, run_dir="run", resume=True, quiet=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])

    def test_a_class_without_a_file_is_not_taken_for_the_baseline_of_its_name(self):
        class Median(seeing.Plain):
            pass

        with self.assertRaisesRegex(starling.ConfigError, r"Median\(\) has no config.file"):
            starling.train(TASK, set={"algorithm": Median()}, quiet=True)
        run = starling.train(TASK, set={"algorithm": starling.methods.Median()}, quiet=True)
        self.assertEqual(run.summary["method"], {"discarded": 0})

    def test_what_cannot_work_is_refused_before_the_first_step(self):
        changes = {"algorithm": seeing.SamePoint(), "train.workers_per_pass": 2}
        with self.assertRaisesRegex(starling.ConfigError, "second gradient.*workers_per_pass"):
            starling.train(TASK, set={**changes, "model.config.net": "net()"}, quiet=True)
        torch.distributed.init_process_group(
            "gloo", init_method="file://" + os.path.abspath("group"), rank=0, world_size=1
        )
        sgd = {"optimizer.name": "sgd", "optimizer.config.lr": 0.1}
        for method, message in (
            ({"algorithm": seeing.Sam(0.1)}, "second gradient needs another pass"),
            ({"algorithm": seeing.Counts()}, "w.examples is unknown"),
            ({"algorithm": "allreduce", **CONDITIONS}, "conditions is not supported"),
        ):
            with self.assertRaisesRegex(starling.ConfigError, message):
                starling.Optimizer(seeing.net(), method, set=sgd)


if __name__ == "__main__":
    unittest.main()
