"""Runs whose model is cut into stages go on, are exported and come out again like all others."""

import json
import os
import signal
import unittest

from tests import safetensors
from tests import starling

# Three linear layers. Two stages of two workers each have the first one, and the other two.
CONFIG = """
name: "cut"
workers: 4
pipeline { stages: 2 }
topology { name: "ring" }
algorithm { name: "gossip" }
optimizer { name: "adam" config { lr: 1e-2 } }
model { name: "mlp" config { hidden: [12, 10] } }
dataset { name: "synthetic_classification" config { train_examples: 960 test_examples: 50 } }
train { global_batch_size: 32 max_steps: 12 micro_batches: 2 }
"""
WHOLE = ("--set=workers=2", "--set=pipeline.stages=1")
DELAYED = "--set=pipeline.flush_every_steps=4"
PARTS = ["average-00001-of-00002.safetensors", "average-00002-of-00002.safetensors"]


class StagesTest(unittest.TestCase):

    def train(self, *flags, directory=None, code=0):
        """Returns the run's directory, and what was said."""
        directory = directory or os.path.join(starling.scratch(), "run")
        result = starling.run("train", "--config=" + starling.write(CONFIG),
                              "--run_dir=" + directory, *flags)
        self.assertEqual(result.code, code, result.err)
        return directory, result.out + result.err

    def digest(self, *flags):
        return starling.summary(self.train(*flags)[0])["state_digest"]

    def export(self, run, *flags):
        """Returns the file, and what was said."""
        out = os.path.join(starling.scratch(), "model.safetensors")
        result = starling.run("export", "--run_dir=" + run, "--out=" + out, *flags)
        self.assertEqual(result.code, 0, result.err)
        return out, result.out

    def test_goes_on_to_the_same_bits(self):
        random = '--set=pipeline.placement={name: "random"}'
        for flags in ((), (random, DELAYED)):
            with self.subTest(flags):
                run, _ = self.train(*flags, "--set=train.max_steps=8")
                self.train(*flags, "--resume", directory=run)
                self.assertEqual(starling.summary(run)["state_digest"], self.digest(*flags))

    def test_is_stopped_where_no_batch_is_under_way(self):
        run = os.path.join(starling.scratch(), "run")
        process = starling.start(starling.write(CONFIG), run, DELAYED, "--set=train.max_steps=1000000",
                                 "--set=train.log_every_steps=4", binary=starling.BINARY)
        process.send_signal(signal.SIGINT)
        self.assertIn("interrupted", "".join(process.communicate()))
        steps = starling.summary(run)["steps"]
        self.assertEqual(steps % 4, 0)
        longer = "--set=train.max_steps=%d" % (steps + 6)
        self.train(DELAYED, longer, "--resume", directory=run)
        self.assertEqual(starling.summary(run)["state_digest"], self.digest(DELAYED, longer))

    def test_the_end_need_not_be_a_multiple(self):
        run, _ = self.train(DELAYED, "--set=train.max_steps=6")
        self.train(DELAYED, "--resume", "--set=train.max_steps=11", directory=run)
        self.assertEqual(starling.summary(run)["steps"], 11)

    def test_other_stages_are_refused(self):
        run, _ = self.train("--set=train.max_steps=4")
        for change, difference in (
            ("pipeline.stages=1", "pipeline.stages was 2 and is 1 now"),
            ('pipeline.placement={name: "random"}',
             'pipeline.placement.name was "in_order" and is "random" now'),
        ):
            _, said = self.train("--resume", "--accept_changes", "--set=" + change, directory=run,
                                 code=2)
            self.assertRegex(said, "step_000004 is of another experiment: " + difference + "\n"
                             "  its state cannot be used after such a change; train --init_from=")

    def test_exports_what_is_trained_without_stages(self):
        run, _ = self.train()
        joined, said = self.export(run)
        self.assertIn(": 6 tensors, all 2 stages of the average model after step 12\n", said)
        whole, _ = self.export(self.train(*WHOLE)[0])
        self.assertEqual(safetensors.read(joined), safetensors.read(whole))
        one, said = self.export(run, "--worker=3")
        self.assertIn(": 4 tensors, only stage 1 of replica 1, which worker 3 has, after step 12\n",
                      said)
        self.assertLess(set(safetensors.read(one)[0]), set(safetensors.read(whole)[0]))

    def test_its_weights_begin_other_runs(self):
        run, _ = self.train("--set=train.max_steps=4")
        joined, _ = self.export(run)
        for flags in (WHOLE, ("--set=workers=6", "--set=pipeline.stages=3")):
            with self.subTest(flags):
                begun, said = self.train("--init_from=" + run, *flags)
                self.assertNotIn("does not have", said)
                self.assertEqual(starling.summary(begun)["state_digest"],
                                 self.digest("--init_from=" + joined, *flags))
        # The last stage does not fit, and the first one does.
        _, said = self.train("--init_from=" + run, "--set=model.config.hidden=[12, 11]", code=2)
        self.assertRegex(said, r'does not fit the model: "\S+" is \[\d+(, \d+)?\] there and ')

    def test_comes_out_again_on_any_backend(self):
        run, _ = self.train("--set=train.digest_every_steps=3", DELAYED)  # at the next flush
        for flags in ((), ("--set=backend.name=sim",), ("--np=4",)):
            with self.subTest(flags):
                result = starling.run("replay", run, *flags)
                self.assertEqual(result.code, 0, result.out + result.err)
                self.assertIn("digest trail  equal: 3 steps\n", result.out)
        again, _ = self.train("--np=4", "--set=backend.name=tcp", DELAYED)
        result = starling.run("replay", run, again)
        self.assertEqual(result.code, 0, result.out + result.err)
        self.assertIn("no difference in the state of 3 steps, up to step 12\n", result.out)

    def test_times_are_simulated_for_a_model_whose_stages_share_a_matrix(self):
        text = starling.write("to be or not to be, " * 1000, "text.txt")
        run, _ = self.train(
            '--set=model={name: "gpt2" config {layers: 2 heads: 2 width: 8}}',
            '--set=dataset={name: "text" config {path: "%s" context: 8}}' % text,
            '--set=backend={name: "sim" config {mode: TIME_ONLY compute_ms: 100}}')
        # Each micro-batch takes 25 ms in each stage, and the second one follows the first one.
        self.assertAlmostEqual(starling.summary(run)["sim_step_ms"], 75, delta=10)

    def tied(self, algorithm, *flags, code=0):
        text = starling.write("to be or not to be, " * 1000, "text.txt")
        return self.train(
            '--set=model={name: "gpt2" config {layers: 3 heads: 2 width: 8 vocabulary: 500}}',
            '--set=dataset={name: "text" config {path: "%s" context: 8}}' % text,
            "--set=algorithm={name: %s}" % algorithm, "--set=mixing.every_steps=2", *flags,
            code=code)

    def test_a_shared_matrix_drifts_apart_only_if_allowed_and_after_a_warning(self):
        loose = ("--set=pipeline.keep_tied=false",)
        for algorithm, flags in (
                ('"diloco"', ()),
                ('"osgp"', ()),
                ('"diloco" config {norm_penalty: 5}', ()),
                ('"diloco" config {fragments: 3 outer_clip_norm: 0.01 delay: 1}', ()),
                ('"diloco" config {fragments: 4 split_tensors: true reject_above: 2}', ()),
                ('"diloco" config {outer_clip_norm: 0.01}', loose),
                ('"diloco" config {fragments: 4 split_tensors: true}', loose)):
            with self.subTest((algorithm, flags)):
                run, said = self.tied(algorithm, *flags)
                first, last = (
                    safetensors.read(f"{run}/checkpoints/step_000012/worker_{worker}.safetensors")[0]
                    ["parameters/transformer.wte.weight"] for worker in (0, 1))
                self.assertEqual(first != last, flags == loose)
                self.assertEqual("drift apart," in " ".join(said.split()), flags == loose, said)

    def test_stages_that_share_a_matrix_clip_the_norm_of_the_whole_model(self):
        algorithm = '"diloco" config {outer_clip_norm: 0.3}'
        cut, whole = (starling.summary(self.tied(algorithm, *flags)[0]) for flags in ((), WHOLE))
        self.assertAlmostEqual(cut["eval_loss"], whole["eval_loss"], delta=1e-4)

    def test_an_algorithm_that_would_untie_them_is_refused(self):
        said = self.tied('"consensus_control"', code=2)[1]
        self.assertIn('algorithm "consensus_control" would change differently', " ".join(said.split()))
        self.tied('"consensus_control"', "--set=pipeline.keep_tied=false")

    def test_sixteen_bits_halve_what_stages_send(self):
        def sent(*flags):
            summary = starling.summary(self.train("--set=workers=2", *flags)[0])
            return summary["bytes_sent_per_worker"]

        full, autocast = sent(), "--set=train.autocast=BF16"
        self.assertEqual(sent(autocast), full / 2)
        self.assertEqual(sent("--set=pipeline.precision=F16"), full / 2)
        self.assertEqual(sent(autocast, "--set=pipeline.precision=SAME"), full)
        time_only = '--set=backend={name: "sim" config {mode: TIME_ONLY compute_ms: 100}}'
        self.assertEqual(sent(time_only, autocast), sent(time_only) / 2)

    def test_record_names_stages_and_replicas(self):
        run, said = self.train("--timeline")
        self.assertIn("over the replicas ", said)
        summary = starling.summary(run)
        self.assertEqual((summary["workers"], summary["stages"], summary["replicas"]), (4, 2, 2))
        self.assertEqual(len(summary["worker_loss"]), 2)
        # Worker 0 sends activations to worker 1, and parameters to worker 2.
        self.assertEqual({(link["from"], link["to"]) for link in summary["bytes_per_link"]},
                         {(0, 1), (1, 0), (2, 3), (3, 2), (0, 2), (2, 0), (1, 3), (3, 1)})
        with open(os.path.join(run, "trace.json"), encoding="utf-8") as file:
            events = json.load(file)
        rows = {event["pid"]: event["args"]["name"] for event in events
                if event["name"] == "process_name"}
        self.assertEqual(rows, {0: "worker 0: stage 0 of replica 0", 1: "worker 1: stage 1 of replica 0",
                                2: "worker 2: stage 0 of replica 1",
                                3: "worker 3: stage 1 of replica 1"})


if __name__ == "__main__":
    unittest.main()
