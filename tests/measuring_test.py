"""Measuring and checkpoints cost little, and the summary counts every byte that they send."""

import json
import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

from tests import safetensors, starling

MODEL_BYTES = 4 * 25_600
CONFIG = """
workers: 4
topology { name: "ring" }
optimizer { name: "sgd" config { lr: 0.05 } }
model { name: "quadratic" config { dimension: 25600 tensors: 4 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 12 consensus_every_steps: 2 }
checkpoint { every_steps: 5 keep: 9 }
"""
ALL_REDUCE = 1.5 * MODEL_BYTES  # what one of four workers sends
DILOCO = ['algorithm={name: "diloco"}', "mixing.every_steps=4"]
KINDS = ["bytes_sent", "measurement_bytes", "checkpoint_bytes", "control_bytes"]


def sets(values):
    return [f"--set={value}" for value in values]


def sent(run):
    summary = starling.summary(run)
    return [summary[f"{kind}_per_worker"] for kind in KINDS]


def distances(run):
    records = starling.metrics(run)
    return {r["step"]: r["consensus/distance"] for r in records if "consensus/distance" in r}


def checkpoint(run, step):
    return Path(run, "checkpoints", f"step_{step:06d}")


def remove_average(folder):
    """Leaves the checkpoint as workers do who have no directory in common."""
    (folder / "average.safetensors").unlink()
    text = (folder / "manifest.json").read_text()
    body = re.sub(r' *"average.safetensors".*\n', "", text[: text.rindex(',\n  "checksum"')])
    crc = 2**64 - 1
    for byte in body.encode():
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0xC96C5795D7870F42 if crc & 1 else 0)
    seal = f',\n  "checksum": "{crc ^ (2**64 - 1):016x}"\n}}\n'
    (folder / "manifest.json").write_text(body + seal)


class MeasuringTest(unittest.TestCase):
    def call(self, *words):
        result = starling.run(*words, binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.said = result.out + result.err

    def train(self, *settings, flags=(), run=None):
        run = run or os.path.join(starling.scratch(), "run")
        config = starling.write(CONFIG)
        self.call("train", f"--config={config}", f"--run_dir={run}", *sets(settings), *flags)
        return run

    def assert_close(self, path, expected):
        actual, wanted = safetensors.read(path)[0], safetensors.read(expected)[0]
        self.assertEqual(actual.keys(), wanted.keys())
        for name, (_, _, values) in wanted.items():
            worst = max(abs(a - b) for a, b in zip(actual[name][2], values, strict=True))
            self.assertLess(worst, 1e-6 * max(map(abs, values)), name)

    def test_a_run_all_reduces_its_model_once_and_sketches_the_distance(self):
        run = self.train()
        self.assertRegex(
            self.said, r"MB with measuring \(.*\), checkpoints \(0.15\d*\) and control"
        )
        exact = self.train("train.exact_consensus=true", "checkpoint.all_reduce_average=true")
        self.assertEqual(*(starling.summary(r)["state_digest"] for r in (run, exact)))
        self.assertAlmostEqual(sent(run)[1], 5 * 1.5 * 8200, delta=2000)
        self.assertAlmostEqual(sent(run)[2], ALL_REDUCE, delta=3000)
        self.assertAlmostEqual(sent(exact)[1], 5 * ALL_REDUCE, delta=3000)
        # The checkpoint after step 10 reuses the average of that step's measurement.
        self.assertAlmostEqual(sent(exact)[2], 2 * ALL_REDUCE, delta=3000)
        estimated, true = distances(run), distances(exact)
        self.assertEqual(estimated.pop(12), true.pop(12))
        self.assertEqual(sorted(estimated), [2, 4, 6, 8, 10])
        for step, distance in true.items():
            self.assertAlmostEqual(estimated[step] / distance, 1, delta=3 * 0.022)

    def test_equal_workers_send_no_model(self):
        for method in (["algorithm.name=allreduce"], DILOCO):
            every = ["train.consensus_every_steps=0", "train.eval_every_steps=4", "workers=3"]
            run = self.train(*method, *every, "checkpoint.every_steps=4")
            self.assertLess(sum(sent(run)[1:]), 5000)
            self.assertEqual(distances(run), {4: 0, 8: 0, 12: 0})
            self.assertNotIn("evaluation sends", self.said)
            average = safetensors.read(checkpoint(run, 8) / "average.safetensors")[0]
            own = safetensors.read(checkpoint(run, 8) / "worker_2.safetensors")[0]
            self.assertEqual(average, {name: own[f"parameters/{name}"] for name in average})

    def test_costly_evaluations_are_announced(self):
        for method in (DILOCO, ["mixing.every_steps=6"], [*DILOCO, "mixing.compressor.name=top_k"]):
            run = self.train(*method, "train.eval_every_steps=1", "checkpoint.keep=0")
            note = re.search(r"sends about (\S+) MB per worker, more than the (\S+) MB", self.said)
            self.assertAlmostEqual(float(note[1]) * 1e6 / sent(run)[1], 1, delta=0.02)
            self.assertAlmostEqual(float(note[2]) * 1e6 / sent(run)[0], 1, delta=0.02)

    def test_the_average_from_files_is_the_all_reduced_one(self):
        push_sum = ['algorithm={name: "osgp" config {tau: 2}}', "topology.name=exponential"]
        ist = ["algorithm.name=ist", "mixing.every_steps=3"]
        away = ["faults={leave {worker: 0 at_step: 2}}"]
        for method in ([], push_sum, ist, away):
            with self.subTest(method):
                method = [*method, "model.config.dimension=400"]
                run = self.train(*method)
                other = self.train(*method, "checkpoint.all_reduce_average=true")
                expected = checkpoint(other, 10) / "average.safetensors"
                self.assert_close(checkpoint(run, 10) / "average.safetensors", expected)
                shutil.rmtree(checkpoint(run, 12))
                remove_average(checkpoint(run, 10))
                self.call("export", f"--run_dir={run}", f"--out={run}/model.safetensors")
                self.assert_close(f"{run}/model.safetensors", expected)
                tuned = [self.train(*method, flags=[f"--init_from={r}"]) for r in (run, expected)]
                losses = [starling.summary(r)["train_loss"] for r in tuned]
                self.assertAlmostEqual(losses[0] / losses[1], 1, delta=1e-5)
                self.train(*method, flags=["--resume"], run=run)
                self.assertEqual(*(starling.summary(r)["state_digest"] for r in (run, other)))

    def test_a_run_that_ends_at_a_checkpoint_adds_its_average(self):
        run = self.train()
        shutil.rmtree(checkpoint(run, 12))
        remove_average(checkpoint(run, 10))
        self.train("train.max_steps=10", flags=["--resume"], run=run)
        manifest = json.loads((checkpoint(run, 10) / "manifest.json").read_text())
        self.assertIn("average.safetensors", manifest["crc64"])
        expected = checkpoint(self.train("train.max_steps=10"), 10) / "average.safetensors"
        self.assert_close(checkpoint(run, 10) / "average.safetensors", expected)

    def test_counts_survive_resumes_while_a_worker_is_away(self):
        method = [
            'algorithm={name: "diloco" config {fragments: 2 delay: 1}}',
            "mixing.every_steps=2",
            "mixing.compressor.name=top_k",
            "faults={leave {worker: 1 at_step: 5 return_at_step: 16}}",
            "train.max_steps=22",
        ]
        whole = self.train(*method)
        run = self.train(*method)
        for step in (15, 5, 10, 20):
            self.train(*method, flags=[f"--resume={checkpoint(run, step)}"], run=run)
            self.assertEqual(sent(run)[0], sent(whole)[0], step)
            self.assertEqual(*(starling.summary(r)["bytes_per_link"] for r in (run, whole)))
            for kind in (1, 2, 3):
                self.assertAlmostEqual(sent(run)[kind], sent(whole)[kind], delta=500)

    def test_many_workers_share_a_budget(self):
        many = ["workers=20", "model.config.dimension=40", "dataset.config.examples=40"]
        summary = starling.summary(self.train(*many))
        self.assertEqual(len(summary["worker_loss"]), 20)
        self.assertNotIn("worker_sample", summary)
        config = starling.CONFIG + "checkpoint { keep: 0 }"
        flags = sets(["workers=32", "train.max_steps=2", "dataset.config.test_examples=1000"])
        result, run = starling.train(config, *flags)
        self.assertIn("(8 of 32 workers, each on 256 of 1000 examples)", result.err)
        sampled = starling.summary(run)
        self.assertEqual(len(sampled["worker_sample"]["workers"]), len(sampled["worker_loss"]))
        whole = starling.trained_summary(config, *flags, "--set=train.evaluate_each_worker=true")
        self.assertEqual(len(whole["worker_loss"]), 32)
        self.assertNotIn("worker_sample", whole)
        self.assertEqual(sampled["eval_loss"], whole["eval_loss"])

    def test_the_total_is_what_the_network_interface_counts(self):
        unshare = ["unshare", "--map-root-user", "--net", "sh", "-c"]
        environment = dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
        probe = [*unshare, "ip link set lo up"]
        if not shutil.which("unshare") or subprocess.call(probe, env=environment) != 0:
            self.skipTest("needs a network namespace and iproute2")
        # With the small model most bytes are headers and reports.
        for dimension in (40, 25_600):
            run = os.path.join(starling.scratch(), "run")
            settings = [f"model.config.dimension={dimension}", "backend.name=tcp", *DILOCO]
            train = [starling.LIGHT_BINARY, "train", f"--config={starling.write(CONFIG)}", "--np=4"]
            train += [f"--run_dir={run}", *sets(settings), "--set=train.max_steps=40"]
            script = 'ip link set lo up && "$@" >&2 && grep lo: /proc/net/dev'
            line = subprocess.check_output([*unshare, script, "sh", *train], env=environment)
            wire = int(line.split(b":")[1].split()[0]) / 4
            self.assertAlmostEqual(sum(sent(run)) / wire, 1, delta=0.1)


if __name__ == "__main__":
    unittest.main()
