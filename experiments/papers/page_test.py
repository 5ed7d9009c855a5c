import json
import os
import unittest

from experiments.output import figure
from experiments.papers import page
from experiments.papers.rows import PAPERS, SHARED, NoNumber, Numbers, falls

ROOT = os.path.join(os.environ["TEST_SRCDIR"], os.environ["TEST_WORKSPACE"])


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def rows(metric, numbers):
    """Returns the results of a sweep with one metric, from {labels: number}."""
    return {"rows": [{"labels": list(labels), metric: number} for labels, number in numbers.items()]}


class PageTest(unittest.TestCase):

    @unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
    def test_page_and_figures_are_those_of_the_results(self):
        results = json.loads(read("experiments/papers/results.json"))
        self.assertEqual(list(results), [paper.name for paper in PAPERS + [SHARED]])
        for path, text in page.files(results).items():
            with self.subTest(path):
                self.assertEqual(text, read(path), "`./bazelw run //experiments:papers -- --page` writes it")

    @unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
    def test_a_claim_is_seen_wholly_partly_or_not(self):
        paper = next(paper for paper in PAPERS if paper.name == "consensus_control")

        def seen(near, free):
            return page.judge(paper, {paper.name: rows("eval_loss", {
                ("allreduce",): 0.1, ("distance at most 0.39",): near, ("distance at most 4",): 0.2,
                ("gossip",): free})})[1:]

        verdict, sentences = seen(0.1, 0.3)
        self.assertEqual(verdict, "yes")
        self.assertRegex(sentences, r" 0\.100 above .* 0\.100\. Without control it is 0\.300\.$")
        self.assertEqual(seen(0.2, 0.4)[0], "partly")
        self.assertEqual(seen(0.2, 0.2)[0], "no")

    def test_numbers_are_found_by_the_first_labels(self):
        numbers = Numbers([{"labels": ["a", "1", "0.1"], "steps": 8}, {"labels": ["a", "2", "0.3"]},
                           {"labels": ["a", "4", "0.5"], "steps": 2}])
        self.assertEqual(numbers("steps", "a", 1), 8)
        with self.assertRaisesRegex(NoNumber, "^there is no steps of a, 2$"):
            numbers("steps", "a", 2)
        self.assertEqual(numbers.line("steps", {x: ("a", x) for x in (1, 2, 4)}), [(1, 8), (4, 2)])
        with self.assertRaisesRegex(NoNumber, "^there is no steps of a, 2$"):
            numbers.line("steps", {x: ("a", x) for x in (1, 2)})

    def test_three_quarters_of_the_workers_are_linear(self):
        self.assertEqual(falls([(1, 120), (2, 70), (16, 10)]), (12, True))
        self.assertEqual(falls([(1, 110), (16, 10)]), (11, False))


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
