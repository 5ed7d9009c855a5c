"""tests/peers compares like with like: Starling's nets have as many parameters as PyTorch's."""

import importlib.util
import pathlib
import re
import tempfile
import unittest

from tests import starling
from tests.peers import compare, whole_job

HAS_TORCH = importlib.util.find_spec("torch") is not None


def parameters(config):
    """Returns how many parameters the model of a config has."""
    result = starling.run("train", "--dry_run", "--config=" + starling.write(config))
    assert result.code == 0, result.err
    return int(re.search(r"\((\d+) parameters", result.out + result.err).group(1))


@unittest.skipUnless(HAS_TORCH, "python3-torch is not installed")
class PeersTest(unittest.TestCase):

    def test_the_nets_are_as_large(self):
        from tests.peers import torch_worker
        nets = dict(torch_worker.NETS, many=torch_worker.small_net)
        configs = {net: "workers: 2" + compare.COMMON + compare.GOSSIP + model
                   for net, model in compare.MODELS.items()}
        configs["many"] = compare.MANY % 8
        self.assertEqual({net: parameters(config) for net, config in configs.items()},
                         {net: sum(parameter.numel() for parameter in make().parameters())
                          for net, make in nets.items()})

    def test_the_whole_job_is_the_same_on_both_sides(self):
        from tests.peers import whole_job_torch as job
        with tempfile.TemporaryDirectory() as folder:
            result = starling.run("train", "--dry_run", *whole_job.prepare(pathlib.Path(folder)))
        count = sum(parameter.numel() for parameter in job.make_net().parameters())
        for text in ("(%d parameters" % count, "(%d per worker)" % job.BATCH,
                     "%d validation, %d test" % (job.HELD_OUT, job.HELD_OUT),
                     "context: %d" % job.TOKENS, " eval_every_steps: %d" % job.EVERY_STEPS,
                     " every_steps: %d" % job.EVERY_STEPS):
            self.assertIn(text, result.out + result.err)


if __name__ == "__main__":
    unittest.main(verbosity=2)
