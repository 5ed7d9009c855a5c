"""Every recipe can be verified, also where its data are not."""

import csv
import glob
import gzip
import os
import unittest

from tests import starling
from tools.test_sample import is_sampled

RECIPES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"], "experiments",
                       "recipes")
SWEEPS = glob.glob(RECIPES + "/**/*.sweep.textproto", recursive=True)
IN_PYTHON = ("federated/", "robust/")
# `verify` makes a pass of the model, which takes up to half a minute at these recipes' sizes.
FEW_LAYERS = ["--set=model.config.encoder_layers=1", "--set=model.config.decoder_layers=1"]
SMALLER = {"gpt2": ["--set=model.config.layers=1", "--set=model.config.width=48"],
           "resnet50": ["--set=model.config.width=4"],
           "transformer_base": [*FEW_LAYERS, "--set=model.config.d_model=32"],
           "transformer_big": [*FEW_LAYERS, "--set=model.config.d_model=32"]} if is_sampled() else {}


def setUpModule():
    """Unpacks Fashion-MNIST once. The program would do that for every arm."""
    data, given = starling.scratch(), os.environ.get("STARLING_DATA")
    for name in os.listdir(given) if given and os.path.isdir(given) else []:
        os.symlink(os.path.abspath(os.path.join(given, name)), os.path.join(data, name))
    packed = glob.glob("/usr/share/datasets/fashion-mnist/*.gz")
    if packed and not glob.glob(data + "/fashion?mnist"):
        os.mkdir(data + "/fashion_mnist")
        for path in packed:
            unpacked = os.path.join(data, "fashion_mnist", os.path.basename(path)[:-len(".gz")])
            with gzip.open(path) as source, open(unpacked, "wb") as copy:
                copy.write(source.read())
        os.environ["STARLING_DATA"] = data


def stand_in_for_satimage():
    """Returns a directory with tables that have the columns of Satimage."""
    directory = starling.scratch()
    rows = [[*("x.%d" % column for column in range(1, 37)), "classes"],
            *([*(str(row + column) for column in range(36)), "ab"[row % 2]] for row in range(40))]
    for name in "train.csv", "test.csv":
        with open(os.path.join(directory, name), "w", encoding="utf-8") as file:
            file.writelines(",".join(row) + "\n" for row in rows)
    return directory


class RecipesTest(unittest.TestCase):

    def test_all_are_verified(self):
        listed = starling.run("list", "recipes").out
        files = sorted(set(glob.glob(RECIPES + "/**/*.textproto", recursive=True)) - set(SWEEPS))
        self.assertTrue(files)
        for file in files:
            recipe = os.path.relpath(file, RECIPES)[:-len(".textproto")]
            name = os.path.basename(recipe)
            with self.subTest(recipe=recipe):
                self.assertIn("\n  " + recipe, listed)
                if recipe.startswith(IN_PYTHON):  # Each would import torch; see the next test.
                    continue
                data = ["--set=dataset.config.dir=" + stand_in_for_satimage()] if "satimage" in name else []
                result = starling.run("verify", "--config=" + recipe, *data, *SMALLER.get(recipe, []))
                if "its files were not found" in result.err:
                    self.skipTest(result.err)
                self.assertEqual(result.code, 0, result.err)
                self.assertEqual(result.out.split(",")[0].split("\n")[0], name)

    def test_those_in_python_train(self):
        files = [file for folder in IN_PYTHON for file in glob.glob(f"{RECIPES}/{folder}*")]
        self.assertTrue(files)
        sweep = ('base { dataset { name: "synthetic_classification" }\n'
                 "train { local_batch_size: 8 max_steps: 16 } } seeds: 1\n")
        for file in files:
            recipe = os.path.relpath(file, RECIPES).removesuffix(".textproto")
            sweep += f'arm {{ name: "{os.path.basename(recipe)}" base_file: "{recipe}" }}\n'
        directory = starling.scratch() + "/sweep"
        result = starling.run("sweep", "--config=" + starling.write(sweep),
                              "--sweep_dir=" + directory)
        if "needs a program built with Python" in result.err:
            self.skipTest(result.err)
        self.assertEqual(result.code, 0, result.err)
        with open(directory + "/runs.csv", encoding="utf-8") as table:
            self.assertEqual([row["status"] for row in csv.DictReader(table)],
                             ["done"] * len(files))

    def test_sweeps_can_run_and_have_three_seeds_of_each_arm(self):
        self.assertTrue(SWEEPS)
        for file in SWEEPS:
            with self.subTest(sweep=os.path.basename(file)):
                result = starling.run("sweep", "--config=" + file, "--dry_run")
                if "its files were not found" in result.err:
                    self.skipTest(result.err)
                self.assertEqual(result.code, 0, result.err)
                recipe = file.replace(".sweep", "")
                if os.path.exists(recipe):  # whose arms the sweep has
                    with open(recipe, encoding="utf-8") as text:
                        arms = text.read().count("\narm {")
                    self.assertIn("%d runs, %d combinations\n" % (3 * arms, arms), result.out)

    def test_what_is_not_here_is_planned_but_not_trained(self):
        file = RECIPES + "/resnet50.textproto"
        nowhere = ("--set", "dataset.config.dir=/nowhere/imagenet", *SMALLER.get("resnet50", []))
        verified = starling.run("verify", "--config=" + file, *nowhere)
        self.assertEqual(verified.code, 0, verified.err)
        self.assertIn("dataset imagefolder: not on this machine; taken as the config expects it\n",
                      verified.out)
        directory = starling.scratch() + "/run"
        trained = starling.run("train", "--config=" + file, "--run_dir=" + directory, *nowhere)
        self.assertEqual(trained.code, 1)
        self.assertEqual(trained.err,
                         'starling: dataset "imagefolder": the directory /nowhere/imagenet '
                         "(dataset.config.dir) does not exist; put train/CLASS/* and val/CLASS/* "
                         "there\n")
        self.assertFalse(os.path.exists(directory))


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
