"""A user's own metrics, what a method logs, and validations at both ends of a run."""

import os
import shutil
import tempfile
import unittest

import scoring
import starling
import torch
from starling._base import _config, _installation

from tools import quick_start

FILE = scoring.__file__
F1 = {"name": "f1", "file": FILE, "function": "macro_f1"}
ERRORS = {"name": "errors", "file": FILE, "function": "errors", "larger_is_better": False}
IN_ORDER = {"name": "in_order", "file": FILE, "function": "in_order"}
SPLITS = "train", "validation", "test"
TASK = {
    "workers": 4,
    "topology": "ring",
    "model": {"name": "python", "config": {"file": FILE, "net": "net()"}},
    "dataset": {"name": "python", "config": {"file": FILE, **dict.fromkeys(SPLITS, "data")}},
    "optimizer": {"name": "sgd", "config": {"lr": 0.5}},
    "train": {"local_batch_size": 4, "max_steps": 12, "dtype": "F64", "eval_every_steps": 5},
    "metric": [F1, ERRORS, IN_ORDER],
}
ATTACK = {"conditions": {"byzantine_ranks": [0], "attack": "NOISE", "attack_scale": 0.1}}


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))


def train_arms(**arms):
    arm = [{"name": name, "set": _config.assignments(one)} for name, one in arms.items()]
    return starling.train({**TASK, "arm": arm}, quiet=True)


def f1_of(state, part=slice(None), scale=1):
    """Computes macro F1 from precision and recall, with nothing of scoring.macro_f1."""
    net = scoring.net()
    net.load_state_dict(state)
    predicted = net(scale * scoring.INPUTS[part]).argmax(1).tolist()
    true = scoring.LABELS[part].tolist()
    total = 0
    for c in range(3):
        hits = sum(p == t == c for p, t in zip(predicted, true, strict=True))
        total += 2 / (predicted.count(c) / hits + true.count(c) / hits) if hits else 0
    return total / 3


def curves(run):
    """Returns the values after step 7 that do not depend on the clock."""
    frame = run.metrics.filter(regex="^(train|method|validation|eval)/").loc[8:]
    return frame.stack().dropna().to_dict()


class OwnMetricTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.arms = train_arms(
            plain={},
            attacked=ATTACK,
            stages={"pipeline.stages": 2},
            own_loss={"model.config.loss": "doubling_loss"},
            private={f"dataset.config.{split}": "part({worker})" for split in SPLITS},
        )

    def test_the_averaged_model_is_scored_on_the_whole_split_in_its_order(self):
        for name, scale in ("plain", 1), ("attacked", 1), ("stages", 1), ("own_loss", 2):
            run = self.arms[name]
            self.assertAlmostEqual(run.summary["eval_f1"], f1_of(run.state_dict(), scale=scale))
            self.assertEqual(run.summary["eval_in_order"], 1)
            self.assertEqual(list(run.metrics["validation/f1"].dropna().index), [5, 10])

    def test_each_honest_worker_is_scored_and_the_worst_follows_the_direction(self):
        run = self.arms["attacked"]
        summary, own = run.summary, [f1_of(run.state_dict(worker=rank)) for rank in (1, 2, 3)]
        torch.testing.assert_close(summary["worker_f1"], own)
        self.assertLess(min(own), max(own))
        self.assertEqual(summary["worker_f1_worst"], min(summary["worker_f1"]))
        self.assertEqual(summary["worker_errors_worst"], max(summary["worker_errors"]))
        self.assertIn("validation f1, worst worker", run.plot("validation/worker_f1_worst").svg)

    def test_private_predictions_are_not_pooled(self):
        run = self.arms["private"]
        state = run.state_dict()
        mean = sum(f1_of(state, part) * (part.stop - part.start) for part in scoring.PARTS) / 91
        self.assertAlmostEqual(run.summary["eval_f1"], mean)
        self.assertIn("weighted", run.summary["private_data"]["metrics"])

    def test_mistakes_are_refused_before_the_first_step(self):
        broken, per_class = (f.__code__.co_firstlineno for f in (scoring.broken, scoring.per_class))
        for changes, message in (
            ({"metric[0].function": "broken"}, f"scoring.py:{broken + 1}: AttributeError"),
            ({"metric[0].function": "per_class"}, f"scoring.py:{per_class}: .*one number"),
            ({"model.config.loss": "twice"}, "must call that once"),
            ({"metric[0].name": "accuracy"}, "results have that name already"),
            ({"metric[0].name": "errors"}, "an earlier metric has that name"),
        ):
            with self.assertRaisesRegex(starling.ConfigError, message):
                starling.train(TASK, set=changes, quiet=True)

    def test_a_sweep_tunes_and_ranks_in_the_direction_of_the_metric(self):
        task = {**TASK, "model": {"name": "mlp", "config": {"hidden": [4]}}}
        tune = {"optimizer.config.lr": [1e-6, 0.5]}
        for name, metric in ("f1", "validation/worker_f1_worst"), ("errors", "validation/errors"):
            sweep = starling.sweep(
                task, tune=tune, tune_metric=metric, metric=f"eval_{name}", quiet=True
            )
            self.assertEqual(list(sweep.runs["optimizer.config.lr"]), [0.5])
            self.assertIn(f"worker_{name}_worst_mean", sweep.summary)
            self.assertIn(f"test {name}", (sweep.path / "figures/own_models.tex").read_text())
        with self.assertRaisesRegex(starling.ConfigError, "names such as eval_f1"):
            starling.sweep(task, metric="f1", quiet=True)


class LoggingTest(unittest.TestCase):
    def test_records_are_the_same_across_processes_and_after_a_resume(self):
        changes = {**ATTACK, "algorithm": scoring.Logging(), "train.log_every_steps": 4}
        changes |= {"train.validate_at_ends": True, "metric[0].file": shutil.copy(FILE, "mine.py")}
        whole = starling.train(TASK, set={**changes, "checkpoint.every_steps": 7}, quiet=True)
        self.assertEqual(list(whole.metrics["method/rank"].dropna()), [2, 2, 2])
        self.assertEqual(whole.metrics["method/early"].dropna().to_dict(), {4: 1.5, 8: 4})
        last = whole.metrics["method/loss"][12]
        self.assertEqual(whole.summary["method"], {"early": 4, "loss": last, "rank": 2})
        self.assertEqual(list(whole.metrics["validation/f1"].dropna().index), [0, 5, 10, 12])
        self.assertEqual(whole.metrics["validation/loss"][12], whole.summary["eval_loss"])

        changes |= {"backend": "tcp"}
        in_window = whole.path / "checkpoints/step_000007"
        resumed = starling.train(TASK, set=changes, run_dir="b", np=4, resume=in_window, quiet=True)
        self.assertEqual(curves(resumed), curves(whole))
        self.assertEqual(resumed.summary["method"], whole.summary["method"])

        with open("mine.py", "w", encoding="utf-8") as file:
            file.write("macro_f1 = None\n")
        self.assertTrue(whole.replay())

    def test_validations_at_the_ends_change_no_training(self):
        arms = train_arms(
            plain={"train.continue_from_average": True},
            ends={"train.continue_from_average": True, "train.validate_at_ends": True},
        )
        for key in "state_digest", "bytes_sent_per_worker", "eval_loss", "worker_loss":
            self.assertEqual(arms["ends"].summary[key], arms["plain"].summary[key])

    def test_an_own_loop_reads_the_latest_values(self):
        torch.distributed.init_process_group(
            "gloo", init_method="file://" + os.path.abspath("group"), rank=0, world_size=1
        )
        net = scoring.net()
        sgd = {"name": "sgd", "config": {"lr": 0.1}}
        method = {"algorithm": scoring.Logging(), "topology": "ring", "optimizer": sgd}
        optimizer = starling.Optimizer(net, method)
        self.assertEqual(optimizer.logged, {})
        for _ in range(2):
            optimizer.zero_grad()
            scoring.doubling_loss(net, scoring.INPUTS, scoring.LABELS).backward()
            norm = torch.cat([p.grad.flatten() for p in net.parameters()]).norm().item()
            optimizer.step()
        torch.testing.assert_close(optimizer.logged, {"loss": norm, "rank": 0.0})


if __name__ == "__main__":
    unittest.main()
