"""The league with the program: its rows keep the rules, and pieces train, resume and replay."""

import contextlib
import dataclasses
import io
import os
import pathlib
import re
import sys
import tempfile
import unittest
from unittest import mock

from tools import quick_start
from tools.league import arrays, definition, divisions, gates, league, piece, store
from tools.league.definition import Division, Knob, Row, Task
from tools.league.program import Program, flatten
from tools.packages import needs

# The tests do not know this argument.
STARLING = Program(pathlib.Path(quick_start.warm(sys.argv.pop(1))))

TINY = """
workers: 2
schedule { name: "cosine" }
model    { name: "logistic_regression" }
dataset  { name: "synthetic_classification" config { validation_examples: 256 test_examples: 256 } }
"""
RECIPE = """# Checked: not against other code.
topology { name: "ring" }
algorithm { name: "python" config { file: "%s" make: "Mine(0.5)" } }
"""
METHOD = """
import dataclasses
import starling

@dataclasses.dataclass
class Mine(starling.Algorithm):
    scale: float

    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        w.update(self.scale * w.g)
        self.mix(w.x)
"""


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.folder)))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        (self.folder / "tiny.textproto").write_text(TINY)
        self.task = Task(
            "tiny",
            str(self.folder / "tiny.textproto"),
            steps=128,
            batch=4,
            metric="loss",
            optimizer=divisions.SGD,
            lr=0.01,
            spread=2,
            interval=1,
            trials=2,
            extensions=0,
            seeds=2,
            validations=4,
        )

    def league(self, *rows, **task):
        task = dataclasses.replace(self.task, **task)
        self.division = Division("tiny", "Tiny", "", task, (*divisions.controls(task), *rows))
        return league.League(
            STARLING,
            [self.division],
            self.folder / "runs",
            store.Store(self.folder / "results"),
            self.folder / "docs",
        )

    def train(self, ours, name):
        ours.train(league.select(ours.divisions, [name]))
        return ours.results.read(self.division, self.division.row(name))


class RulesTest(Case):
    def test_every_row_keeps_the_rules(self):
        for division in divisions.DIVISIONS:
            task = division.task
            data = (
                "dataset={name: 'synthetic_classification' config {shape: [1, 28, 28]}}"
                if task.metric == "accuracy"
                else f"dataset.config.path={definition.ROOT / 'LICENSE'}",
                "partition={name: 'iid'}",
            )
            division = dataclasses.replace(
                division, task=dataclasses.replace(task, set=data, write_data=None)
            )
            configs = piece.Piece(STARLING, division, division.rows[0], self.folder).resolve(
                *division.rows
            )
            for row in division.rows:
                self.assertEqual(gates.of_entry(division, row, lambda *_, c=configs: c), [])
                for knob in row.knobs:
                    self.assertIn(knob.path, configs[row.name])

    def test_rows_that_break_them_do_not_train(self):
        beta = Knob("optimizer.config.momentum", 0, 0.9)
        broken = {
            "tunes mixing.every_steps": Row("local_sgd", knobs=(Knob("mixing.every_steps", 1, 9),)),
            "tunes 3 knobs": Row("gossip", knobs=(beta,) * 3),
            "changes schedule.name": Row("gossip", set=("schedule={name: 'constant'}",)),
            "takes 1024 examples": Row("gossip", set=("train.max_steps=256",)),
            "weight decay": Row("gossip", set=("optimizer.config.weight_decay=0.1",)),
            "twin with its optimizer": Row("qsgd", optimizer=divisions.ADAM),
            "twin with its topology": Row("dsgd_ac"),
            "with H 16 do not end with outer step 128": Row("diloco"),
            "phases never begins": Row("post_local_sgd"),
            "first 40 steps are uncompressed": Row("powersgd"),
            "empty or uneven": Row(
                "streaming_diloco", set=("algorithm.config.split_tensors=false",)
            ),
            "needs a network and a rival": Row("ad_psgd"),
            "tunes its order": Row("gossip", knobs=(divisions.ORDER,), rival="allreduce"),
            "has no row gosip": Row("qsgd", twins=("gosip",)),
        }
        rows = [
            dataclasses.replace(row, name=f"{row.name}.{i}")
            for i, row in enumerate(broken.values())
        ]
        ours = self.league(*rows)
        configs = piece.Piece(STARLING, self.division, rows[0], self.folder).resolve(
            *self.division.rows
        )
        for said, row in zip(broken, rows, strict=True):
            self.assertIn(said, " ".join(gates.of_entry(self.division, row, lambda *_: configs)))
        with self.assertRaisesRegex(SystemExit, "tiny, local_sgd.0: it tunes mixing.every_steps"):
            self.train(ours, "local_sgd")
        self.assertFalse(ours.runs.exists())

    def test_a_warning_is_read_from_its_flag_and_not_from_a_note(self):
        self.assertEqual(flatten("# note: the 4 fragments are uneven"), {})
        self.assertEqual(flatten("# algorithm_warns: true"), {"algorithm_warns": "true"})

    def test_the_tier_for_gpus_is_accepted(self):
        # Starling plans C4 without its files, but reads CIFAR-10.
        (self.folder / "cifar10").mkdir()
        (self.folder / "batch").write_bytes(b"".join(bytes([i % 10]) * 3073 for i in range(10000)))
        for name in (*(f"data_batch_{i}" for i in range(1, 6)), "test_batch"):
            (self.folder / f"cifar10/{name}.bin").symlink_to(self.folder / "batch")
        self.enterContext(mock.patch.dict(os.environ, STARLING_DATA=str(self.folder)))
        for name in ("text", "dirichlet_0.1"):
            config = (definition.HERE / "gpu" / f"{name}.textproto").read_text()
            # Only the first arm, because all together take minutes.
            (self.folder / "gpu.textproto").write_text("arm {".join(config.split("arm {")[:2]))
            done = STARLING.run("verify", f"--config={self.folder / 'gpu.textproto'}")
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_unknown_rows_are_answered_with_the_known_ones(self):
        with self.assertRaisesRegex(SystemExit, "^No division has a row dilco. They have ad_psgd"):
            league.main([f"--starling={STARLING.binary}", "--only=dilco"])

    def test_selects_each_piece_once(self):
        def selected(*only):
            return [(d.task.name, row.name) for d, row in league.select(divisions.DIVISIONS, only)]

        self.assertEqual(len(selected()), len(set(selected())))
        self.assertEqual(selected()[:2], [("iid", "allreduce"), ("iid", "no_exchange")])
        self.assertEqual(selected("diloco"), [("trouble", "diloco"), ("text", "diloco")])
        self.assertEqual(
            [name for _, name in selected("ad_psgd")], ["ad_psgd.fast", "ad_psgd.slow"]
        )


class PieceTest(Case):
    def test_a_stopped_piece_goes_on_and_replays(self):
        ours = self.league()
        with (
            mock.patch.object(piece.Piece, "_seconds", side_effect=KeyboardInterrupt),
            self.assertRaises(KeyboardInterrupt),
        ):
            self.train(ours, "allreduce")
        done = {path: path.stat().st_mtime_ns for path in ours.runs.glob("**/summary.json")}
        self.assertEqual(len(done), 2 + 1 + 2 + 4)  # trials, the check, seeds and short runs
        result = self.train(ours, "allreduce")
        self.assertEqual({path: path.stat().st_mtime_ns for path in done}, done)

        self.assertEqual([trial["source"] for trial in result["trials"]], ["own", "drawn"])
        self.assertEqual(result["trials"][0]["setting"], {"optimizer.config.lr": "0.01"})
        self.assertEqual(result["seeds"][0]["curve"]["steps"], [32, 64, 96])
        self.assertGreater(result["seeds"][0]["all_bytes"], result["seeds"][0]["bytes"])
        self.assertGreater(min(result["targets"]["quarter"]), max(result["targets"]["half"]))
        # Two workers send the model once per step, after computing for 0.1 s.
        for network, steps in definition.NETWORKS.items():
            self.assertAlmostEqual(result["seconds"][network][0], 32 * 0.1 * (1 + steps), places=2)
        self.assertIn("1 of 2 rows are trained", (ours.docs / "leaderboard.md").read_text())

        places = league.select(ours.divisions, [])
        self.assertTrue(ours.replay(places, 1))
        result["seeds"][0]["digest"] = "0"
        ours.results.write(*places[0], result)
        self.assertFalse(ours.replay(places, None))
        with self.assertRaisesRegex(SystemExit, "Cannot replay 2 of these rows: 1 have"):
            ours.replay(places, 2)

    def test_diverged_runs_are_a_result(self):
        ours = self.league(Row("qsgd", lr=1e38), seeds=1)
        result = self.train(ours, "qsgd")
        self.assertEqual([trial["validation"] for trial in result["trials"]], [None, None])
        self.assertIsNone(result["seeds"][0]["result"])
        with mock.patch.object(piece.Piece, "train", autospec=True, return_value=result) as train:
            self.train(ours, "qsgd")
            train.assert_not_called()
            ours.train(league.select(ours.divisions, ["qsgd"]), again=True)
            self.assertFalse(train.call_args.args[0].folder.exists())  # No earlier run counts.

    def test_a_division_whose_controls_fail_trains_no_further(self):
        ours = self.league(Row("gossip"))
        with (
            mock.patch.object(gates, "of_table", return_value=["too close"]),
            self.assertRaisesRegex(SystemExit, "No page is written, because:\n  too close"),
        ):
            self.train(ours, "gossip")
        self.assertFalse(ours.runs.exists())

    def test_no_row_begins_after_the_time_is_up(self):
        ours = dataclasses.replace(self.league(), deadline=0)
        self.assertIsNone(self.train(ours, "allreduce"))

    def test_an_asynchronous_row_gets_its_rivals_seconds(self):
        row = Row("ad_psgd", twins=("gossip",), network="fast", rival="allreduce")
        ours = self.league(Row("gossip"), row, slow_worker="worker: 1 factor: 3", trials=1, seeds=1)
        result = self.train(ours, "ad_psgd")
        self.assertAlmostEqual(result["terms"]["seconds"], 128 * 0.31, places=2)
        # The workers' mean speed is twice the straggler's, less their waiting at validations.
        self.assertTrue(1.75 * 128 < result["terms"]["steps"] <= 2 * 128 * 0.31 / 0.3)
        for seed in result["seeds"]:
            self.assertAlmostEqual(seed["seconds"] / result["terms"]["seconds"], 1, delta=0.05)
        self.assertTrue(ours.replay(league.select(ours.divisions, ["ad_psgd"]), 1))
        # Evaluations change its result, so trials must have the same ones as seeds.
        configs = [
            path.read_text()
            for part in ("tuning", "seeds")
            for path in ours.runs.glob(f"*/ad_psgd-*/{part}/configs/*")
        ]
        self.assertEqual(len({re.search(r"eval_every_steps: \d+", text)[0] for text in configs}), 1)

    def test_waiting_at_evaluations_counts_towards_the_rivals_seconds(self):
        rival = Row("local_sgd", set=("mixing.every_steps=32",))
        row = Row("swarm_sgd", network="slow", rival="local_sgd")
        ours = self.league(rival, row, steps=256, trials=1, seeds=1)
        result = piece.Piece(STARLING, self.division, row, ours.runs).train()
        self.assertAlmostEqual(
            result["seeds"][0]["seconds"] / result["terms"]["seconds"],
            1,
            delta=gates.TIME_TOLERANCE,
        )

    @needs.packages("python3-torch")
    def test_a_method_in_python_enters(self):
        (self.folder / "mine.py").write_text(METHOD)
        (self.folder / "mine.textproto").write_text(RECIPE % (self.folder / "mine.py"))
        row = Row(
            "mine",
            str(self.folder / "mine.textproto"),
            twins=("gossip",),
            knobs=(Knob("algorithm.config.make", values=("Mine(1)",)),),
        )
        ours = self.league(Row("gossip"), row, seeds=1)
        result = self.train(ours, "mine")
        self.assertEqual(
            [trial["setting"]["algorithm.config.make"] for trial in result["trials"]],
            ["Mine(0.5)", "Mine(1)"],
        )
        self.assertLess(result["seeds"][0]["result"], 2)  # Guessing has 2.3.
        self.assertEqual(result["timed_with"], "own model")
        self.assertGreater(result["seconds"]["slowest"][-1], 128 * 10)
        self.assertIn("Trained: `mine`", (ours.docs / "leaderboard.md").read_text())
        (self.folder / "mine.py").write_text(METHOD + "# edited\n")
        self.assertIsNone(ours.results.read(self.division, row))


class ArraysTest(Case):
    @needs.packages("python3-numpy")
    def test_one_worker_has_wrong_labels_and_the_skew_is_fixed(self):
        import numpy

        labels = numpy.arange(160, dtype=numpy.uint8) // 16
        source = self.folder / "fashion_mnist"
        source.mkdir()
        for prefix in ("train", "t10k"):
            (source / f"{prefix}-images-idx3-ubyte").write_bytes(bytes(16 + 160 * 784))
            (source / f"{prefix}-labels-idx1-ubyte").write_bytes(bytes(8) + labels.tobytes())
        with (
            mock.patch.dict(os.environ, STARLING_DATA=str(self.folder)),
            mock.patch.object(arrays, "VALIDATION", 16),
        ):
            arrays.write(self.folder)
        got = {path.stem: numpy.load(path) for path in self.folder.glob("*.npy")}
        self.assertEqual([*got["train_y"], *got["validation_y"]], list(labels))
        numpy.testing.assert_array_equal(got["wrong_y"] != got["train_y"], got["in_turn"] == 5)
        self.assertEqual(numpy.bincount(got["skewed"]).tolist(), [24, 22, 15, 28, 18, 13, 23, 1])


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
