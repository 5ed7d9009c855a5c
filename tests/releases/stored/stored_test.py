"""Runs and sweeps that earlier releases stored still report, export, replay and resume."""

import csv
import json
import os
import re
import shutil
import tarfile
import unittest
from pathlib import Path

from tests import safetensors, starling
from tools.test_sample import pairwise

HERE = Path(__file__).absolute().parent
RELEASES = {
    "4f9cbba": 1,
    "09275f9": 2,
    "0f58983e": 3,
    "36e5f7e9": 4,
    "d77703c9": 4,
    "49ad9885": 4,
    "8211d3ee": 5,
    "53c977d4": 6,
    "36e30b42": 7,
}
CPU = "--cpu=avx2"
# These need LibTorch, as do recipes. The others take the binary that starts faster.
WITH_TORCH = set(
    """attributes federated groups images labels_from_1 micro_batches package python table stages
    recipe recipes slow_link slow_link_adamw half_slow_link slow_link_v1
    gossip_accum_adam quantized_allreduce half_quantized""".split()
)
# Runs whose results a later format has corrected, and words of the correction.
CORRECTED = {
    ("4f9cbba", "micro_batches"): "train.micro_batches no longer changes",
    ("4f9cbba", "stopped"): "model paced rounds its training loss",
}
# The runs and sweeps of overlapped_diloco's revision 1.
OF_EARLIER_RULE = {
    ("8211d3ee", "fragments"),
    ("8211d3ee", "slow_link"),
    ("8211d3ee", "slow_link_adamw"),
    ("8211d3ee", "half_slow_link"),
    ("53c977d4", "slow_link_v1"),
}
RULE_HAS_CHANGED = "the rule of overlapped_diloco has changed"
CORRECTED |= dict.fromkeys(OF_EARLIER_RULE, RULE_HAS_CHANGED)
# Those of them whose parameters change too.
RETRAINED = {("4f9cbba", "micro_batches"), *OF_EARLIER_RULE}


def read_json(path):
    return json.loads(Path(path).read_text())


def edit(path, old, new):
    text = Path(path).read_text()
    assert old in text, (path, old)
    Path(path).write_text(text.replace(old, new))


def contents(directory):
    return {path: path.read_bytes() for path in Path(directory).glob("**/*") if path.is_file()}


def unpack(release):
    """Enters a fresh copy of what the release stored, and returns its cases."""
    scratch = starling.scratch()
    with tarfile.open(HERE / f"{release}.tar.xz") as archive:
        archive.extractall(scratch)
    os.chdir(os.path.join(scratch, release))
    if release == "4f9cbba":  # The changelog's edits to the user's own files.
        edit("methods.sweep", "label:", "name:")
        for file, steps in ("local_sgd.textproto", 3), ("slowmo.textproto", 4):
            edit(file, f"config {{ local_steps: {steps} }}", f"}} mixing {{ every_steps: {steps}")
    if release == "53c977d4":
        edit("fragments.textproto", "revision: 2 ", "")
        edit("cases.json", "methods/slow_link_v1", "slow_link_v1/config.textproto")
    return read_json("cases.json")


def comparisons(sweep):
    """Returns the rows of differences.csv without their numbers."""
    rows = csv.DictReader(Path(sweep, "differences.csv").read_text().splitlines())
    return [(row["combination"], row["compared_with"], row.get("task")) for row in rows]


def toolchain(run):
    manifest = read_json(Path(run, "manifest.json"))
    libraries = manifest["libraries"]
    return manifest["build"]["compiler"], libraries["glibc"], libraries["libtorch"]


class StoredTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        _, run = starling.train(starling.CONFIG, "--set=train.max_steps=1")
        cls.toolchain = toolchain(run)

    @property
    def bitwise(self):
        """Whether the release in the current folder, if there is one, had today's toolchain."""
        return self.toolchain == toolchain("images") if Path("images").exists() else True

    def call(self, *words, case="", code=0):
        binary = starling.BINARY if case in WITH_TORCH else starling.LIGHT_BINARY
        result = starling.run(*words, binary=binary)
        if code is not None:
            self.assertEqual(result.code, code, result.out + result.err)
        return result

    def check_result(self, run, expected):
        summary = read_json(Path(run, "summary.json"))
        self.assertEqual(summary["steps"], expected["steps"])
        self.assertAlmostEqual(
            summary["eval_loss"], expected["eval_loss"], delta=1e-5 * abs(expected["eval_loss"])
        )
        if self.bitwise:
            self.assertEqual(summary["state_digest"], expected["state_digest"])

    def check_trials(self, directory, case):
        """The search has tried and chosen what the release did."""
        self.assertEqual(sorted(os.listdir(directory / "runs")), sorted(case["resumed"]))
        rows = csv.DictReader((directory / "trials.csv").read_text().splitlines())
        for row, expected in zip(rows, csv.DictReader(case["trials"].splitlines()), strict=True):
            for column, value in expected.items():
                if self.bitwise or not re.fullmatch(r"\d+\.\d+", value):
                    self.assertEqual(row[column], value, column)

    def each(self, kind):
        for release in RELEASES:
            for name, case in unpack(release)[kind].items():
                yield release, name, case

    def test_runs_report_and_export(self):
        for release, name, case in self.each("runs"):
            with self.subTest(release=release, run=name):
                self.call("report", f"--run={name}", case=name)
                self.assertIn("train/loss", Path(name, "report.html").read_text())
                for arm in case["resumed"]:
                    result = self.call("export", f"--run_dir={name}/{arm}", "--out=m.safetensors")
                    self.assertRegex(result.out, r"[1-9]\d* tensors")

    def test_runs_replay_or_name_their_correction(self):
        for release, name, case in self.each("runs"):
            for arm in case["resumed"]:
                with self.subTest(release=release, run=name, arm=arm):
                    run = f"{name}/{arm}"
                    again = os.path.join(starling.scratch(), "again")
                    result = self.call("replay", run, f"--run_dir={again}", case=name, code=None)
                    if (release, name) in CORRECTED:
                        self.assertEqual(result.code, 1, result.out + result.err)
                        self.assertIn(CORRECTED[release, name], result.out)
                        continue
                    self.assertIn(result.code, [0] if self.bitwise else [0, 1], result.out)
                    recorded = read_json(f"{run}/summary.json")["train_loss"]
                    replayed = read_json(f"{again}/summary.json")["train_loss"]
                    self.assertAlmostEqual(replayed, recorded, delta=1e-5 * abs(recorded))

    def test_runs_resume_as_their_release_did(self):
        runs = [(release, name) for release, name, _ in self.each("runs")]
        ways = pairwise((*run, is_recorded) for run in runs for is_recorded in (False, True))
        for release, name, case in self.each("runs"):
            # The command that began the run, and the config that it recorded.
            recorded = [f"--config={name}/config.textproto", *case["flags"][1:]]
            for flags in case["flags"], recorded:
                if (release, name, flags is recorded) not in ways:
                    continue
                with self.subTest(release=release, run=name, flags=flags):
                    run = shutil.copytree(name, os.path.join(starling.scratch(), "run"))
                    words = ["train", *flags, f"--run_dir={run}", "--resume", CPU]
                    result = self.call(*words, *case["resume_flags"], case=name)
                    for arm, expected in case["resumed"].items():
                        manifest = read_json(f"{run}/{arm}/manifest.json")
                        self.assertEqual(manifest["first_format_version"], RELEASES[release])
                        self.assertEqual(manifest["changes"], [])
                        if (release, name) in CORRECTED:
                            self.assertIn(CORRECTED[release, name], result.err)
                        if (release, name) not in RETRAINED:
                            self.check_result(f"{run}/{arm}", expected)

    def test_a_run_of_an_earlier_rule_resumes_with_its_state_and_says_so_once(self):
        for release, name, _ in self.each("runs"):
            if (release, name) not in OF_EARLIER_RULE:
                continue
            with self.subTest(release=release, run=name):
                run = os.path.join(starling.scratch(), "run")
                words = ["train", f"--config={name}/config.textproto", f"--run_dir={run}", CPU]
                # No step remains, so it saves what it has loaded.
                result = self.call(*words, f"--resume={name}", case=name)
                self.assertEqual(result.err.count(RULE_HAS_CHANGED), 1)
                files = list(Path(name).glob("checkpoints/step_000010/worker_*"))
                self.assertEqual(len(files), 4)
                for file in files:
                    stored, _ = safetensors.read(str(file))
                    loaded, _ = safetensors.read(str(run / file.relative_to(name)))
                    self.assertLess(stored.keys(), loaded.keys())
                    for key in stored:
                        if not key.startswith("totals/"):
                            self.assertEqual(loaded[key], stored[key], key)
                result = self.call(*words, "--resume", "--set=train.max_steps=24", case=name)
                self.assertNotIn(RULE_HAS_CHANGED, result.err)

    def test_a_run_keeps_its_defaults_through_several_resumes(self):
        name = "local_sgd_default"
        case = unpack("4f9cbba")["runs"][name]
        words = ["train", *case["flags"], CPU]
        self.call(*words, f"--resume={name}", "--run_dir=b", "--set=train.max_steps=17")
        self.call(*words, "--resume", "--run_dir=b", *case["resume_flags"])
        self.check_result("b", case["resumed"]["."])
        # A new run of the same file has today's default, and is told so.
        result = self.call(*words, "--run_dir=new")
        self.assertIn("mixing.every_steps is usually", result.err)
        self.assertIn("every_steps: 1\n  gamma", Path("new/config.textproto").read_text())

    def test_a_correction_is_still_named_after_a_resume(self):
        name = "micro_batches"
        case = unpack("4f9cbba")["runs"][name]
        flags = [*case["flags"], *case["resume_flags"], CPU]
        self.call("train", *flags, f"--run_dir={name}", "--resume", case=name)
        result = self.call("replay", name, case=name, code=1)
        self.assertIn("was begun in format 1, before the correction in format 2", result.out)

    def test_a_lost_worker_returns_when_the_run_resumes(self):
        case = unpack("0f58983e")["runs"]["lost_worker"]
        eras = Path("lost_worker/eras.jsonl").read_text()
        self.assertEqual(read_json("lost_worker/summary.json")["lost_workers"], [3])
        words = ["train", *case["resume_flags"], CPU]
        own = ["--config=lost_worker.textproto", "--run_dir=lost_worker"]
        self.call(*words, *own, "--resume", "--np=4")
        self.assertEqual(Path("lost_worker/eras.jsonl").read_text()[: len(eras)], eras)
        # The step of its return depends on timing, and the recorded config has it.
        self.call(*words, *case["flags"], "--run_dir=again")
        self.check_result("lost_worker", read_json("again/summary.json"))

    def test_runs_start_others(self):
        for release in RELEASES:
            unpack(release)
            config = ["train", "--config=local_sgd/config.textproto", CPU]
            self.call(*config, "--run_dir=again")
            recorded = read_json("local_sgd/summary.json")
            self.check_result("again", recorded)
            self.assertIn("no difference", self.call("replay", "again", "again").out)
            self.assertNotIn(
                "configs differ", self.call("replay", "local_sgd", "again", code=None).out
            )
            self.call(*config, "--run_dir=tuned", "--init_from=local_sgd")
            self.assertLess(read_json("tuned/summary.json")["eval_loss"], recorded["eval_loss"])

    def test_sweeps_resume_under_their_run_ids(self):
        for release, name, case in self.each("sweeps"):
            with self.subTest(release=release, sweep=name):
                directory = Path(case["directory"])
                if name != "half_tuned":  # A report needs the runs that follow the tuning.
                    self.call("report", f"--sweep={directory}")
                finished = [directory / "runs" / path.stem for path in directory.glob("outcomes/*")]
                before = [contents(run) for run in finished]
                compared = None if name == "half_tuned" else comparisons(directory)
                self.assertEqual(len(finished) < len(case["resumed"]), name.startswith("half"))
                # By the user's file, which finds its directory, and then by the recorded one.
                for flags in (
                    [f"--config={name}.sweep", "--accept_build"],
                    [f"--config={directory}/sweep.textproto", f"--sweep_dir={directory}"],
                    [f"--config={name}.sweep"],
                ):
                    self.call("sweep", *flags, "--resume", CPU, case=name)
                    self.assertEqual(list(Path("sweeps").glob(f"{name}-*")), [directory])
                    self.assertEqual([contents(run) for run in finished], before)
                    if compared is not None:
                        self.assertEqual(len(comparisons(directory)), len(compared))
                    if compared is not None and RELEASES[release] >= 5:  # They have today's labels.
                        self.assertEqual(comparisons(directory), compared)
                    table = (directory / "runs.csv").read_text()
                    if "trials" in case:
                        table += (directory / "tuning.csv").read_text()
                        self.check_trials(directory, case)
                    ids = re.findall(r"^(\w{16}),done,", table, re.M)
                    self.assertEqual(len(ids), len(case["resumed"]))
                    self.assertEqual(sorted(ids), sorted(os.listdir(directory / "runs")))
                    # Runs that the release had not begun get today's ids.
                    expected = sorted(case["resumed"].values(), key=lambda r: r["eval_loss"])
                    runs = [directory / "runs" / run for run in ids]
                    runs.sort(key=lambda run: read_json(run / "summary.json")["eval_loss"])
                    for run, result in zip(runs, expected, strict=True):
                        if (release, name) not in OF_EARLIER_RULE:
                            self.check_result(run, result)

    def test_a_new_sweep_has_the_run_ids_since_09275f9(self):
        for release, name, case in self.each("sweeps"):
            if release == "4f9cbba" or "trials" in case:  # A search is planned as it goes.
                continue
            if release == "53c977d4" and "slow_link" in name:  # Its ids hash a removed field.
                continue
            words = [f"--config={case['directory']}/sweep.textproto", "--sweep_dir=new"]
            planned = self.call("sweep", *words, "--dry_run", case=name).out
            ids = re.findall(r"^  (\w{16})  seed", planned, re.M)
            self.assertEqual(sorted(ids), sorted(case["resumed"]), name)

    def test_a_sweep_of_a_package_notices_an_edit_of_any_module(self):
        runs = Path(unpack("49ad9885")["sweeps"]["package"]["directory"], "runs")
        stored = set(os.listdir(runs))
        edit("lab/gradients.py", "/ 2", "/ 4")
        words = ["sweep", "--config=package.sweep", "--accept_build", CPU]
        self.call(*words, case="package")
        done = re.findall(r"^(\w{16}),done,", (runs.parent / "runs.csv").read_text(), re.M)
        self.assertEqual(len(set(done) - stored), len(stored))
        self.assertLess(stored, set(os.listdir(runs)))

    def earlier_recipe(self):
        """Puts a file in the place of a recipe. Once it is removed, the recipe has changed."""
        os.chdir(starling.scratch())
        Path("methods").mkdir()
        Path("methods/diloco").write_text(
            'name: "diloco" workers: 2 algorithm { name: "diloco" config { outer_lr: 0.5 } }\n'
            "mixing { every_steps: 3 reset_error_feedback: true }\n"
            'model { name: "quadratic" } dataset { name: "no_data" }\n'
            "train { local_batch_size: 1 max_steps: 6 evaluate_each_worker: true }"
        )

    def test_a_run_keeps_its_recipe(self):
        self.earlier_recipe()
        words = ["train", "--config=methods/diloco"]
        self.call(*words, "--run_dir=run")
        self.call(*words, "--run_dir=whole", "--set=train.max_steps=12")
        shutil.rmtree("methods")
        result = self.call(
            *words, "--run_dir=run", "--resume", "--set=train.max_steps=12", case="recipe"
        )
        self.assertIn("although its recipe has changed", result.err)
        self.check_result("run", read_json("whole/summary.json"))

    def test_a_forgotten_set_is_no_change_of_the_recipe(self):
        words = ["train", *unpack("09275f9")["runs"]["recipe"]["flags"], "--run_dir=run"]
        self.call(*words, "--set=seed=7", case="recipe")
        result = self.call(*words, "--resume", case="recipe", code=2)
        self.assertIn("seed was 7 and is 1 now", result.err)

    def test_a_sweep_keeps_its_recipes(self):
        self.earlier_recipe()
        arm = 'arm { name: "a" base_file: "methods/diloco" set: "optimizer.config.lr=0.2" }'
        base = 'base { model { name: "quadratic" } dataset { name: "no_data" } }'
        sweeps = {"arm": base + arm, "base": 'base_file: "methods/diloco"'}
        for name, text in sweeps.items():
            Path(f"{name}.sweep").write_text(text)
            self.call("sweep", f"--config={name}.sweep", f"--sweep_dir={name}", case="recipe")
            # As 09275f9 stored it: what came from recipes, but not their names.
            edit(
                f"{name}/sweep.json", '"first_format_version": ', '"first_format_version": 2, "_": '
            )
        shutil.rmtree("methods")
        for name in sweeps:
            before = contents(f"{name}/runs")
            for _ in range(2):
                result = self.call(
                    "sweep", f"--config={name}.sweep", f"--sweep_dir={name}", case="recipe"
                )
                self.assertIn("the sweep keeps the recipes that it recorded", result.err)
                self.assertEqual(contents(f"{name}/runs"), before)
            recipes = read_json(f"{name}/sweep.json")["recipes"]
            self.assertIn("outer_lr: 0.5", recipes["methods/diloco"])

    def test_an_arm_that_names_another_recipe_is_trained(self):
        directory = unpack("09275f9")["sweeps"]["recipes"]["directory"]
        edit("recipes.sweep", "methods/diloco", "methods/local_sgd")
        self.call(
            "sweep",
            "--config=recipes.sweep",
            f"--sweep_dir={directory}",
            "--accept_build",
            case="recipe",
        )
        self.assertEqual(len(os.listdir(f"{directory}/runs")), 4)

    def test_a_newer_format_is_refused_and_left_alone(self):
        unpack("09275f9")
        train = ["train", "--config=gossip.textproto"]
        self.call(*train, "--run_dir=run")
        self.call("sweep", "--config=grid.sweep", "--sweep_dir=sweep")
        version = read_json("run/manifest.json")["format_version"]
        checkpoint = read_json("run/checkpoints/step_000010/manifest.json")
        self.assertEqual(checkpoint["format_version"], version)
        for path in ("run/manifest.json", "sweep/sweep.json"):
            edit(path, f'"format_version": {version}', '"format_version": 999')
        edit("run/config.textproto", f"format_version: {version}", "format_version: 999\nnew: 1")
        before = contents(".")
        for words in (
            ["report", "--run=run"],
            ["export", "--run_dir=run", "--out=m.safetensors"],
            ["replay", "run"],
            ["replay", "gossip", "run"],
            [*train, "--run_dir=run", "--resume"],
            [*train, "--run_dir=other", "--resume=run/checkpoints/step_000010"],
            [*train, "--run_dir=other", "--init_from=run"],
            ["train", "--config=run/config.textproto", "--run_dir=other"],
            ["verify", "--config=run/config.textproto"],
            ["predict", "--config=run/config.textproto"],
            ["report", "--sweep=sweep"],
            ["sweep", "--config=grid.sweep", "--sweep_dir=sweep", "--accept_build"],
        ):
            with self.subTest(words=words):
                result = self.call(*words, code=None)
                self.assertIn(result.code, [1, 2])
                self.assertRegex(result.err, r"\A.* has format version 999 .* a newer Starling\n\Z")
                self.assertEqual(contents("."), before)

    def test_a_removed_field_is_refused_in_new_work(self):
        unpack("4f9cbba")
        train = ["train", "--config=local_sgd/config.textproto", "--run_dir=new"]
        for words in (
            [*train, "--set=algorithm.config.local_steps=5"],
            ["sweep", "--config=intervals.sweep", "--sweep_dir=new"],
        ):
            self.assertIn('has no field "local_steps"', self.call(*words, code=2).err)


if __name__ == "__main__":
    unittest.main(verbosity=2)
