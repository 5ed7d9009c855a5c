import json
import os
import pathlib
import unittest

from experiments.output import figure
from tools.papers import page
from tools.papers.rows import PAPERS

ROOT = pathlib.Path(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])
NEEDS_FIGURES = unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")


def page_of(method, control):
    """Returns the page if only MC-DSGT has results, with these losses beside a reference's of 1."""
    losses = {
        "plain tracking": [1, 1, 1],
        "MC-DSGT": method,
        "sequential MC-DSGT": [3, 3, 3],
        "accumulation alone": control,
    }
    arms = {
        name: {"values": values, "lr": 0.25, "at_edge": name == "MC-DSGT", "trials": 5}
        for name, values in losses.items()
    }
    result = {"arms": arms, "seeds": [1, 2, 3], "overrides": [], "machine": "AMD EPYC"}
    return page.files({"mc_dsgt": result})["docs/reproductions.md"]


class PageTest(unittest.TestCase):
    @NEEDS_FIGURES
    def test_page_and_figures_are_those_of_the_results(self):
        results = {
            path.stem: json.loads(path.read_bytes())
            for path in (ROOT / "tools/papers/results").glob("*.json")
        }
        files = page.files(results)
        self.assertCountEqual(
            files,
            [
                "docs/reproductions.md",
                *("docs/figures/" + path.name for path in (ROOT / "docs/figures").glob("papers_*")),
            ],
        )
        for path, text in files.items():
            with self.subTest(path):
                self.assertEqual(
                    text,
                    (ROOT / path).read_text(encoding="utf-8"),
                    "`./bazelw run //experiments:papers -- --page` writes it",
                )

    @NEEDS_FIGURES
    def test_verdicts_follow_the_numbers(self):
        text = page_of([0.5] * 3, [2] * 3)
        self.assertIn("plain gradient tracking. | MLP, synthetic | yes |", text)
        self.assertIn("| 0.500 (0.500 to 0.500) | at most 0.99 | **yes** |", text)
        self.assertIn("| 2.000 (2.000 to 2.000) | at most 0.99 | control |", text)
        self.assertIn("| MC-DSGT | 0.5000 | 0.25, at the edge of the search | 5 |", text)
        self.assertIn(
            "| MLP, synthetic | no verdict: the control does not fail |",
            page_of([0.5] * 3, [0.5] * 3),
        )
        text = page_of([0.5, None, 0.5], [2] * 3)
        self.assertIn("| diverged | at most 0.99 | **no** |", text)
        self.assertIn("| MC-DSGT | diverged with 1 of 3 seeds |", text)

    def test_without_results_every_claim_is_shown_without_a_number(self):
        files = page.files({})
        self.assertEqual(list(files), ["docs/reproductions.md"])
        for paper in PAPERS:
            for claim in paper.claims:
                self.assertIn(
                    f"| {claim.statement} | {paper.kind} | not run |",
                    files["docs/reproductions.md"],
                )
            for claim, _ in paper.untried:
                self.assertIn(f"| {claim} |  | not tried |", files["docs/reproductions.md"])


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
