"""The patterns for FedBN keep every batch norm of a ResNet local, or the run names the others."""

import unittest

from tests import starling

RESNET = """workers: 2 topology { name: "ring" } train { local_batch_size: 4 max_steps: 4 }
model { name: "resnet" config { stem: CIFAR width: 8 blocks: [1, 1] } }
dataset { name: "synthetic_classification" config { shape: [1, 8, 8] } }
local_parameters: """


class LocalNormsTest(unittest.TestCase):
    def notes(self, patterns):
        result, _ = starling.train(RESNET + patterns, "--dry_run")
        self.assertEqual(result.code, 0, result.err)
        return result.out + result.err

    def test_the_patterns_of_the_manual_miss_none(self):
        notes = self.notes('["*bn*", "*.downsample.1"]')
        self.assertIn("keeps 12 of", notes)
        self.assertNotIn("still shared", notes)

    def test_missed_ones_are_named(self):
        self.assertIn("local_parameters: bn1, layer2.0.downsample.1", self.notes('"*.bn*"'))


if __name__ == "__main__":
    unittest.main(verbosity=2)
