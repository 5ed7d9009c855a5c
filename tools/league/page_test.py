"""The league's scores, gates and page, from made-up results, and the files that it has written."""

import dataclasses
import math
import pathlib
import re
import tempfile
import unittest

from experiments.output import figure
from tools.league import definition, divisions, finetune, gates, gpu, page, scores, store

TEXT = next(division for division in divisions.DIVISIONS if division.name == "rare_exchanges")
NOISE = (0.01, -0.01, 0.02, -0.02, 0)
STEPS = [64, 512, 1024, 1984]


def result(name, loss, noise=NOISE, curve=(3, 2.5, 2.2, 2), division=TEXT):
    row = division.row(name)
    setting = {knob.path: "0.5" for knob in definition.space(division.task, row)}
    return {
        "definition": definition.identity(division, row),
        "software": {"libtorch": "1.13"},
        "trials": [
            {"source": "own", "setting": setting, "validation": None, "chosen": False},
            {
                "source": "drawn",
                "setting": setting,
                "validation": loss,
                "chosen": True,
                "edge": [definition.RATE],
            },
        ],
        "seeds": [
            {
                "digest": "00ff",
                "result": None if off is None else loss + off,
                "worst_worker": loss + 1,
                "bytes": 1e6 * loss,
                "all_bytes": 2e6 * loss,
                "curve": {"steps": STEPS, "values": list(curve), "bytes": [1e6, 2e6, 3e6, 4e6]},
            }
            for off in noise[: division.task.seeds]
        ],
        "targets": {"quarter": [2.4, 2.5, 2.6, 2.3, None], "half": [2.1] * 5},
        "seconds": {
            name: [step * (1 + i) for step in STEPS] for i, name in enumerate(definition.NETWORKS)
        },
    }


def controls():
    return {"allreduce": result("allreduce", 2), "no_exchange": result("no_exchange", 3, [0] * 5)}


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.store = store.Store(self.folder)

    def keep(self, results, division=TEXT):
        for name, found in results.items():
            self.store.write(division, division.row(name), found)


class TreeTest(unittest.TestCase):
    results = store.Store(definition.HERE / "results")

    def test_every_recipe_takes_part_and_says_how_it_was_checked(self):
        rows = [row for division in divisions.DIVISIONS for row in division.rows]
        there = {path.stem for path in rows[0].path.parent.iterdir()}
        # dssfn has no gradients.
        self.assertEqual({row.path.stem for row in rows}, there - {"dssfn"})
        self.assertTrue(all(map(definition.checked, rows)))

    def test_rows_that_share_a_file_are_the_same(self):
        seen = {}
        for division in divisions.DIVISIONS:
            for row in division.rows:
                self.assertEqual(seen.setdefault(self.results.path(division, row), row), row)

    def test_generated_files_are_current(self):
        advice = "run: ./bazelw run //experiments:league -- --pages"
        self.assertEqual(
            (definition.ROOT / "docs/leaderboard.md").read_text(encoding="utf-8"),
            page.markdown(divisions.DIVISIONS, self.results),
            advice,
        )
        self.assertEqual(
            {
                path.name: path.read_text(encoding="utf-8")
                for path in (definition.HERE / "gpu").iterdir()
            },
            gpu.files(),
            advice,
        )


class ScoresTest(unittest.TestCase):
    def test_differences_are_paired(self):
        centre, half = scores.interval(result("diloco", 2.5, [0] * 5), result("allreduce", 2))
        self.assertAlmostEqual(centre, 0.5)
        self.assertAlmostEqual(half, 0.01963, places=5)  # as scipy.stats.t.interval has it
        self.assertAlmostEqual(scores.interval(result("diloco", 2.5), result("allreduce", 2))[1], 0)

    def test_costs_are_medians_in_which_a_miss_is_infinite(self):
        found = result("diloco", 2)
        self.assertEqual(scores.targets(TEXT.task, found), {"quarter": 2.5, "half": 2.1})
        for missed, expected in ((2, 1024), (3, math.inf)):
            for seed in found["seeds"][:missed]:
                seed["curve"]["values"] = [3, None]
            self.assertEqual(scores.to_target(TEXT.task, found, 2.5, "slow"), expected)

    def test_larger_accuracies_are_better(self):
        results = {"low": result("diloco", 0.5), "high": result("diloco", 0.9, curve=(0.1, 0.8))}
        self.assertEqual(scores.ranking(divisions.IID, results), ["high", "low"])
        self.assertEqual(scores.to_target(divisions.IID, results["high"], 0.7, "steps"), 512)


class GatesTest(Case):
    def test_no_page_is_written_for_a_table_that_fails(self):
        late = result("diloco", 2) | {"terms": {"seconds": 100}}
        for seed in late["seeds"]:
            seed["seconds"] = 50
        for said, change in {
            "must be worse by 10": {"no_exchange": result("no_exchange", 2.06, [0] * 5)},
            "must be worse": {"no_exchange": result("no_exchange", 1, [0] * 5)},
            "a control has diverged": {"no_exchange": result("no_exchange", 3, [None] * 5)},
            "reaches the quarter target after 64": {"diloco": result("diloco", 2, curve=[2])},
            "its rival's 100 seconds": {"diloco": late},
        }.items():
            self.keep(controls() | change)
            with self.subTest(said), self.assertRaisesRegex(SystemExit, said):
                page.write([TEXT], self.store, self.folder)
        self.assertFalse((self.folder / "leaderboard.md").exists())
        self.assertEqual(
            gates.of_table(
                TEXT, controls() | {"no_exchange": result("no_exchange", 2.08, [0] * 5)}
            ),
            [],
        )


class PageTest(Case):
    @unittest.skipUnless(figure.AVAILABLE, "python3-matplotlib is not installed")
    def test_ranks_what_is_trained_and_names_the_rest(self):
        self.keep(
            controls()
            | {
                "diloco": result("diloco", 2.5, [0] * 5, curve=(3, 3, 2.4, 2.4)),
                "muloco": result("muloco", 1, (None, *NOISE[1:])),
                "alone": result("alone", 1) | {"definition": {}},
            }
        )
        page.write([TEXT], self.store, self.folder)
        text = (self.folder / "leaderboard.md").read_text(encoding="utf-8")
        self.assertEqual(
            re.findall(r"^\| \[`(\w+)`\]\S*json", text, re.MULTILINE),
            ["allreduce", "diloco", "no_exchange", "muloco"],
        )
        self.assertIn("**4 of 14 rows are trained**", text)
        self.assertRegex(text, r"not ranked:\*\* `local_sgd`, `sparseloco`, .*`alone`\.")
        self.assertIn("| H 16 | 2.500 | +0.500 ± 0.020 |  | 3.500 | 2.5 | 5 |", text)
        self.assertIn("| 1 of 5 diverged | – |", text)
        self.assertIn("| `diloco` | 1024 / ∞ | 3 / ∞ | 1024 / ∞ | 2048 / ∞ | 3072 / ∞ |", text)
        self.assertIn("| 2 | – | 2.500 | lr 0.5 \\*, outer_lr 0.5, outer_momentum 0.5 |", text)
        self.assertTrue((self.folder / re.search(r"\((figures/.*)\)", text)[1]).exists())

    def test_a_damaged_result_is_named(self):
        self.keep(controls())
        self.store.path(TEXT, TEXT.rows[0]).write_text("{")
        with self.assertRaisesRegex(SystemExit, "allreduce.json is no result of a row"):
            page.markdown([TEXT], self.store)

    def test_a_changed_task_outdates_its_results(self):
        self.keep(controls())
        self.assertEqual(self.store.trained(TEXT), controls())
        other = dataclasses.replace(TEXT, task=dataclasses.replace(TEXT.task, batch=8))
        self.assertEqual(self.store.trained(other), {})


class FinetuneTest(Case):
    def test_takes_the_three_best_methods_and_compares_the_orders(self):
        small = {row.name: result(row.name, 2.9) for row in TEXT.rows} | controls()
        for name, loss in (
            ("allreduce.muon", 1),
            ("alone", 1),
            ("gossip.pairs", 1),
            ("muloco", 2.1),
            ("noloco", 2.2),
            ("diloco", 2.3),
        ):
            small[name] = result(name, loss)
        self.assertIsNone(finetune.division(TEXT, {**controls(), "muloco": small["muloco"]}))
        tuned = finetune.division(TEXT, small)
        self.assertEqual(
            [row.name for row in tuned.rows],
            ["allreduce", "no_exchange", "muloco", "noloco", "diloco"],
        )
        self.assertIn("algorithm.config.outer_momentum=0.5", tuned.row("diloco").set)
        self.keep(small)
        self.assertIn("**Not run yet:** `allreduce`, ", page.markdown([TEXT], self.store))
        for losses, said in (
            ((1, 5, 2, 3, 4), "order holds."),
            ((1, 5, 2, 4, 3), "does not hold: `diloco` beats `noloco`."),
            ((1, 5, 2, 3, 3), "do not separate `noloco` and `diloco`."),
        ):
            self.keep(
                {
                    row.name: result(row.name, loss, division=tuned)
                    for row, loss in zip(tuned.rows, losses, strict=True)
                },
                tuned,
            )
            self.assertIn(said, page.markdown([TEXT], self.store))
        self.assertIn("digests are those of torch 1.13.", page.markdown([TEXT], self.store))


if __name__ == "__main__":
    unittest.main(verbosity=2)  # says why it skips
