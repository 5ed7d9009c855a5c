"""starling.train, sweep and load, against NumPy."""

import contextlib
import io
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import unittest
import xml.etree.ElementTree

import numpy
import starling
import torch
from starling._base import _config, _installation
from starling._experiments import _program

from tools import quick_start

STORED = pathlib.Path("tests/releases/stored").absolute()
TASK = """
import torch
X = torch.arange(8.0, dtype=torch.float64).view(4, 2) % 3
Y = torch.tensor([[1.0], [-2.0], [0.5], [3.0]], dtype=torch.float64)
data = torch.utils.data.TensorDataset(X, Y)
def net():
    model = torch.nn.Linear(2, 1, bias=False)
    torch.nn.init.ones_(model.weight)
    model.register_buffer("mask", torch.tensor([True, False]))
    return model
"""
BOWL = {
    "workers": 4,
    "topology": "ring",
    "model": "quadratic",
    "dataset": "no_data",
    "partition": "iid",
    "train": {"local_batch_size": 1, "max_steps": 6, "log_every_steps": 1},
}


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def has_begun(directory):
    curve = pathlib.Path(directory, "metrics.jsonl")
    return curve.exists() and curve.stat().st_size > 0


def setUpModule():
    quick_start.prepare(*_installation.command())
    os.chdir(tempfile.mkdtemp(prefix="a b ", dir=os.environ["TEST_TMPDIR"]))


class TrainTest(unittest.TestCase):
    def test_gives_what_numpy_does(self):
        pathlib.Path("task.py").write_text(TASK)
        file = {"file": pathlib.Path("task.py")}
        config = {
            **BOWL,
            "algorithm": {"name": "gossip", "config": {"order": "ATC"}},
            "model": {"name": "python", "config": {**file, "net": "net()"}},
            "dataset": {
                "name": "python",
                "config": {**file, "train": "data", "test": "data", "group_by": "[0, 1, 2, 3]"},
            },
            "partition": "natural",
        }
        overrides = {
            "optimizer.config.lr": numpy.float64(0.05),
            "train.dtype": "F64",
            "model.config.loss": "torch.nn.MSELoss()",
        }
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            run = starling.train(config, set=overrides)
        self.assertIn("6/6 loss", printed.getvalue())

        task = {}
        exec(TASK, task)
        x, y = task["X"].numpy(), task["Y"].numpy()[:, 0]
        ring = (1 - numpy.roll(numpy.eye(4), 2, 1)) / 3
        weights, losses = numpy.ones((4, 2)), []
        for _ in range(6):
            error = (weights * x).sum(1) - y
            losses.append((error**2).mean())
            weights = ring @ (weights - 0.05 * 2 * error[:, None] * x)
        numpy.testing.assert_allclose(run.metrics["train/loss"], losses, rtol=1e-6)
        self.assertEqual(list(run.metrics.index), [1, 2, 3, 4, 5, 6])
        self.assertAlmostEqual(run.summary["eval_loss"], ((x @ weights.mean(0) - y) ** 2).mean(), 5)
        state = run.state_dict()
        task["net"]().load_state_dict(state)
        self.assertEqual(state["mask"].dtype, torch.bool)
        numpy.testing.assert_allclose(state["weight"][0], weights.mean(0), rtol=1e-12)
        numpy.testing.assert_allclose(run.state_dict(2)["weight"][0], weights[2], rtol=1e-12)

    def test_mistakes_have_the_engines_sentence(self):
        with self.assertRaisesRegex(starling.ConfigError, '^no topology "rign".*"ring"'):
            starling.train({**BOWL, "topology": "rign"}, quiet=True)
        with self.assertRaisesRegex(starling.ConfigError, 'did you mean "methods/diloco"'):
            starling.train("diloco", quiet=True)
        with self.assertRaisesRegex(starling.ConfigError, '^unknown flag --core; .*"cores"'):
            starling.train(BOWL, core=1, quiet=True)
        with self.assertRaisesRegex(starling.RunError, "/nowhere .*does not exist"):
            starling.train("quickstart", set={"dataset.config.dir": "/nowhere"}, quiet=True)
        with self.assertRaisesRegex(starling.ConfigError, "holds no results"):
            starling.load(".")

    def test_worker_processes_report_progress_results_and_errors(self):
        class Terminal(io.StringIO):
            def isatty(self):
                return True

        for backend in ("mpi", "tcp"):
            with self.subTest(backend), contextlib.redirect_stdout(Terminal()) as printed:
                run = starling.train({**BOWL, "workers": 2, "backend": backend}, np=2)
                self.assertEqual(run.summary["steps"], 6)
                self.assertIn("\r[##########] 6/6 loss", printed.getvalue())
                self.assertNotIn('"event"', printed.getvalue())
        with self.assertRaisesRegex(starling.ConfigError, r"^run directory .*not empty.*\Z"):
            starling.train({**BOWL, "workers": 2}, np=2, run_dir=run.path, quiet=True)

    def test_text_is_not_taken_for_events(self):
        output = _program._Output(quiet=True)
        for line in ("results: elsewhere", "starling: no error", "1/2 loss 1.0 ms/step wait"):
            output.add(line)
        self.assertEqual((output.directory, output.errors, len(output.last_lines)), (None, [], 3))
        rest = output.take_events(b'half a line\x1e{"event":"results","directory":"a\\u000a\xff')
        self.assertEqual(output.take_events(rest + b'"}\n, the rest'), b"half a line, the rest")
        self.assertEqual(os.fsencode(output.directory.name), b"a\n\xff")
        self.assertEqual(output.take_events(b'\x1e{"event":"err\n'), b'{"event":"err\n')

    def test_arms_and_divergence_are_results(self):
        wild = {"name": "wild", "set": ["optimizer.config.lr=1e9"]}
        arms = starling.train({**BOWL, "arm": [{"name": "calm"}, wild]}, quiet=True)
        self.assertEqual(dict(arms.summary["status"]), {"calm": "done", "wild": "diverged"})
        self.assertEqual(list(starling.load(arms.path)), ["calm", "wild"])
        self.assertTrue(arms["calm"].replay())
        self.assertIn("calm", arms.plot().svg)

    def test_an_interrupt_leaves_a_checkpoint(self):
        def interrupt():
            wait_until(lambda: has_begun("long"))
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

        signal.signal(signal.SIGINT, signal.default_int_handler)
        threading.Thread(target=interrupt, daemon=True).start()
        with self.assertRaisesRegex(KeyboardInterrupt, "starling.load.*long"):
            starling.train(BOWL, set={"train.max_steps": 10**7}, run_dir="long", quiet=True)
        stopped = starling.load("long")
        self.assertEqual(stopped.status, "interrupted")
        longer = {"train.max_steps": stopped.summary["steps"] + 3}
        resumed = starling.train(BOWL, set=longer, resume="long", quiet=True)
        whole = starling.train(BOWL, set=longer, quiet=True)
        self.assertEqual(resumed.summary["state_digest"], whole.summary["state_digest"])
        self.assertEqual(
            starling.train(BOWL, set=longer, resume="long", quiet=True).path, stopped.path
        )

    def test_a_run_stops_when_its_caller_is_killed(self):
        call = f"starling.train({BOWL}, set={{'train.max_steps': 10**7}}, run_dir='orphan')"
        with subprocess.Popen([sys.executable, "-c", "import starling; " + call]) as caller:
            wait_until(lambda: has_begun("orphan"))
            caller.kill()
        wait_until(lambda: starling.load("orphan").summary)
        self.assertEqual(starling.load("orphan").status, "interrupted")


class SweepTest(unittest.TestCase):
    def test_tables_runs_and_repetition(self):
        definition = {"axes": {"topology": ["ring", "complete"]}, "set": {"train.max_steps": 4}}
        sweep = starling.sweep(BOWL, **definition, quiet=True)
        table = starling.load(sweep.path).runs.set_index("topology")
        self.assertEqual(list(table.index), ["ring", "complete"])
        alone = starling.train({**BOWL, "topology": "complete"}, set=definition["set"], quiet=True)
        self.assertEqual(table.state_digest["complete"], alone.summary["state_digest"])
        self.assertEqual(sweep[table.run_id["complete"]].summary["steps"], 4)
        self.assertEqual(sorted(sweep), sorted(table.run_id))
        for name in "other", "", ".", "..", 0, f"../runs/{table.run_id['complete']}":
            self.assertRaises(KeyError, sweep.__getitem__, name)
        self.assertEqual(list(sweep.summary.n), [1, 1])
        xml.etree.ElementTree.fromstring(sweep.plot(over="megabytes").svg)

        again = starling.sweep(BOWL, **definition, quiet=True)
        self.assertEqual(again.path, sweep.path)
        self.assertEqual(list(again.runs.wall_seconds), list(table.wall_seconds))

    def test_each_arm_has_its_own_search_space(self):
        sweep = starling.sweep(
            BOWL,
            arms={"plain": {}, "heavy": {}},
            tune={"optimizer.config.lr": {"min": 0.01, "max": 0.1, "log": True}},
            arm_tune={"heavy": {"optimizer.config.momentum": {"min": 0.5, "max": 0.9}}},
            tune_trials=2,
            tune_extensions=0,
            tune_metric="eval_loss",
            quiet=True,
        )
        trials = sweep.trials
        self.assertEqual(list(trials.source), ["own", "drawn"] * 2)
        self.assertEqual(list(trials["optimizer.config.momentum"].isna()), [1, 1, 0, 0])
        best = trials.loc[trials.groupby("arm", sort=False).eval_loss.idxmin()]
        self.assertEqual(list(sweep.runs["optimizer.config.lr"]), list(best["optimizer.config.lr"]))
        with self.assertRaisesRegex(starling.ConfigError, "'light', which is not in arms"):
            starling.sweep(BOWL, arms={"heavy": {}}, arm_tune={"light": {}})

    def test_the_file_of_a_sweep_with_arms(self):
        pathlib.Path("bowl.sweep").write_text("base { " + _config.text(BOWL) + "}")
        arms = {"None": {"algorithm": "allreduce"}, "+recipe": "methods/local_sgd"}
        sweep = starling.sweep("bowl.sweep", arms=arms, quiet=True)
        self.assertEqual(list(sweep.runs.arm), ["None", "+recipe"])
        config = (sweep[sweep.runs.run_id[1]].path / "config.textproto").read_text()
        self.assertIn('name: "local_sgd"', config)


class StoredTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        for archive in STORED.glob("*.tar.xz"):
            with tarfile.open(archive) as tar:
                tar.extractall("stored")

    def copy(self):
        return starling.load(shutil.copytree("stored/4f9cbba/gossip", self.id()))

    def test_runs_of_every_release_open(self):
        folders = [file.parent for file in pathlib.Path("stored").glob("*/*/STATUS")]
        self.assertGreater(len(folders), 20)
        for folder in folders:
            result = starling.load(folder)
            for run in result.values() if isinstance(result, starling.Arms) else [result]:
                with self.subTest(run.path):
                    self.assertEqual(run.status, run.summary["status"])
                    self.assertLessEqual(run.metrics.index[-1], run.summary["steps"])
                    self.assertIn(f"<td>{run.status}</td>", run._repr_html_())
        self.assertEqual(starling.load("stored/4f9cbba/gossip").state_dict().keys(), {"x0", "x1"})

    def test_sweeps_of_every_release_open(self):
        folders = list(pathlib.Path("stored").glob("*/sweeps/*"))
        self.assertGreater(len(folders), 5)
        for sweep in map(starling.load, folders):
            if sweep.path.name.startswith("half_tuned"):  # It has only trials so far.
                self.assertEqual(sweep[sweep.trials.run_id[0]].status, "done")
                continue
            first = sweep.runs.iloc[0]
            self.assertEqual(sweep[first.run_id].summary["eval_loss"], first.eval_loss)
            metric = "worker_loss_mean" if sweep.path.name.startswith("tasks") else "eval_loss"
            self.assertIn(metric + "_mean", sweep._repr_html_())

    def test_csv_stands_in_for_jsonl(self):
        run = self.copy()
        metrics, of_workers = run.metrics, run.worker_metrics
        (run.path / "metrics.jsonl").unlink()
        self.assertTrue(run.metrics.equals(metrics))
        self.assertTrue(run.worker_metrics.equals(of_workers))

    def test_a_cut_off_line_is_skipped_and_a_damaged_one_named(self):
        run = self.copy()
        metrics, file = run.metrics, run.path / "metrics.jsonl"
        file.write_text(file.read_text() + '{"step":99,"wor')
        self.assertTrue(run.metrics.equals(metrics))
        file.write_text(file.read_text() + "\n")
        with self.assertRaisesRegex(starling.RunError, r"metrics.jsonl:\d+ is damaged"):
            _ = run.metrics


if __name__ == "__main__":
    unittest.main(verbosity=2)
