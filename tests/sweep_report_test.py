"""What a sweep hands to a paper: its notes, labels, tasks and figures."""

import csv
import itertools
import math
import pathlib
import unittest
from xml.etree import ElementTree

from tests import starling

BASE = starling.QUADRATIC.replace(
    "train {", "train { validate_at_ends: true consensus_every_steps: 5"
)
ARMS = """
arm { name: "Gossip" }
arm { name: "Local" set: "algorithm.name=local_sgd" }
"""
TOPOLOGIES = 'axis { path: "topology.name" values: ["ring", "complete"] } seeds: 2\n'
RATES = 'tune { path: "optimizer.config.lr" values: ["0.002", "0.02", "0.2"] }\n'


def sweep(body, directory=None, code=0):
    """Returns the sweep's directory, and its output in one line."""
    directory = pathlib.Path(directory or starling.scratch())
    config = starling.write(f'name: "bowls" base {{{BASE}}}\n{body}', "sweep.textproto")
    result = starling.run(
        "sweep", f"--config={config}", f"--sweep_dir={directory}", binary=starling.LIGHT_BINARY
    )
    assert result.code == code, result.err
    return directory, " ".join((result.out + result.err).split())


def rows(file):
    with open(file, newline="") as lines:
        return list(csv.DictReader(lines))


def elements(file, tag):
    return [one for one in ElementTree.parse(file).iter() if one.tag.endswith("}" + tag)]


def colours(directory):
    """Returns the colour of each legend entry, whose sample line precedes its text."""
    figure = ElementTree.parse(directory / "figures/train_loss_over_steps.svg")
    return {
        text.text: line.get("stroke")
        for line, text in itertools.pairwise(figure.iter())
        if line.tag.endswith("polyline") and text.get("text-anchor") == "start"
    }


class NotesTest(unittest.TestCase):
    def test_a_field_without_effect_is_named_beside_one_that_has_some(self):
        never_clips = 'tune { path: "train.grad_clip_norm" values: ["1e6", "1e7"] }'
        directory, said = sweep(RATES + never_clips)
        warning = "train.grad_clip_norm had no effect on validation/loss in the 6 trials"
        self.assertEqual(said.count("had no effect"), 1, said)
        self.assertIn(warning, said)
        self.assertIn("train.grad_clip_norm had no effect", (directory / "report.html").read_text())

    def test_a_note_of_several_runs_stands_once_also_when_the_sweep_is_repeated(self):
        body = 'arm { name: "Muon" set: "optimizer.name=muon" } arm { name: "SGD" } seeds: 3'
        directory, first = sweep(body)
        _, again = sweep(body, directory)
        for text in first, again, (directory / "report.html").read_text():
            self.assertEqual(text.count("(in 3 runs of Muon)"), 1, text[-2000:])


class TasksTest(unittest.TestCase):
    def test_labels_leave_out_what_a_method_ignores(self):
        directory, _ = sweep(ARMS + TOPOLOGIES)
        self.assertEqual(len(colours(directory)), 3)
        self.assertIn("Local", colours(directory))
        for file in [*(directory / "figures").iterdir(), directory / "differences.csv"]:
            self.assertNotRegex(file.read_text(), r"Local(, | & )\S*(ring|complete)", file.name)
        marks = [
            text.text
            for text in elements(directory / "figures/consensus_distance_over_steps.svg", "text")
        ]
        self.assertIn("Local (always 0)", marks)

    def test_a_task_axis_compares_tuned_methods_on_each_value(self):
        directory, _ = sweep(ARMS + TOPOLOGIES + RATES + 'task_axis: "topology.name"')
        self.assertEqual(len(rows(directory / "runs.csv")), 6)  # Local SGD trains once per seed.
        self.assertEqual(len({row["task"] for row in rows(directory / "differences.csv")}), 2)
        table = (directory / "figures/comparison.tex").read_text().splitlines()
        (local,) = (line for line in table if line.startswith("Local"))
        self.assertEqual(local.count(r"\pm"), 2, local)

        points = rows(directory / "figures/validation_loss_over_tuned_lr.csv")
        self.assertEqual(len(points), 2 * 2 * 3)
        losses = {f"{float(row['validation/loss']):.4g}" for row in rows(directory / "trials.csv")}
        self.assertEqual({f"{float(point['mean']):.4g}" for point in points}, losses)

    def test_a_line_joins_only_trials_that_differ_in_one_field_and_progress_ranks_them(self):
        decays = 'tune { path: "optimizer.config.weight_decay" min: 1e-9 max: 1e-7 log: true }'
        for tuned, is_connected in (RATES, True), (RATES + decays + " tune_trials: 5", False):
            directory, said = sweep(tuned + " seeds: 1")
            figure = directory / "figures/validation_loss_over_tuned_lr.svg"
            points = [len(one.get("points").split()) for one in elements(figure, "polyline")]
            self.assertEqual(max(points, default=0) > 2, is_connected)
            rings = [one for one in elements(figure, "circle") if one.get("fill") == "none"]
            self.assertEqual(len(rings), 1)
            tuning, _, final = said.partition("tuning is over")
            self.assertRegex(tuning, r"done .*: validation/loss \d")
            self.assertNotIn(": eval_loss", tuning)
            self.assertRegex(final, r"done .*: eval_loss \d")

    def test_a_task_axis_must_be_an_axis(self):
        _, said = sweep(TOPOLOGIES + 'task_axis: "topology"', code=2)
        self.assertIn("the paths of the axes are [topology.name]", said)


class ColoursTest(unittest.TestCase):
    def test_an_arm_keeps_its_colour_when_a_better_one_is_added(self):
        directory, _ = sweep(ARMS)
        before = colours(directory)
        sweep(ARMS + 'arm { name: "Fast" set: "optimizer.config.lr=0.2" }', directory)
        self.assertEqual(len(before), 2)
        self.assertLess(before.items(), colours(directory).items())

    def test_ten_colours_are_far_apart(self):
        values = ", ".join(f'"{rate / 100}"' for rate in range(1, 11))
        directory, _ = sweep(f'axis {{ path: "optimizer.config.lr" values: [{values}] }}')
        palette = [bytes.fromhex(colour[1:]) for colour in colours(directory).values()]
        self.assertEqual(len(palette), 10)
        for first, second in itertools.combinations(palette, 2):
            self.assertGreater(math.dist(first, second), 40)


class GradientNormTest(unittest.TestCase):
    def norms(self, config, *flags):
        result, directory = starling.train(config, *flags)
        self.assertEqual(result.code, 0, result.err)
        name = "train/gradient_norm"
        norms = [record[name] for record in starling.metrics(directory) if name in record]
        return norms, starling.summary(directory)

    def test_it_is_that_of_the_mean_loss_at_the_averaged_model(self):
        # In one dimension, |f'(x)|^2 = 2 a (f(x) - f*) for the same a at every x.
        model = '--set=model={name: "quadratic" config {dimension: 1 above_optimum: true}}'
        curvatures = []
        for steps in 3, 12:
            flags = f"--set=train.max_steps={steps}", "--set=train.gradient_norm_examples=4"
            norms, summary = self.norms(BASE, model, *flags)
            curvatures.append(norms[-1] ** 2 / (2 * summary["eval_loss"]))
        self.assertAlmostEqual(*curvatures, places=6)
        self.assertTrue(0.5 <= curvatures[0] < 2, curvatures)

    def test_it_does_not_change_the_training(self):
        often = "--set=train.eval_every_steps=10"
        norms, measured = self.norms(
            starling.CONFIG, often, "--set=train.gradient_norm_examples=100"
        )
        none, plain = self.norms(starling.CONFIG, often)
        self.assertEqual((len(norms), none), (3, []))
        for key in "state_digest", "eval_loss", "bytes_sent_per_worker":
            self.assertEqual(measured[key], plain[key], key)


if __name__ == "__main__":
    unittest.main()
