"""The examples of docs/models.md train, and a run keeps the Python files that it was made with."""

import importlib.util
import json
import os
import re
import shutil
import unittest

from tests import starling

RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
HAS_TORCH = importlib.util.find_spec("torch") is not None


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


@unittest.skipUnless(HAS_TORCH, "python3-torch is not installed")
class PyTorchTest(unittest.TestCase):

    def setUp(self):
        """Copies the examples to where the user stands."""
        docs = os.path.join(starling.scratch(), "docs")
        shutil.copytree(os.path.join(RUNFILES, "docs"), docs)
        self.folder = os.path.join(docs, "pytorch")

    def run_(self, *args, code=0):
        result = starling.run(*args, env={"BUILD_WORKING_DIRECTORY": self.folder})
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def train(self, name, *flags, run=None, code=0):
        return self.run_("train", "--config=%s.textproto" % name, "--run_dir=" + (run or name),
                         *flags, code=code)

    def summary(self, name):
        return starling.summary(os.path.join(self.folder, name))

    def edit(self, name, before, after):
        path = os.path.join(self.folder, name)
        text = read(path)
        self.assertIn(before, text)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text.replace(before, after))

    def test_convnet_learns_and_its_files_are_kept(self):
        workers = "--set=workers=4"
        self.train("bars", workers)
        self.assertGreater(self.summary("bars")["eval_accuracy"], 0.9)  # chance: 0.25
        kept = os.path.join(self.folder, "bars/python/bars.py")
        self.assertEqual(read(kept), read(os.path.join(self.folder, "bars.py")))

        self.edit("bars.py", "0.7 * torch", "0.6 * torch")
        refused = self.train("bars", workers, "--resume", "--set=train.epochs=2", code=2)
        self.assertIn("the contents of model.config.file have changed", refused.err)
        self.assertIn("the contents of dataset.config.file have changed", refused.err)
        self.assertIn("--accept_changes accepts that", refused.err)

        replayed = self.run_("replay", "bars")
        self.assertIn("Python files have changed or are gone", replayed.err)
        self.assertRegex(replayed.out, "state_digest  equal")

        self.train("bars", workers, "--resume", "--accept_changes", "--set=train.epochs=1.1")
        self.assertEqual(read(kept), read(os.path.join(self.folder, "bars.py")))

    def test_language_model_with_its_own_loss_learns(self):
        self.train("language", "--set=workers=2", "--set=train.max_steps=30")
        self.assertLess(self.summary("language")["train_loss"], 5)  # chance: 5.5

    def test_writers_are_divided_alike_among_threads_and_processes(self):
        result = self.train("writers", "--set=workers=2")
        self.assertGreater(self.summary("writers")["eval_accuracy"], 0.9)  # chance: 0.25
        self.assertIn("worker  examples", result.out + result.err)
        self.train("writers", "--np=2", run="processes")
        self.assertEqual(self.summary("processes")["state_digest"],
                         self.summary("writers")["state_digest"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
