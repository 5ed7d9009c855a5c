"""PyTorch modules as they are (model "python"), trained by Starling and by a plain PyTorch loop."""

import importlib.util
import json
import os
import shutil
import subprocess
import sys
import unittest

from tests import safetensors, starling

RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
STEPS = 6

# Name: (net, loss). None of these draws random numbers.
ZOO = {
    "convnet": ("ConvNet()", ""),
    "top_2": ("ConvNet()", "top_2"),
    "transformer": ("RowTransformer()", ""),
    "tied": ("PixelModel()", "pixel_loss"),
    "autoencoder": ("Autoencoder()", "reconstruction"),
    "experts": ("Experts()", ""),
    "checkpointed": ("Checkpointed()", ""),
    "checkpointed_anew": ("Checkpointed(reentrant=False)", ""),
    "normalized": ("Normalized()", ""),
    "lstm": ("RowReader()", "torch.nn.CrossEntropyLoss(label_smoothing=0.1)"),
    "in_eval_mode": ("Normalized().eval()", ""),
    "max_norm": ("MaxNorm()", ""),
    "adversarial": ("ConvNet()", "adversarial"),
    "inner_backward": ("ConvNet()", "clean_and_adversarial"),
}
# Those that do.
RANDOM = {
    "convnet": ("ConvNet(dropout=0.3)", ""),
    "transformer": ("RowTransformer(dropout=0.2)", ""),
    "checkpointed": ("Checkpointed(dropout=0.3)", ""),
    "checkpointed_anew": ("Checkpointed(dropout=0.3, reentrant=False)", ""),
    "variational": ("Variational()", "lambda net, image, label: net(image, label)"),
    "normalized": ("Normalized()", ""),
}
OPTIMIZERS = {
    "sgd": ("sgd", "lr: 0.05 momentum: 0.9 weight_decay: 0.01 decay_all: true"),
    "adamw": ("adamw", "lr: 0.01 weight_decay: 0.1 decay_all: true"),
}

# The same trainings without Starling. The batches are the whole training data, so that their order
# does not matter.
REFERENCE = """
import json, sys
import numpy, torch
import zoo

zoo_of_test, steps = json.loads(sys.argv[1])
data = numpy.load("data.npz")
image, label = torch.tensor(data["image"]).double(), torch.tensor(data["label"])
losses = {}
for name, (net, loss) in zoo_of_test.items():
    for optimizer in ("sgd", "adamw"):
        torch.manual_seed(3)
        module = eval(net, vars(zoo)).double().train()
        criterion = eval(loss, vars(zoo)) if loss else torch.nn.CrossEntropyLoss()
        if isinstance(criterion, torch.nn.Module):
            measure = lambda: criterion(module(image), label)
        else:
            measure = lambda: criterion(module, image, label)
        if optimizer == "sgd":
            update = torch.optim.SGD(module.parameters(), lr=0.05, momentum=0.9, weight_decay=0.01)
        else:
            update = torch.optim.AdamW(module.parameters(), lr=0.01, weight_decay=0.1)
        for parameter in module.parameters():  # those that the first step skips have gradient 0 too
            if parameter.requires_grad:
                parameter.grad = torch.zeros_like(parameter)
        trained = []
        for _ in range(steps):
            update.zero_grad(set_to_none=False)
            result = measure()
            result = (result[0] if isinstance(result, tuple) else result).mean()
            result.backward()
            update.step()
            trained.append(result.item())
        module.eval()
        with torch.no_grad():
            result = measure()
            result = (result[0] if isinstance(result, tuple) else result).mean()
        losses[name + "_" + optimizer] = trained, result.item()
print(json.dumps(losses))
"""


def text(value):
    return json.dumps(value)  # quoted as text format wants it


@unittest.skipUnless(importlib.util.find_spec("torch"), "python3-torch is not installed")
class PythonModelTest(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.folder = starling.scratch()
        shutil.copy(os.path.join(RUNFILES, "models/python/zoo.py"), cls.folder)
        cls.python("""
import numpy
random = numpy.random.default_rng(1)
label = random.integers(0, 4, 32)
image = random.random((32, 1, 8, 8)) * 0.6
for i, l in enumerate(label):
    image[i, 0, 2 * l:2 * l + 2] += 0.4
numpy.savez("data.npz", image=image.astype("float32"), label=label)
""")

    @classmethod
    def python(cls, code, *arguments):
        """Runs `code` as a script in the folder of the zoo, and returns what it prints."""
        with open(os.path.join(cls.folder, "script.py"), "w", encoding="utf-8") as file:
            file.write(code)
        return subprocess.run([sys.executable, "script.py", *arguments], cwd=cls.folder, check=True,
                              timeout=120, stdout=subprocess.PIPE, text=True).stdout

    def config(self, train, zoo=None, workers=1, top=""):
        """Returns a config that trains each module of `zoo` in an arm of its own."""
        field = 'train: "data.npz:%s" validation: "data.npz:%s" test: "data.npz:%s"'
        lines = [
            'name: "zoo" seed: 3 workers: %d' % workers,
            'topology { name: "ring" } algorithm { name: "gossip" }' if workers > 1
            else 'algorithm { name: "allreduce" }',
            'model { name: "python" config { file: %s net: "ConvNet()" } }' % text(
                os.path.join(self.folder, "zoo.py")),
            'dataset { name: "tensor_file" config { dir: %s' % text(self.folder),
            'field { name: "image" %s }' % (field % (("image",) * 3)),
            'field { name: "label" %s } } }' % (field % (("label",) * 3)),
            "train { %s }" % train, top]
        for name, (net, loss) in (zoo or {}).items():
            lines.append("arm { name: %s set: %s set: %s }" % (
                text(name), text("model.config.net=" + net), text("model.config.loss=" + loss)))
        return "\n".join(lines)

    def train(self, config, *flags, **options):
        result, directory = starling.train(config, *flags, **options)
        self.assertEqual(result.code, 0, result.err)
        return directory

    def digests(self, directory, zoo):
        return {name: starling.summary(os.path.join(directory, name))["state_digest"]
                for name in zoo}

    def test_trains_to_what_pytorch_trains_to(self):
        expected = json.loads(self.python(REFERENCE, json.dumps([ZOO, STEPS])))
        for optimizer, (name, options) in OPTIMIZERS.items():
            directory = self.train(self.config(
                "local_batch_size: 32 max_steps: %d log_every_steps: 1 dtype: F64" % STEPS, ZOO,
                top='optimizer { name: "%s" config { %s } }' % (name, options)))
            for module in ZOO:
                with self.subTest(module=module, optimizer=optimizer):
                    run = os.path.join(directory, module)
                    losses, final = expected[module + "_" + optimizer]
                    found = [r["train/loss"] for r in starling.metrics(run) if "train/loss" in r]
                    self.assertEqual(len(found), STEPS)
                    for ours, theirs in zip(found, losses):
                        self.assertAlmostEqual(ours / theirs, 1, delta=1e-6)
                    self.assertAlmostEqual(starling.summary(run)["eval_loss"] / final, 1, delta=1e-6)

    def test_random_numbers_do_not_depend_on_who_computes_where(self):
        config = self.config("local_batch_size: 8 max_steps: 5", RANDOM, workers=2,
                             top='optimizer { name: "sgd" config { lr: 0.005 } }')
        threads = self.digests(self.train(config), RANDOM)
        # Both ways of computing once more draw the numbers of the first time.
        self.assertEqual(threads["checkpointed"], threads["checkpointed_anew"])
        self.assertEqual(self.digests(self.train(config, "--cores=1"), RANDOM), threads)
        # Each of these processes starts an interpreter of its own.
        self.assertEqual(self.digests(self.train(config, "--np=2", cold=True), RANDOM), threads)

    def test_goes_on_from_a_checkpoint_and_is_exported(self):
        net = ["--set", "model.config.net=Normalized()"]
        config = self.config("local_batch_size: 8 max_steps: %d", workers=2)
        whole = starling.summary(self.train(config % 7, *net))
        directory = self.train(config % 4, *net)
        result = starling.run("train", "--config=" + starling.write(config % 7), *net,
                              "--run_dir=" + directory, "--resume")
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(starling.summary(directory)["state_digest"], whole["state_digest"])

        out = os.path.join(self.folder, "model.safetensors")
        result = starling.run("export", "--run_dir=" + directory, "--out=" + out)
        self.assertEqual(result.code, 0, result.err)
        tensors = {name: (shape, numbers)
                   for name, (_, shape, numbers) in safetensors.read(out)[0].items()}
        with open(os.path.join(self.folder, "tensors.json"), "w", encoding="utf-8") as file:
            json.dump(tensors, file)
        loss = float(self.python("""
import json
import numpy, torch
from zoo import Normalized
net = Normalized()
net.load_state_dict({name: torch.tensor(numbers).reshape(shape)
                     for name, (shape, numbers) in json.load(open("tensors.json")).items()})
data = numpy.load("data.npz")
logits = net.eval()(torch.tensor(data["image"]))
print(torch.nn.functional.cross_entropy(logits, torch.tensor(data["label"])).item())
"""))
        self.assertAlmostEqual(loss, whole["eval_loss"], places=5)


if __name__ == "__main__":
    unittest.main(verbosity=2)
