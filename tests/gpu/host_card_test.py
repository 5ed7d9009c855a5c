"""Training with CUDA's device and kernels, on the host as the card, gives the bits of the host. What
cannot train on a card says so before it starts, and so does docs/clusters.md."""

import os
import re
import unittest

from tests import starling

BINARY = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "tests", "gpu",
                      "starling_on_host_card")
GUIDE = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "docs", "clusters.md")
ON_CARD = '--set=backend={name: "threads" config {device: "cuda:0"}}'


# A config that suits nearly all plug-ins, how each kind is chosen, and what some need beside it.
SHORT = ["--set=workers=2", "--set=workers_per_node=2", "--set=topology.name=ring",
         '--set=optimizer={name: "sgd" config {lr: 0.05}}', "--set=schedule.name=constant",
         "--set=train.max_steps=2", "--set=train.global_batch_size=8",
         "--set=train.eval_every_steps=0", "--set=train.evaluate_each_worker=false"]
KINDS = {"algorithm": '--set=algorithm={name: "%s"}', "optimizer": '--set=optimizer={name: "%s"}',
         "compressor": '--set=mixing.compressor={name: "%s"}', "model": '--set=model={name: "%s"}'}
NEEDS = {
    "compressor": ["--set=algorithm.name=allreduce"],
    "d2": ["--set=mixing.gamma=0.5"],
    "dssfn": ['--set=model={name: "ssfn" config {layers: 1}}'],
    "osgp": ["--set=topology.name=exponential"],
    "paced": ["--set=dataset.name=no_data"],
    "quadratic": ["--set=dataset.name=no_data"],
    "sgp": ["--set=topology.name=exponential"],
}
# These need data or files of their own: see models_test.cc, and methods_test.py for users' models.
OTHER_MODELS = {"convnet", "gcn", "gpt2", "graphsage", "lstm", "python", "resnet", "torchscript",
                "transformer"}


class HostCardTest(unittest.TestCase):
    def check(self, *flags):
        """Trains on both; returns the summaries."""
        summaries = []
        for place in ([], [ON_CARD]):
            result, directory = starling.train(starling.CONFIG, *flags, *place, binary=BINARY)
            self.assertEqual(result.code, 0, result.err)
            summaries.append(starling.summary(directory))
        return summaries

    def test_gossip(self):
        for precision in ("SAME", "F16", "BF16"):
            host, card = self.check("--set=mixing.precision=" + precision)
            self.assertEqual(card["state_digest"], host["state_digest"], precision)
            self.assertEqual(card["eval_loss"], host["eval_loss"], precision)

    def test_all_reduce_with_micro_batches(self):
        host, card = self.check("--set=algorithm.name=allreduce", "--set=optimizer.name=adamw",
                                "--set=train.micro_batches=2")
        self.assertEqual(card["state_digest"], host["state_digest"])

    def test_more_workers_than_a_kernel_takes_sources(self):
        # The complete graph mixes all of them in the optimizer's pass, and every run averages.
        host, card = self.check("--set=workers=130", "--set=workers_per_node=130",
                                "--set=topology.name=complete", "--set=train.global_batch_size=130",
                                "--set=train.max_steps=2", "--set=train.evaluate_each_worker=false")
        self.assertEqual(card["state_digest"], host["state_digest"])
        self.assertEqual(card["eval_loss"], host["eval_loss"])

    def test_clipping_adds_in_another_order(self):
        host, card = self.check("--set=train.grad_clip_norm=0.5")
        self.assertAlmostEqual(card["train_loss"], host["train_loss"], delta=1e-5)

    def test_every_plugin_trains_on_a_card_or_is_said_not_to(self):
        refused = set()
        for kind, choice in KINDS.items():
            listed = starling.run("list", kind, binary=BINARY).out
            for name in set(re.findall(r"^  (\w+)", listed, re.MULTILINE)) - OTHER_MODELS:
                result, _ = starling.train(
                    starling.CONFIG, *SHORT, choice % name, *NEEDS.get(kind, []), *NEEDS.get(name, []),
                    ON_CARD, binary=BINARY)
                if result.code != 0:
                    refused.add(name)
                    self.assertRegex(result.err, r"\b(host|CPU)\b", name)
                    self.assertNotIn("step 1", result.err, name)
        with open(GUIDE, encoding="utf-8") as file:
            section = file.read().split("## On the host only\n")[1].split("\n#")[0]
        rows = re.findall(r"^\| (`.*?) \|", section, re.MULTILINE)
        self.assertEqual(refused, set(re.findall(r"`(\w+)`", " ".join(rows))))


if __name__ == "__main__":
    unittest.main()
