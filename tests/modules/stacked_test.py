"""train.workers_per_pass gives what each worker computes alone, whoever is in a pass with it."""

import json
import os
import random
import unittest

import torch

from tests import starling
from tests.modules.plain_loop import Case, Habit, config, digests, exported, flags

GOSSIP = ("workers=4", "algorithm.name=gossip", "topology.name=ring")
STACKED = (*GOSSIP, "train.workers_per_pass=3")
POINTS = "points(4 * %d, %d)"
ON_DEVICE = os.path.join(os.path.dirname(starling.LIGHT_BINARY), "starling_on_pretend_device")


# Under the vmap of torch 1.13, an ignored label must be one of the classes.
def of_tokens(loss, data="padded(4 * %d, %d, 0)"):
    return Habit("bigrams()", data, loss)


def module(name, data=POINTS):
    return Habit(f"__import__('stackable').{name}()", data)


RANDOM = {"normalized": module("normalized"), "sampling": module("Sampling")}
BATCHED = RANDOM | {
    "tied": module("tied", "padded(4 * %d, %d)"),
    "attending": module("attending", "padded(4 * %d, %d)"),
    "shifted": of_tokens("lambda *a: shifted(*a, ignore_index=0)"),
    "unreduced": of_tokens("lambda *a: shifted(*a, ignore_index=0, reduction='none')"),
    "no_targets": of_tokens("masked_mean", "mostly_padding(4 * %d, %d)"),
    "class_weights": Habit("mlp()", POINTS, "nn.CrossEntropyLoss(torch.tensor([0.1, 1, 7]))"),
    "sum": Habit("mlp()", POINTS, "lambda net, x, y: (net(x) - x[:, :3]).square().sum() / 20"),
    "keys": Habit("Pooling()", "[{**row, 'text': 0} for row in rows(4 * %d, %d)]"),
    "hooked": Habit("hooked()", POINTS),
}
REFUSED = [
    (module("branching"), r"fails under torch.func.vmap \(.*stackable.py:\d+: "),
    (module("drawing_in_python"), "random numbers that cannot be drawn for each worker"),
    (module("recomputing"), "fails under torch.func.vmap"),
    (module("Aliasing"), "gets another gradient than in a pass of its own"),
    (Habit("Scheduled()"), "forward changes the attribute steps"),
    (module("Logging"), "forward changes the attribute calls, seen"),
    (Habit("ActNorm()"), 'forward changes the parameter "shift"'),
    (Habit("Packed()", "rows(%d, %d)"), "differ in shape, or have more than tensors"),
]

BUILT_IN = (
    'dataset={name: "synthetic_classification" config {shape: [5] classes: 3 train_examples: 64 '
    "validation_examples: 8 test_examples: 16}}"
)
CONDITIONS = (
    "",
    "sampled_workers: 2",
    "message_loss: 0.3",
    "byzantine_workers: 1 attack: LABEL_FLIP",
    "byzantine_workers: 1 attack: SIGN_FLIP",
)


class StackedTest(Case):
    def test_workers_get_the_gradients_and_buffers_of_their_own_passes(self):
        more = ("train.micro_batches=2", "train.global_batch_size=32")
        alone = self.train(BATCHED, *GOSSIP, *more)[1]
        stacked = self.train(BATCHED, *STACKED, *more)[1]
        for name in BATCHED:
            with self.subTest(name):
                runs = [os.path.join(run, name) for run in (alone, stacked)]
                states = [exported(run, "--worker=1") for run in runs]
                torch.testing.assert_close(*states, rtol=1e-3, atol=1e-4)
                losses = [starling.summary(run)["train_loss"] for run in runs]
                self.assertAlmostEqual(losses[0] / losses[1], 1, delta=1e-4)

    def test_datasets_and_conditions_train_as_without_batching(self):
        draw, arms = random.Random(1), []
        for data in (BUILT_IN, "dataset.config.train=points(64, 1)"):
            for conditions in CONDITIONS:
                net = draw.choice(["mlp()", *(habit.net for habit in RANDOM.values())])
                option = draw.choice(["train.micro_batches=2", "mixing.every_steps=2", "seed=5"])
                method = draw.choice([GOSSIP, ("workers=4", "algorithm.name=local_sgd")])
                drawn = [*method, f"model.config.net={net}", option]
                arms.append([data, f"conditions={{{conditions}}}", *drawn])
        text = config() + "".join(
            f'arm {{ name: "a{i}" set: {json.dumps(arm)} }}' for i, arm in enumerate(arms)
        )
        runs = []
        for more in ((), ("train.workers_per_pass=3",)):
            result, run = starling.train(text, *flags(("train.global_batch_size=32", *more)))
            self.assertEqual(result.code, 0, result.err)
            runs.append(run)
        for i, arm in enumerate(arms):
            alone, stacked = (starling.summary(f"{run}/a{i}")["eval_loss"] for run in runs)
            self.assertAlmostEqual(alone / stacked, 1, delta=1e-4, msg=arm)

    def test_bits_depend_on_no_backend_timing_or_resume(self):
        expected = digests(self.train(RANDOM, *STACKED, "--cores=1")[1], RANDOM)
        pause = "faults={pause {worker: 1 at_step: 2 seconds: 0.3}}"
        for settings in ((pause,), (pause, "backend.name=sim")):
            run = self.train(RANDOM, *STACKED, *settings)[1]
            self.assertEqual(digests(run, RANDOM), expected, settings)
        self.assertEqual(starling.run("replay", os.path.join(run, "normalized")).code, 0)
        self.assert_resumes(RANDOM, *STACKED)
        on_device = 'backend={name: "threads" config {device: "cuda:0"}}'
        settings = flags((*STACKED, on_device))
        result, run = starling.train(config(RANDOM), *settings, binary=ON_DEVICE)
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(digests(run, RANDOM), expected)

    def test_a_module_that_cannot_be_batched_is_told_why(self):
        for habit, why in REFUSED:
            with self.subTest(habit.net):
                result, run = starling.train(config(), *flags((*STACKED, *habit.settings())))
                self.assertEqual(result.code, 2, result.err)
                self.assertRegex(result.err, "train.workers_per_pass is 3, but .*" + why)
                self.assertFalse(os.path.exists(run))

    def test_many_workers_with_a_small_model_hear_of_it(self):
        arms = {"small": "mlp()", "large": "nn.Sequential(nn.Linear(5, 4000000))"}
        for name, net in arms.items():
            settings = flags(("workers=16", f"model.config.net={net}"))
            result, _ = starling.train(config(), *settings, "--dry_run")
            self.assertEqual(result.code, 0, result.err)
            told = "set train.workers_per_pass=16" in result.out + result.err
            self.assertEqual(told, name == "small")


if __name__ == "__main__":
    unittest.main()
