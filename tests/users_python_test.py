"""What a run makes of a user's Python file: its child processes, and its output layers."""

import unittest

from tests import starling

FILE = """
import multiprocessing, subprocess, time, torch

forked = multiprocessing.Process(target=time.sleep, args=(20,))
forked.start()
forked.terminate()
forked.join()
started = subprocess.Popen(["sleep", "20"])
started.terminate()
print("children ended with", forked.exitcode, started.wait())

class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.body = torch.nn.Linear(8, 8)
        self.left, self.right = torch.nn.Linear(8, 2), torch.nn.Linear(8, 2)
        self.temperature = torch.nn.Parameter(torch.ones(()))

    def forward(self, x):
        hidden = self.body(x).relu()
        return torch.cat([self.left(hidden), self.right(hidden)], 1) / self.temperature

data = torch.utils.data.TensorDataset(torch.randn(40, 8), torch.arange(40) % 4)
"""

CONFIG = """
workers: 2
algorithm { name: "allreduce" }
optimizer { name: "muon" }
model { name: "python" config { file: "FILE" net: "Net()" } }
dataset { name: "python" config { file: "FILE" train: "data" test: "data" } }
train { local_batch_size: 4 max_steps: 2 }
"""


class UsersPythonTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        config = CONFIG.replace("FILE", starling.write(FILE, "mine.py"))
        cls.result, _ = starling.train(config, cold=True)  # Signals depend on how Python starts.

    def test_sigterm_ends_its_children(self):
        self.assertIn("children ended with -15 -15", self.result.out)

    def test_muon_spares_both_heads_before_a_temperature(self):
        self.assertEqual(self.result.code, 0, self.result.err)
        self.assertRegex(self.result.err, r"updates 1 of 3 matrices; .* right.weight, left.weight")


if __name__ == "__main__":
    unittest.main(verbosity=2)
