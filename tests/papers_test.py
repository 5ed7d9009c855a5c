"""`./bazelw run //experiments:papers`, in a tree that has only what it needs."""

import contextlib
import io
import json
import os
import unittest
from unittest import mock

from experiments.output import figure
from experiments.papers import papers
from tests import starling

RUNFILES = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])


class PapersTest(unittest.TestCase):

    def setUp(self):
        self.root = starling.scratch()
        for folder in ("docs/figures", "experiments/papers"):
            os.makedirs(os.path.join(self.root, folder))
        os.symlink(os.path.join(RUNFILES, "experiments", "recipes"),
                   os.path.join(self.root, "experiments", "recipes"))
        self.write(papers.RESULTS, "{}")

    def write(self, path, text):
        with open(os.path.join(self.root, path), "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, path):
        with open(os.path.join(self.root, path), encoding="utf-8") as file:
            return file.read()

    def run_papers(self, *arguments):
        with mock.patch.object(papers, "ROOT", self.root), \
                mock.patch.object(papers, "STARLING", starling.LIGHT_BINARY), \
                contextlib.redirect_stdout(io.StringIO()) as out:
            return papers.main(list(arguments)), out.getvalue()

    @unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
    def test_a_paper_is_tried_and_its_page_written(self):
        short = ("consensus_control", "--set=seeds=1", "--set=base.train.max_steps=40")
        code, out = self.run_papers(*short)
        self.assertEqual(code, 0, out)
        self.assertRegex(out, r"\nSeen: (yes|partly|no)\. With distances ")
        result = json.loads(self.read(papers.RESULTS))["consensus_control"]
        self.assertEqual([row["labels"] for row in result["rows"]],
                         [["allreduce"], ["distance at most 0.39"], ["distance at most 4"], ["gossip"]])
        self.assertRegex(result["date"], r"^\d{4}-\d\d-\d\d$")
        self.assertIn("figures/papers_consensus_control.svg", self.read("docs/papers.md"))
        self.assertIn("All-Reduce", self.read("docs/figures/papers_consensus_control.svg"))

        summary = os.path.join(self.root, "sweeps", "papers", "consensus_control", "runs")
        before = {run: os.stat(os.path.join(summary, run, "summary.json")).st_mtime_ns
                  for run in os.listdir(summary)}
        self.assertEqual(self.run_papers(*short)[0], 0)
        self.assertEqual(before, {run: os.stat(os.path.join(summary, run, "summary.json")).st_mtime_ns
                                  for run in os.listdir(summary)})

    def test_what_fails_is_named_and_leaves_the_page_alone(self):
        self.assertEqual(self.run_papers("consensus_control", "--set=seeds=none")[0],
                         "papers: no result of consensus_control; the reason stands above")
        self.assertEqual(os.listdir(os.path.join(self.root, "docs")), ["figures"])

    def test_a_sweep_without_the_numbers_that_count_is_named(self):
        code, out = self.run_papers("consensus_control", "--set=seeds=1", "--set=base.train.max_steps=4",
                                    "--set=arm[3].name=other")
        self.assertIn("cannot be judged, because there is no eval_loss of gossip.\n", out)
        self.assertEqual(code, "papers: no result of consensus_control; the reason stands above")

    def test_unknown_names_are_answered_with_the_known_ones(self):
        self.assertRegex(self.run_papers("dsgt")[0], r"^papers: there is no dsgt; there are practice, ")

    def test_list_runs_nothing(self):
        code, out = self.run_papers("--list")
        self.assertEqual((code, len(out.splitlines())), (0, len(papers.PAPERS) + 1))


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
