"""In one's own loop, the recipes of methods give the bits of `starling train`."""

import pathlib
import re
import tempfile
import unittest

import recipes_net
import starling
import torch
import torch.distributed as dist
import workers
from starling._base import _installation
from starling._experiments import _safetensors

from tools import quick_start

RECIPES = pathlib.Path(__file__).parents[2] / "experiments/recipes/methods"
REFUSED = {"ad_psgd", "swarm_sgd", "ist", "dssfn", "qsr"}
STEPS = 44  # PowerSGD compresses from step 40 on.
HALVED_AT = 20
OVERRIDES = {"post_local_sgd": {"algorithm.config.start_step": HALVED_AT}}


def arm(name):
    """Returns the method of a recipe as overrides."""
    text = re.sub("#.*", "", (RECIPES / f"{name}.textproto").read_text())
    block = r"^(topology|algorithm|mixing|optimizer)\s*(\{.*?\})\s*^(?=\w)"
    blocks = re.findall(block, text, re.MULTILINE | re.DOTALL)
    sets = [f"{field}={' '.join(body.split())}" for field, body in blocks]
    sets += [f"{path}={value}" for path, value in OVERRIDES.get(name, {}).items()]
    return {"name": name, "set": sets}


def choice_of_script(name):
    """Returns what a script must name of the recipe's optimizer: the rate, and plain SGD."""
    line = re.search("^optimizer.*", (RECIPES / f"{name}.textproto").read_text(), re.MULTILINE)[0]
    rate = float(re.search(r"lr: ([\d.]+)", line)[1])
    return workers.own_sgd(rate) if '"sgd"' in line else {"optimizer.config.lr": rate}


def by_the_program(names, folder):
    file = recipes_net.__file__
    data = {"file": file, "train": "data", "validation": "data", "test": "data"}
    config = {
        "workers": 4,
        "workers_per_node": 2,
        "model": {"name": "python", "config": {"file": file, "net": "net()", "loss": "loss"}},
        "dataset": {"name": "python", "config": {**data, "group_by": "[0, 1, 2, 3]"}},
        "partition": "natural",
        "schedule": {"name": "step", "config": {"gamma": 0.5, "milestones": [HALVED_AT]}},
        "train": {"local_batch_size": 1, "max_steps": STEPS, "eval_every_steps": 0},
        "arm": [arm(name) for name in names],
    }
    return starling.train(config, run_dir=folder, quiet=True, cpu="avx2")


def setUpModule():
    quick_start.warm_package(_installation)


class RecipesTest(unittest.TestCase):
    def test_all_but_five_give_the_same_bits(self):
        names = sorted({file.stem for file in RECIPES.glob("*.textproto")} - REFUSED)
        self.assertGreaterEqual(len(names), 34)
        with tempfile.TemporaryDirectory() as folder:
            arms = by_the_program(names, f"{folder}/runs")
            workers.run(4, lambda: self.compare(arms))

    def compare(self, arms):
        rank, differ = dist.get_rank(), {}
        for name, run in arms.items():
            self.assertEqual(run.status, "done", name)
            model = recipes_net.net()
            overrides = {"workers_per_node": 2, "train.bucket_mb": 5e-4}  # two buckets
            overrides |= OVERRIDES.get(name, {}) | choice_of_script(name)
            optimizer = starling.Optimizer(
                model, "methods/" + name, set=overrides, deterministic=True
            )
            schedule = torch.optim.lr_scheduler.MultiStepLR(optimizer, [HALVED_AT], 0.5)
            for _ in range(STEPS):
                optimizer.zero_grad()
                recipes_net.loss(model, *recipes_net.data[rank : rank + 1]).backward()
                optimizer.step()
                schedule.step()
            optimizer.close()
            # Run.state_dict would start the program for each file.
            (file,) = run.path.glob(f"checkpoints/*/worker_{rank}.safetensors")
            saved = _safetensors.read(file)
            wanted = [saved["parameters/" + key].flatten() for key, _ in model.named_parameters()]
            if not torch.equal(workers.flat(model), torch.cat(wanted)):
                differ[name] = float((workers.flat(model) - torch.cat(wanted)).abs().max())
        self.assertEqual(differ, {})
        for name in sorted(REFUSED):
            with self.assertRaisesRegex(starling.ConfigError, "starling.train"):
                starling.Optimizer(recipes_net.net(), "methods/" + name)


if __name__ == "__main__":
    unittest.main()
