"""On the CPU emulation of CUDA, every method's recipe and users' own code give the CPU's result."""

import os
import pathlib
import re
import subprocess
import sys
import unittest

import torch

from tests import starling

ROOT = pathlib.Path(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
BINARY = str(ROOT / "tests/gpu/starling_on_host_card")
ON_GPU = '--set=backend={name: "threads" config {device: "cuda:0"}}'

SMALL = [
    "--set=arm=[]",
    '--set=model={name: "mlp" config {hidden: 16}}',
    '--set=dataset={name: "synthetic_classification"}',
    "--set=train.max_steps=18",  # Most that exchange rarely do so every 16 steps.
]
WITHOUT_GRADIENTS = {"dssfn"}
ASYNCHRONOUS = {"ad_psgd", "swarm_sgd"}
# Their state holds norms in F64, which a GPU adds in another order.
WITH_NORMS = {"consensus_control", "dsgd_ac", "edit"}

USERS_FILE = """
import torch

class Net(torch.nn.Module):
    def __init__(self, moves: bool = False):
        super().__init__()
        self.moves = moves
        self.first, self.norm = torch.nn.Linear(32, 16), torch.nn.BatchNorm1d(16)
        self.drop, self.last = torch.nn.Dropout(0.2), torch.nn.Linear(16, 10)

    def forward(self, x):
        if not torch.jit.is_scripting():
            if self.moves:  # as flatten_parameters() of an LSTM does on a GPU
                self.first.weight.data = self.first.weight.data.clone()
        return self.last(self.drop(self.norm(self.first(x)).relu()))

class Puts(torch.nn.Linear):
    def forward(self, x):
        torch.use_deterministic_algorithms(True)  # as on a GPU
        return super().forward(x.put(torch.tensor([0]), x[0, :1]))

if __name__ == "__main__":
    torch.jit.script(Net()).save(__file__ + ".pt")
"""

USERS_COMPRESSOR = """
import starling
import torch

class Half(starling.Compressor):
    def encode(self, values, random):
        return values.to(torch.bfloat16)

    def decode(self, parts, shape, random):
        return parts[0].float()
"""

USERS_ALGORITHM = """
import starling

class PushSum(starling.Algorithm):
    directed_ok = True

    def start(self, w):
        self.weight, self.momentum = w.weight(), w.state("momentum")
        self.mix_x, self.mix_weight = w.mixer(), w.mixer(scalar=True)

    def step(self, w):
        w.x *= self.weight
        w.update(self.momentum.lerp_(w.g, 0.5))
        self.mix_x(w.x)
        w.x /= self.mix_weight(self.weight)
"""

# The emulated GPU's memory is the host's, so torch computes on it once the stream has drained.
TORCH_ON_HOST_CARD = """
import contextlib
import ctypes

from starling._base.gpu import _device
from starling._plugins import _vectors

class OnHostCard(_vectors.Vectors):
    def __init__(self, x, g, card, stream):
        assert stream() != 0
        super().__init__(_device.view(x), _device.view(g))

    def on_stream(self):
        ctypes.CDLL(None).StarlingWaitForStream()
        return contextlib.nullcontext()

    def service(self, function):
        def call(*arguments):
            result = function(*arguments)
            self.on_stream()
            return result

        return call

_vectors._CudaVectors = OnHostCard
"""


def python_algorithm(source):
    file = starling.write(source, "push_sum.py")
    return f'--set=algorithm={{name: "python" config {{file: "{file}" make: "PushSum()"}}}}'


def python_model(net):
    file = starling.write(USERS_FILE, "net.py")
    return f'--set=model={{name: "python" config {{file: "{file}" net: "{net}"}}}}'


class MethodsTest(unittest.TestCase):
    def train(self, config, *flags):
        result, directory = starling.train(config, *flags, binary=BINARY)
        self.assertEqual(result.code, 0, result.err)
        return starling.summary(directory)

    def assert_same(self, config, *flags):
        cpu, gpu = self.train(config, *flags), self.train(config, *flags, ON_GPU)
        for key in "state_digest", "eval_loss":
            self.assertEqual(gpu[key], cpu[key], key)
        return gpu

    def test_recipes(self):
        recipes = sorted((ROOT / "experiments/recipes/methods").glob("*.textproto"))
        self.assertGreaterEqual(len(recipes), 39)
        for recipe in recipes:
            if recipe.stem in WITHOUT_GRADIENTS:
                continue
            config = re.sub(r"start_step: \d+", "start_step: 2", recipe.read_text())
            with self.subTest(recipe.stem):
                if recipe.stem in ASYNCHRONOUS:  # No two runs are alike, on the CPU either.
                    longer = "--set=train.max_steps=150", "--set=partition.name=iid"
                    gpu = self.train(config, *SMALL, *longer, ON_GPU)
                    self.assertLess(gpu["eval_loss"], 1.5)  # 2.3 at the start
                elif recipe.stem in WITH_NORMS:
                    flags = *SMALL, "--set=train.max_steps=36"  # past the first measurement
                    cpu, gpu = self.train(config, *flags), self.train(config, *flags, ON_GPU)
                    self.assertAlmostEqual(gpu["eval_loss"], cpu["eval_loss"], delta=1e-6)
                else:
                    self.assert_same(config, *SMALL)

    def test_python_model(self):
        plain = self.assert_same(starling.CONFIG, python_model("Net()"))
        moving = self.assert_same(starling.CONFIG, python_model("Net(moves=True)"))
        self.assertEqual(moving["state_digest"], plain["state_digest"])

    @unittest.skipUnless(hasattr(torch.jit, "script"), "needs a torch that writes TorchScript")
    def test_torchscript_model(self):
        file = starling.write(USERS_FILE, "net.py")
        subprocess.run([sys.executable, file], check=True)
        model = f'--set=model={{name: "torchscript" config {{file: "{file}.pt"}}}}'
        self.assert_same(starling.CONFIG, model)

    def test_python_compressor(self):
        file = starling.write(USERS_COMPRESSOR, "half.py")
        self.assert_same(
            starling.CONFIG,
            "--set=algorithm.name=allreduce",
            "--set=train.max_steps=4",
            f'--set=mixing.compressor={{name: "python" config {{file: "{file}" make: "Half()"}}}}',
        )

    def test_python_algorithm_with_eight_workers(self):
        algorithm = python_algorithm(USERS_ALGORITHM + TORCH_ON_HOST_CARD)
        flags = "--set=topology.name=random_push", "--set=train.gradient_norm_examples=64"
        self.assert_same(starling.CONFIG, algorithm, "--set=train.max_steps=6", *flags)

    def test_a_python_algorithm_names_a_torch_without_cuda(self):
        algorithm = python_algorithm(USERS_ALGORITHM)
        result, _ = starling.train(starling.CONFIG, algorithm, ON_GPU, binary=BINARY)
        self.assertNotEqual(result.code, 0)
        self.assertIn("needs a torch with CUDA", result.err)

    def test_an_operator_that_is_not_deterministic_names_the_option(self):
        result, _ = starling.train(
            starling.CONFIG, python_model("Puts(32, 10)"), ON_GPU, binary=BINARY
        )
        self.assertNotEqual(result.code, 0)
        self.assertIn(
            "put_ does not have a deterministic implementation; "
            "on a GPU, set train.deterministic to false",
            result.err,
        )


if __name__ == "__main__":
    unittest.main()
