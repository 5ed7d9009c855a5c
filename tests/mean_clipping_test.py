"""grad_clip_per MEAN on several workers, against clip_grad_norm_ in a plain PyTorch loop."""

import importlib.util
import json
import subprocess
import sys
import unittest

from tests import starling

# Every batch is all the data, so that its order does not matter.
SCRIPT = """
import json, torch
from torch import nn

def net():
    return nn.Sequential(nn.Linear(6, 9), nn.Tanh(), nn.Linear(9, 9), nn.Tanh(), nn.Linear(9, 4))

def data(padded):
    random = torch.Generator().manual_seed(1)
    x = 3 * torch.randn(32, 5, 6, generator=random)
    y = torch.randint(4, (32, 5), generator=random)
    if not padded:
        return torch.utils.data.TensorDataset(x[:, 0], y[:, 0])
    for i in range(32):
        y[i, 1 + i % 5:] = -100
    return torch.utils.data.TensorDataset(x, y)

def train(padded, max_norm):
    torch.manual_seed(3)
    model = net().double()
    x, y = data(padded).tensors
    loss = lambda: nn.functional.cross_entropy(model(x.double()).flatten(0, -2), y.flatten())
    optimizer = torch.optim.SGD(model.parameters(), lr=0.5, momentum=0.9)
    for _ in range(6):
        optimizer.zero_grad()
        loss().backward()
        nn.utils.clip_grad_norm_(model.parameters(), max_norm)
        optimizer.step()
    return loss().item()

if __name__ == "__main__":
    print(json.dumps([train(False, 0.1), train(True, 0.1), train(True, 1e9)]))
"""

CONFIG = """
workers: 4  seed: 3
algorithm { name: "allreduce" }
optimizer { name: "sgd" config { lr: 0.5 momentum: 0.9 } }
model { name: "python" config { file: "%(file)s" net: "net()" } }
dataset { name: "python" config { file: "%(file)s" train: "%(data)s"
                                  validation: "%(data)s" test: "%(data)s" } }
train { global_batch_size: 32 max_steps: 6 eval_every_steps: 0 dtype: F64 bucket_mb: 1e-4
        grad_clip_norm: 0.1 grad_clip_per: MEAN }
"""

# PyTorch adds 1e-6 to norms of about 0.1, which changes each step by 1e-5 of its length. The loss
# falls by less than 0.2.
TOLERANCE = 2e-6


@unittest.skipUnless(importlib.util.find_spec("torch"), "python3-torch is not installed")
class MeanClippingTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.file = starling.write(SCRIPT, "net.py")
        cls.plain, cls.padded, cls.unclipped = json.loads(
            subprocess.check_output([sys.executable, cls.file])
        )

    def loss(self, padded, *flags):
        config = CONFIG % {"file": self.file, "data": f"data({padded})"}
        return starling.trained_summary(config, *flags)["eval_loss"]

    def test_uneven_targets_in_micro_batches(self):
        self.assertGreater(abs(self.padded - self.unclipped), 100 * TOLERANCE)
        loss = self.loss(True, "--set=train.micro_batches=2")
        self.assertAlmostEqual(loss, self.padded, delta=TOLERANCE)

    def test_pipeline(self):
        loss = self.loss(False, "--set=pipeline.stages=2", "--set=train.micro_batches=2")
        self.assertAlmostEqual(loss, self.plain, delta=TOLERANCE)

    def test_clipping_each_worker_is_something_else(self):
        loss = self.loss(False, "--set=train.grad_clip_per=GLOBAL")
        self.assertGreater(abs(loss - self.plain), 100 * TOLERANCE)


if __name__ == "__main__":
    unittest.main(verbosity=2)
