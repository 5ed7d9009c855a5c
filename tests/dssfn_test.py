"""dSSFN chooses the width and depth of its network."""

import json
import math
import os
import unittest

from tests import safetensors, starling

CLASSES, LAYERS, NODES, STEP = 4, 4, 60, 10
CONFIG = f"""
workers: 3
topology  {{ name: "complete" }}
algorithm {{ name: "dssfn" config {{ grow: true node_step: {STEP} ridge: 1 }} }}
model     {{ name: "ssfn" config {{ layers: {LAYERS} nodes: {NODES} drop_unused_nodes: true }} }}
dataset   {{ name: "synthetic_classification"
            config {{ shape: 3 classes: {CLASSES} train_examples: 600 test_examples: 100 }} }}
train     {{ log_every_steps: 1 dtype: F64 }}
checkpoint {{ every_steps: 1 keep: 9 }}
"""


class DssfnTest(unittest.TestCase):
    def train(self, node_gain, layer_gain, *flags, run=None):
        run = run or os.path.join(starling.scratch(), "run")
        result = starling.run(
            "train",
            "--config=" + starling.write(CONFIG),
            "--run_dir=" + run,
            f"--set=algorithm.config.min_node_gain={node_gain}",
            f"--set=algorithm.config.min_layer_gain={layer_gain}",
            *flags,
        )
        self.assertEqual(result.code, 0, result.err)
        return run

    def widths(self, run, worker=0):
        tensors, _ = safetensors.read(
            f"{run}/checkpoints/step_{LAYERS + 1:06d}/worker_{worker}.safetensors"
        )
        columns = 2 * CLASSES + NODES
        return [
            max(
                i % columns
                for i, value in enumerate(tensors[f"parameters/output{layer}"][2])
                if value
            )
            + 1
            - 2 * CLASSES
            for layer in range(1, LAYERS + 1)
        ]

    def decibels(self, run):
        with open(run + "/metrics.jsonl", encoding="utf-8") as file:
            records = [json.loads(line) for line in file]
        return [
            10 * math.log10(record["train/loss"])
            for record in records
            if record["worker"] == -1 and "train/loss" in record
        ]

    def test_layers_stay_while_they_gain_enough(self):
        whole = self.decibels(self.train(0.005, 0))
        gains = [(a - b) / abs(a) for a, b in zip(whole, whole[1:], strict=False)]
        self.assertGreater(gains[0], gains[1])
        run = self.train(0.005, (gains[0] + gains[1]) / 2)
        self.assertGreater(self.widths(run)[0], 0)
        self.assertEqual(self.widths(run)[1:], [0] * (LAYERS - 1))
        self.assertEqual(self.widths(run, worker=2), self.widths(run))
        # The last nodes of a layer may never be active, and their columns are then zero.
        width = STEP * math.ceil(self.widths(run)[0] / STEP)
        self.assertEqual(starling.summary(run)["method"], {"depth": 1, "width_1": width})
        ended = [whole[0], *[whole[1]] * LAYERS]
        for found, expected in zip(self.decibels(run), ended, strict=True):
            self.assertAlmostEqual(found, expected, places=5)

    def test_a_higher_threshold_gives_a_narrower_layer(self):
        wide, narrow, none = (self.widths(self.train(gain, 0))[0] for gain in (0, 0.1, 100))
        self.assertGreater(wide, narrow)
        self.assertGreater(narrow, 0)
        self.assertEqual(none, 0)

    def test_a_network_that_reaches_its_bounds_reports_them(self):
        run = self.train(0, 0, "--set=model.config.layers=1", "--set=model.config.nodes=7")
        self.assertEqual(starling.summary(run)["method"], {"depth": 1, "width_1": 7})

    def test_a_resumed_run_knows_that_the_network_has_ended(self):
        whole = self.train(0.005, 100)
        run = self.train(0.005, 100, "--set=train.max_steps=3")
        self.train(0.005, 100, "--resume", "--accept_changes", run=run)
        for key in "state_digest", "bytes_sent_per_worker", "method":
            self.assertEqual(starling.summary(run)[key], starling.summary(whole)[key], key)


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
