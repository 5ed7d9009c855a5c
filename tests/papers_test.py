"""`./bazelw run //experiments:papers`, in a tree that has only what it needs."""

import contextlib
import dataclasses
import io
import json
import os
import pathlib
import shutil
import unittest
from unittest import mock

from experiments.output import figure
from tests import starling
from tools.papers import papers, results
from tools.papers.rows import PAPERS

RUNFILES = pathlib.Path(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
CLAIMS = "experiments/recipes/claims"
NEEDS_FIGURES = unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
BY_NAME = {paper.name: paper for paper in PAPERS}

# Has the arms of consensus_control, and takes a moment. Only a rate of 0.3 converges in time.
TUNED = """
base {
  workers: 4
  algorithm { name: "allreduce" }
  optimizer { name: "sgd" }
  model     { name: "quadratic" }
  dataset   { name: "no_data" }
  train     { local_batch_size: 1 max_steps: 40 dtype: F64 }
}
tune { path: "optimizer.config.lr" values: ["0.001", "0.3"] }
tune_metric: "eval_loss"
arm { name: "all-reduce" }
arm { name: "distance at most 0.39" set: "algorithm.name=gossip" set: "topology.name=complete" }
arm { name: "distance at most 4" set: "train.max_steps=30" }
arm { name: "gossip" tune { path: "optimizer.config.lr" values: "1e30" } set: "train.max_steps=50" }
seeds: 3
"""


class PapersTest(unittest.TestCase):

    def setUp(self):
        self.root = pathlib.Path(starling.scratch())
        (self.root / "docs/figures").mkdir(parents=True)
        shutil.copytree(RUNFILES / CLAIMS, self.root / CLAIMS, copy_function=shutil.copyfile)
        self.sweep = self.root / CLAIMS / "consensus_control.sweep.textproto"

    def read(self, path):
        return (self.root / path).read_text(encoding="utf-8")

    def run_papers(self, *arguments):
        with mock.patch.object(papers, "ROOT", str(self.root)), \
                mock.patch.object(papers, "STARLING", starling.LIGHT_BINARY), \
                contextlib.redirect_stdout(io.StringIO()) as out:
            return papers.main(list(arguments)), out.getvalue()

    def test_committed_results_are_of_todays_tasks_and_criteria(self):
        stored = results.load(RUNFILES, PAPERS)
        self.assertCountEqual(stored, [path.stem for path in (RUNFILES / results.FOLDER).iterdir()])
        for name, result in stored.items():
            with self.subTest(name):
                self.assertEqual(result["overrides"], [])
                self.assertGreaterEqual(len(result["seeds"]), 3)

    def test_claims_name_arms_of_their_sweeps(self):
        for paper in PAPERS:
            sweep = self.read("experiments/" + paper.sweep)
            for comparison in (*paper.beside, *(c.tested for c in paper.claims), *(c.control for c in paper.claims)):
                for arm in comparison.arms + comparison.references:
                    self.assertIn('name: "%s"' % arm, sweep, paper.name)

    def test_results_count_only_for_their_task_and_criteria(self):
        paper = BY_NAME["quantized_push_sum"]
        results.store(self.root, paper, {"task": results.task_id(self.root, paper),
                                         "criteria": results.criteria_id(paper)})
        easier = dataclasses.replace(paper, claims=(dataclasses.replace(paper.claims[0], high=2),))
        self.assertEqual(results.load(self.root, [easier]), {})
        for file in ("experiments/" + paper.sweep, CLAIMS + "/one_way.txt"):
            text = self.read(file)
            (self.root / file).write_text(text + "3 7\n")
            self.assertEqual(results.load(self.root, [paper]), {})
            (self.root / file).write_text(text + "\n# A comment changes nothing.\n")
            self.assertIn(paper.name, results.load(self.root, [paper]))

    def test_a_damaged_result_is_named(self):
        results.store(self.root, BY_NAME["ist"], [])
        with self.assertRaisesRegex(SystemExit, r"ist\.json is damaged"):
            self.run_papers("--page")

    @NEEDS_FIGURES
    def test_a_paper_is_tried_and_its_page_written(self):
        self.sweep.write_text(TUNED)
        code, out = self.run_papers("consensus_control")
        self.assertEqual(code, 0, out)
        self.assertIn("converges like all-reduce. Seen: yes.\n", out)
        result = json.loads(self.read(results.FOLDER + "/consensus_control.json"))
        self.assertEqual(result["seeds"], [1, 2, 3])
        self.assertEqual(result["arms"]["gossip"]["values"], [None] * 3)
        reference = result["arms"]["all-reduce"]
        self.assertEqual((reference["lr"], reference["trials"], len(set(reference["values"]))), (0.3, 2, 3))
        self.assertIn("figures/papers_consensus_control.svg", self.read("docs/reproductions.md"))
        self.assertIn("gossip vs. all-reduce", self.read("docs/figures/papers_consensus_control.svg"))

        def written():
            return {path: path.stat().st_mtime_ns for path in self.root.glob("sweeps/papers/*/runs/*/summary.json")}

        before = written()
        self.assertTrue(before)
        self.assertEqual(self.run_papers("consensus_control")[0], 0)
        self.assertEqual(before, written())

    @NEEDS_FIGURES
    def test_a_changed_task_gets_numbers_but_no_verdict(self):
        code, out = self.run_papers("consensus_control", "--set=seeds=1", "--set=base.train.max_steps=4")
        self.assertEqual(code, 0, out)
        self.assertIn("Seen: no verdict: the task was changed by --set.\n", out)
        self.assertIn("with 1 seed and `--set=seeds=1` and ", self.read("docs/reproductions.md"))

    def test_what_fails_is_named_and_leaves_the_page_alone(self):
        self.assertEqual(self.run_papers("consensus_control", "--set=seeds=none")[0],
                         "papers: no result of consensus_control; the reason stands above")
        self.assertEqual(os.listdir(self.root / "docs"), ["figures"])

    def test_a_dry_run_stores_nothing(self):
        self.assertEqual(self.run_papers("consensus_control", "--dry_run")[0], 0)
        self.assertFalse((self.root / results.FOLDER).exists())

    def test_a_sweep_without_the_numbers_that_count_is_named(self):
        code, out = self.run_papers("consensus_control", "--set=seeds=1", "--set=base.train.max_steps=4",
                                    "--set=arm[3].name=other")
        self.assertIn("cannot be judged, because the sweep has no arm gossip.\n", out)
        self.assertEqual(code, "papers: no result of consensus_control; the reason stands above")

    def test_unknown_names_are_answered_with_the_known_ones(self):
        self.assertRegex(self.run_papers("dsgt")[0], r"^papers: there is no dsgt; there are practice, ")

    def test_list_has_the_released_names(self):
        code, out = self.run_papers("--list")
        self.assertEqual(code, 0)
        self.assertEqual([line.split()[0] for line in out.splitlines()], [
            "practice", "accum_adam", "ravnest", "ist", "random_tma", "random_tma_links", "random_tma_dense",
            "mc_dsgt", "dtfm", "consensus_control", "consensus_phases", "dssfn", "d_adam", "quantized_push_sum",
            "more_workers"])


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
