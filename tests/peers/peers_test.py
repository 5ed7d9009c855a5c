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
        nets = torch_worker.NETS
        configs = {net: "workers: 2" + compare.COMMON + compare.GOSSIP + model
                   for net, model in compare.MODELS.items()}
        self.assertEqual({net: parameters(config) for net, config in configs.items()},
                         {net: sum(parameter.numel() for parameter in make().parameters())
                          for net, make in nets.items()})

    def test_the_loop_over_workers_makes_the_steps_of_gossip(self):
        import torch

        from tests.modules.plain_loop import exported
        from tests.peers import many_workers, one_process, tiny_nets
        # Each batch is all of a worker's data, and these are all alike.
        data = "TensorDataset(*(t.expand(64, *t.shape[1:]) for t in noise(1).tensors))"
        result, run = starling.train(
            many_workers.config("mlp", 4), "--set=train.max_steps=3",
            "--set=dataset.config.train=" + data, "--set=dataset.config.validation_share=0")
        self.assertEqual(result.code, 0, result.err)
        torch.manual_seed(1)
        loop = one_process.Loop(tiny_nets.mlp(), tiny_nets.noise(1), 4)
        for _ in range(3):
            loop.step()
        torch.testing.assert_close(exported(run), loop.tensors(loop.x[0]))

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


class VerdictTest(unittest.TestCase):

    def test_a_difference_within_the_spread_is_level(self):
        self.assertEqual(compare.ratio([80, 90, 99], [98, 100, 120]), "0.90 (level)")
        self.assertEqual(compare.ratio([80, 90, 97], [98, 100, 120]), "0.90")
        self.assertEqual(compare.ratio([121, 130, 131], [98, 100, 120]), "1.30")
        self.assertEqual(compare.ratio([80], []), "not measured")

    def test_a_script_must_reach_the_loss_of_its_peer(self):
        losses = {"gpt plain": 1, "gpt DDP": 2, "gpt allreduce in a script": 2,
                  "gpt Decent-DP, tuned": 3, "gpt gossip in a script": 3}
        self.assertEqual(compare.wrong_losses("gpt", losses), [])
        for loop, loss, words in [("gpt DDP", 2.01, "DDP 2.01"),
                                  ("gpt gossip in a script", float("nan"), "loss nan"),
                                  ("gpt plain", 3, "training alone")]:
            (problem,) = compare.wrong_losses("gpt", {**losses, loop: loss})
            self.assertIn(words, problem)


if __name__ == "__main__":
    unittest.main(verbosity=2)
