"""Stopped and killed trainings go on: to the same bits, or they say why not."""

import json
import os
import shutil
import signal
import unittest

from tests import kills
from tests import safetensors
from tests import starling

CONFIG = """
name: "bowl"
workers: 4
workers_per_node: 2
topology { name: "ring" }
algorithm { name: "gossip" config { order: AWC } }
optimizer { name: "adam" config { lr: 0.05 } }
model { name: "quadratic" config { dimension: 100 tensors: 3 noise: 0.1 } }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 20 consensus_every_steps: 3 log_every_steps: 4 }
checkpoint { every_steps: 5 keep: 3 }
"""

# Three seconds, in which a signal can arrive.
PACED = CONFIG.replace("max_steps: 20", "max_steps: 300").replace(
    "every_steps: 5 keep", "every_steps: 100 keep").replace(
    '"quadratic" config { dimension: 100 tensors: 3 noise: 0.1 }',
    '"paced" config { parameters: 100 tensors: 3 forward_ms: 10 backward_ms: 0 }')

ALGORITHMS = [
    ['algorithm={name: "gossip" config {order: AWC}}'],
    ['algorithm={name: "gossip" config {order: ATC}}'],
    ['algorithm={name: "gossip" config {order: AWC}}', "mixing.staleness=2", "mixing.gamma=0.4"],
    ['algorithm={name: "gossip" config {order: AWC}}', "mixing.precision=BF16",
     "mixing.every_steps=2"],
    ['algorithm={name: "gossip" config {order: AWC}}', "mixing.rounds=2", "mixing.gamma=0.2",
     'mixing.compressor={name: "top_k" config {fraction: 0.2}}'],
    ["algorithm.name=allreduce"],
    ["algorithm.name=allreduce", 'mixing.compressor={name: "sign"}'],
    ["algorithm.name=gradient_tracking"],
    ["algorithm.name=sgp", "topology.name=exponential"],
    ['algorithm={name: "osgp" config {tau: 2}}', "topology.name=exponential"],
    ['algorithm={name: "diloco" config {fragments: 2 delay: 2}}', "mixing.every_steps=3"],
    ["algorithm.name=noloco", "mixing.every_steps=3"],
    ["algorithm.name=overlapped_diloco", "mixing.every_steps=3", "mixing.compressor.name=one_bit"],
    ["algorithm.name=slowmo", "mixing.every_steps=3", "optimizer={name: \"sgd\"}"],
    ["algorithm.name=d2", "optimizer={name: \"sgd\"}", "mixing.gamma=0.5"],
    ["algorithm.name=qg_dsgdm", "optimizer={name: \"sgd\"}"],
    ["algorithm={name: \"dssfn\" config {iterations: 10}}", "model.config.tensors=20"],
]

OPTIMIZERS = ["adam", "accum_adam", "sgd"]


def sets(values):
    return ["--set=" + value for value in values]


def flip(path, place=-3):
    with open(path, "rb+") as file:
        file.seek(place, os.SEEK_END if place < 0 else os.SEEK_SET)
        byte = file.read(1)[0]
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte ^ 4]))


def contents(directory):
    found = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            with open(os.path.join(folder, name), "rb") as file:
                found[os.path.join(folder, name)] = file.read()
    return found


class ResumeTest(unittest.TestCase):

    def setUp(self):
        self.config = starling.write(CONFIG)
        self.directory = os.path.join(starling.scratch(), "run")

    def train(self, *flags, directory=None, code=0):
        """Returns what was said."""
        result = starling.run("train", "--config=" + self.config,
                              "--run_dir=" + (directory or self.directory), *flags,
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, code, result.err)
        return result.out + result.err

    def digest(self, directory=None):
        return starling.summary(directory or self.directory)["state_digest"]

    def whole(self, *flags):
        """The digest of a run that nothing stops."""
        directory = os.path.join(starling.scratch(), "run")
        self.train(*flags, "--set=checkpoint.keep=0", directory=directory)
        self.assertFalse(os.path.exists(os.path.join(directory, "checkpoints")))
        return self.digest(directory)

    def checkpoint(self, step, name=""):
        return os.path.join(self.directory, "checkpoints", "step_%06d" % step, name)

    def steps(self):
        return sorted(name for name in os.listdir(os.path.join(self.directory, "checkpoints"))
                      if name.startswith("step_"))

    def test_every_algorithm_and_optimizer_goes_on_to_the_same_bits(self):
        cases = ALGORITHMS + [["algorithm.name=ist", "mixing.every_steps=3",
                               "model.config.tensors=5"]]
        cases += [ALGORITHMS[0] + ['optimizer={name: "%s"}' % name] for name in OPTIMIZERS]
        for case in cases:
            with self.subTest(case):
                shutil.rmtree(self.directory, ignore_errors=True)
                self.train(*sets(case), "--set=train.max_steps=7")
                # Other buckets, nothing overlapped: the bits are the same.
                self.train(*sets(case), "--resume", "--set=train.bucket_mb=1e-6",
                           "--set=mixing.overlap=false", "--cores=1")
                self.assertEqual(self.digest(), self.whole(*sets(case)))

    def test_goes_on_while_workers_are_away(self):
        faults = ["faults={leave {worker: 0 at_step: 3 return_at_step: 12}"
                  " leave {worker: 3 at_step: 5}}"]
        for case in ALGORITHMS:
            # 5 and 12: the change is the first thing to come.
            for step in [7] if case != ALGORITHMS[0] else [4, 5, 7, 12]:
                with self.subTest(case, step=step):
                    shutil.rmtree(self.directory, ignore_errors=True)
                    self.train(*sets(case + faults), "--set=train.max_steps=%d" % step)
                    away = [name for name in ("worker_0", "worker_3") if not os.path.exists(
                        self.checkpoint(step, name + ".safetensors"))]
                    self.assertEqual(away, {4: ["worker_0"], 5: ["worker_0"]}.get(
                        step, ["worker_0", "worker_3"]))
                    self.train(*sets(case + faults), "--resume")
                    self.assertEqual(self.digest(), self.whole(*sets(case + faults)))

    def test_goes_on_without_a_worker_that_was_there(self):
        # Nobody knew when the checkpoint was made. The result is that of a run that always knew.
        leaves = ["faults={leave {worker: 0 at_step: 10}}"]
        elsewhere = self.directory + "-without"
        for case in ALGORITHMS:
            with self.subTest(case):
                for directory in (self.directory, elsewhere):
                    shutil.rmtree(directory, ignore_errors=True)
                self.train(*sets(case))
                self.train(*sets(case + leaves), "--resume=" + self.checkpoint(10),
                           directory=elsewhere)
                self.assertEqual(self.digest(elsewhere), self.whole(*sets(case + leaves)))

    def test_who_took_part_before_the_checkpoint_cannot_change(self):
        leave = "--set=faults={leave {worker: 1 at_step: %d return_at_step: %d}}"
        self.train(leave % (3, 12), "--set=train.max_steps=10")
        said = self.train(leave % (4, 12), "--resume", code=2)
        self.assertIn("faults.leave[0].at_step was 3 and is 4 now\n  its state cannot be used", said)
        self.train(leave % (3, 15), "--resume")
        self.assertEqual(self.digest(), self.whole(leave % (3, 15)))

    def test_without_a_checkpoint_it_starts_from_the_beginning(self):
        self.train("--resume")
        self.assertEqual(self.digest(), self.whole())

    def test_a_record_that_resuming_replaces_is_kept(self):
        def record(folder):
            names = ("config.textproto", "summary.json", "metrics.jsonl")
            return [contents(self.directory)[os.path.join(self.directory, folder, name)]
                    for name in names]

        self.train("--set=train.max_steps=10")
        self.train("--resume")
        self.assertNotIn("earlier", os.listdir(self.directory))  # A longer run loses nothing.
        slower = "--set=optimizer.config.lr=0.01"
        for number, flags in enumerate((
            ["--resume", slower, "--accept_changes", "--set=train.max_steps=25"],
            ["--resume=" + self.checkpoint(20), slower, "--accept_changes"],
            ["--resume", "--set=seed=5"],  # from here on without a checkpoint
            ["--resume", '--set=arm=[{name: "one"}]'],
        ), 1):
            if number > 2:
                shutil.rmtree(os.path.join(self.directory, "checkpoints"))
            before = record("")
            self.assertIn(f"is kept in {self.directory}/earlier/{number}\n", self.train(*flags))
            self.assertEqual(record(f"earlier/{number}"), before)

    def test_refused_arms_write_nothing(self):
        arms = '--set=arm=[{name: "one"}, {name: "two" set: "seed=2"}]'
        self.train(arms)
        before = contents(self.directory)
        self.train(arms, "--resume", "--set=optimizer.config.lr=0.01", code=2)
        self.assertEqual(contents(self.directory), before)

    def test_no_output_replaces_a_record_or_an_input(self):
        self.train()
        pipe = os.path.join(starling.scratch(), "pipe")
        os.mkfifo(pipe)
        export = ["export", "--run_dir=" + self.directory]
        predict = ["predict", "--cluster=laptop", "--sweep=nodes=2,4"]
        before = contents(self.directory), contents(os.path.dirname(self.config))
        for words, reason in (
            (export + ["--out=" + self.checkpoint(20, "worker_0.safetensors")], "part of the record"),
            (export + [f"--out={self.directory}/checkpoints/../summary.json"], "part of the record"),
            (export + ["--out=" + pipe], "no regular file"),
            (predict + [f"--csv={self.directory}/metrics.csv"], "part of the record"),
            (predict + ["--config=" + self.config, "--svg=" + self.config], "an input"),
            (["calibrate", "--config=" + self.config, "--out=" + self.config], "an input"),
            (["calibrate", "--import_nccl_tests=" + self.config, "--out=" + self.config], "an input"),
            (["check", self.config, "Mine()", "--outcomes=" + self.config], "an input"),
        ):
            result = starling.run(*words, binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, 2, result.err)
            self.assertIn(" is " + reason, result.err)
        self.assertEqual((contents(self.directory), contents(os.path.dirname(self.config))), before)
        for _ in range(2):
            result = starling.run(*export, f"--out={self.directory}/model.safetensors",
                                  binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, 0, result.err)

    def test_keeps_the_newest_checkpoints(self):
        self.train()
        self.assertEqual(self.steps(), ["step_000010", "step_000015", "step_000020"])
        with open(self.checkpoint(20, "../last_checkpoint"), encoding="utf-8") as file:
            self.assertEqual(file.read(), "step_000020\n")

    def test_a_finished_run_says_so_and_changes_nothing(self):
        self.train()
        before = contents(self.directory)
        self.assertIn("finished, nothing to do", self.train("--resume"))
        self.assertEqual(contents(self.directory), before)

    def test_totals_go_on(self):
        self.train("--set=train.max_steps=10")
        first = starling.summary(self.directory)
        self.train("--resume")
        second = starling.summary(self.directory)
        self.assertEqual(second["steps"], 20)
        self.assertEqual(second["bytes_sent_per_worker"], 2 * first["bytes_sent_per_worker"])
        self.assertEqual(sum(link["bytes"] for link in second["bytes_per_link"]),
                         2 * sum(link["bytes"] for link in first["bytes_per_link"]))
        seconds = [record["wall_s"] for record in starling.metrics(self.directory)
                   if "train/loss" in record]
        self.assertGreater(len(seconds), 1)
        self.assertEqual(seconds, sorted(seconds), "the clock went on where it was")
        self.assertGreater(second["wall_seconds"], seconds[-1])
        with open(os.path.join(self.directory, "command.txt"), encoding="utf-8") as file:
            self.assertEqual(len(file.readlines()), 2)

    def test_a_damaged_checkpoint_is_passed_over(self):
        self.train("--set=train.max_steps=15")
        flip(self.checkpoint(15, "worker_2.safetensors"))
        said = self.train("--resume")
        self.assertRegex(said, "note: checkpoint .*step_000015 is passed over: "
                         ".*worker_2.safetensors is damaged: its checksum is .*\n"
                         "note: resumes after step 10 of 20, from .*step_000010\n")
        self.assertEqual(self.digest(), self.whole())

    def test_an_unfinished_checkpoint_does_not_count(self):
        self.train("--set=train.max_steps=15")
        os.remove(self.checkpoint(15, "manifest.json"))
        self.assertIn("resumes after step 10 of 20", self.train("--resume"))
        self.assertEqual(self.digest(), self.whole())

    def test_without_a_whole_checkpoint_it_refuses(self):
        self.train("--set=train.max_steps=10")
        for step in (5, 10):
            flip(self.checkpoint(step, "manifest.json"), 30)
        before = contents(self.directory)
        said = self.train("--resume", code=1)
        self.assertRegex(said, "starling: no checkpoint of .*run can be used: "
                         ".*step_000010/manifest.json is damaged: its checksum does not fit\n")
        self.assertEqual(contents(self.directory), before)

    def test_a_checkpoint_of_another_experiment_is_refused(self):
        self.train("--set=train.max_steps=10")
        before = contents(self.directory)
        for change, difference in {
            "optimizer.config.lr=0.1": "optimizer.config.lr was 0.05 and is 0.1 now",
            "seed=2": "seed was 1 and is 2 now",
            "workers=8": "workers was 4 and is 8 now",
            "optimizer.name=sgd": 'optimizer.name was "adam" and is "sgd" now',
            "model.config.dimension=99": "model.config.dimension was 100 and is 99 now",
            "train.grad_clip_norm=1": "train.grad_clip_norm was 0 and is 1 now",
        }.items():
            said = self.train("--resume", "--set=" + change, code=2)
            self.assertRegex(said, "starling: checkpoint .*step_000010 is of another experiment: "
                             + difference + "\n")
        said = self.train("--resume", "--set=train.max_steps=9", code=2)
        self.assertIn("is after step 10, but the config ends after 9; train.max_steps or", said)
        self.assertEqual(contents(self.directory), before)

    def changes(self, directory=None):
        with open(os.path.join(directory or self.directory, "manifest.json"),
                  encoding="utf-8") as file:
            return json.load(file)["changes"]

    def test_goes_on_with_other_settings_where_the_user_wants_that(self):
        self.train("--set=train.max_steps=10")
        slower = "--set=optimizer.config.lr=0.01"
        change = "from step 10 on: optimizer.config.lr was 0.05 and is 0.01 now"
        elsewhere = self.directory + "-slower"
        said = self.train("--resume=" + self.checkpoint(10), slower, directory=elsewhere)
        self.assertIn("note: " + change + "\n", said)
        self.assertEqual(self.changes(elsewhere), [change])
        # What was changed once stays in the record.
        self.train("--resume", slower, "--set=train.max_steps=25", directory=elsewhere)
        self.assertEqual(self.changes(elsewhere), [change])
        said = self.train("--resume", slower, code=2)
        self.assertIn("0.01 now\n  --run_dir=DIR accepts that in a new directory, and "
                      "--accept_changes in the same one\n", said)
        self.train("--resume", slower, "--accept_changes")
        self.assertEqual(self.changes(), [change])
        self.assertNotEqual(self.digest(), self.whole())
        result = starling.run("replay", self.directory, binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 2, result.out)
        self.assertIn("has not had one config from its beginning", result.err)

    def test_what_the_state_does_not_fit_is_refused_everywhere(self):
        self.train("--set=train.max_steps=10")
        elsewhere = self.directory + "-other"
        for change, reason in (
            ("optimizer.name=sgd", "its state cannot be used after such a change; "),
            ("workers=8", "its state cannot be used after such a change; "),
            ("model.config.dimension=99",
             'its state does not fit: the parameter "x2" is F32 [34], not F32 [33]; '),
        ):
            said = self.train("--resume=" + self.checkpoint(10), "--set=" + change,
                              "--accept_changes", directory=elsewhere, code=2)
            self.assertIn(reason, said)
            self.assertIn("train --init_from=" + self.checkpoint(10).rstrip("/") + " ", said)
            self.assertFalse(os.path.exists(elsewhere))

    def test_a_file_is_known_by_what_it_holds(self):
        graph = starling.write("0 1\n1 2\n2 3\n", "graph.txt")
        over = '--set=topology={name: "from_file" config {path: "%s"}}'
        self.train(over % graph, "--set=train.max_steps=10")
        moved = starling.write("0 1\n1 2\n2 3\n", "moved.txt")
        self.train(over % moved, "--resume", "--set=train.max_steps=12")
        with open(moved, "a", encoding="utf-8") as file:
            file.write("3 0\n")
        for directory in (self.directory, self.directory + "-new"):
            resume = "--resume=" + self.checkpoint(12)
            said = self.train(over % moved, resume, directory=directory, code=2)
            self.assertRegex(said, "is of another experiment: the contents of topology.config.path "
                             r"have changed \(fingerprint \w{16}, now \w{16}\)\n"
                             "  --accept_changes accepts that, and manifest.json will say so")
        self.train(over % moved, "--resume", "--accept_changes")
        self.assertRegex(self.changes()[0], "from step 12 on: the contents of topology.config.path")

    def test_goes_on_from_any_checkpoint_and_elsewhere(self):
        self.train("--set=train.max_steps=15")
        elsewhere = self.directory + "-branch"
        self.train("--resume=" + self.checkpoint(10), directory=elsewhere)
        self.assertEqual(self.digest(elsewhere), self.whole())
        # Back in time: what came later is set aside.
        later = starling.summary(self.directory)
        result = starling.run("train", "--config=" + self.config, "--set=train.max_steps=12",
                              "--resume=" + self.checkpoint(5), binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(self.steps(), ["step_000005", "step_000010", "step_000012"])
        self.assertEqual(self.digest(), self.whole("--set=train.max_steps=12"))
        self.assertIn("goes back from step 15 to step 5; what it had is kept in ", result.err)
        self.assertEqual(starling.summary(self.directory + "/earlier/1"), later)

    def test_more_steps_change_a_schedule_that_ends_with_the_run(self):
        cosine = '--set=schedule={name: "cosine" config {final_factor: 0.1}}'
        self.train(cosine)
        more = "--set=train.max_steps=40"
        said = self.train(cosine, "--resume=" + self.checkpoint(20), more,
                          directory=self.directory + "-longer")
        self.assertIn('note: from step 20 on: schedule "cosine" was made for 20 steps and is made for '
                      "40 now\nnote: the learning rate resumes at 0.55 of its full value instead "
                      "of 0.1. --set train.schedule_steps=20 keeps the old schedule, and", said)
        said = self.train(cosine, "--resume", more, "--set=train.schedule_steps=20")
        self.assertNotIn("learning rate", said)

    def test_a_new_run_begins_with_old_weights(self):
        self.train()
        new = os.path.join(starling.scratch(), "new")
        # A step so short that it changes nothing.
        flags = sets(["algorithm.name=allreduce", 'optimizer={name: "sgd" config {lr: 1e-30}}'])
        self.train(*flags, "--set=train.max_steps=1", "--init_from=" + self.directory, directory=new)
        old_weights = self.checkpoint(20, "average.safetensors")
        weights = os.path.join(new, "checkpoints", "step_%06d", "average.safetensors")
        self.assertEqual(safetensors.read(weights % 1)[0], safetensors.read(old_weights)[0])
        # What goes on from there still says where it came from.
        self.train(*flags, "--set=train.max_steps=2", "--resume", directory=new)
        with open(os.path.join(new, "config.textproto"), encoding="utf-8") as file:
            self.assertIn('init_from: "%s"' % os.path.realpath(old_weights), file.read())
        with open(os.path.join(new, "manifest.json"), encoding="utf-8") as file:
            self.assertEqual(len(json.load(file)["run"]["train.init_from_fingerprint"]), 16)
        said = self.train("--set=model.config.dimension=99", "--init_from=" + old_weights,
                          directory=new + "-other", code=2)
        self.assertRegex(said, r"train.init_from: .*average.safetensors does not fit the model: "
                         r'"\S+" is \[\d+\] there and \[\d+\] here')
        self.assertFalse(os.path.exists(new + "-other"))

    def test_goes_on_with_another_backend(self):
        for first, second in (([], ["--np=4"]), (["--np=4"], [])):
            for algorithm in (ALGORITHMS[0], ALGORITHMS[2]):
                with self.subTest(first=first, second=second, algorithm=algorithm):
                    shutil.rmtree(self.directory, ignore_errors=True)
                    self.train(*sets(algorithm), *first, "--set=train.max_steps=7")
                    self.train(*sets(algorithm), *second, "--resume")
                    self.assertEqual(self.digest(), self.whole(*sets(algorithm)))

    def test_wrong_usage(self):
        for flags, error in (
            (["--resume"], "--resume continues the run in --run_dir=DIR, which is missing; "
             "or name the run: --resume=DIR"),
            (["--resume=/nowhere"], "--resume=/nowhere: there is no such directory"),
            (["--init_from=/nowhere"],
             "--init_from=/nowhere: there is no file or directory /nowhere"),
        ):
            result = starling.run("train", "--config=" + self.config, *flags,
                                  binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, 2)
            self.assertEqual(result.err, "starling: " + error + "\n")
        empty = starling.scratch()
        result = starling.run("train", "--config=" + self.config, "--resume=" + empty,
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 1)
        self.assertIn("there is no checkpoint in %s/checkpoints to resume from\n" % empty,
                      result.err)

    def test_finished_arms_stay_and_others_go_on(self):
        arm = '--set=arm=[{name: "one"}, {name: "two" set: "seed=2"}%s]'
        self.train(arm % "")
        one = contents(os.path.join(self.directory, "one"))
        said = self.train(arm % ', {name: "three" set: "seed=3"}', "--resume")
        for name in ("one ", "two ", "three "):
            self.assertIn("\n" + name, said)
        self.assertEqual(contents(os.path.join(self.directory, "one")), one)
        self.assertIn("finished, nothing to do",
                      self.train(arm % ', {name: "three" set: "seed=3"}', "--resume"))

    def stopped(self, sent, code, *flags):
        """A run that a signal stops soon after its first metrics."""
        self.config = starling.write(PACED)
        process = starling.start(self.config, self.directory, *flags)
        process.send_signal(sent)
        _, err = process.communicate(timeout=60)
        self.assertEqual(process.returncode, code, err)
        self.assertEqual(starling.summary(self.directory)["status"], "interrupted")

    def test_signals_leave_a_checkpoint_and_a_code_that_says_so(self):
        for sent, code in ((signal.SIGTERM, 75), (signal.SIGUSR1, 75), (signal.SIGINT, 130)):
            shutil.rmtree(self.directory, ignore_errors=True)
            self.stopped(sent, code)
            self.assertEqual(os.path.exists(os.path.join(self.directory, "hang_report.txt")),
                             sent == signal.SIGUSR1)
            steps = starling.summary(self.directory)["steps"]
            self.assertIn("resumes after step %d of 300" % steps, self.train("--resume"))
            self.assertEqual(self.digest(), self.whole())

    def test_python_reads_a_checkpoint(self):
        self.train()
        workers = [safetensors.read(self.checkpoint(20, "worker_%d.safetensors" % worker))[0]
                   for worker in range(4)]
        average, metadata = safetensors.read(self.checkpoint(20, "average.safetensors"))
        self.assertEqual(metadata, {"format": "pt", "step": "20"})
        self.assertGreater(len(average), 1)
        for name, (dtype, shape, numbers) in average.items():
            self.assertEqual(dtype, "F32")
            own = [worker["parameters/" + name] for worker in workers]
            self.assertEqual([tensor[1] for tensor in own], [shape] * 4)
            for i, number in enumerate(numbers):
                mean = sum(tensor[2][i] for tensor in own) / 4
                self.assertAlmostEqual(number, mean, delta=1e-6 * max(1, abs(mean)))
        self.assertEqual(workers[0]["optimizer/step"][2], (20,))

    def test_export(self):
        self.train("--set=topology.name=exponential", "--set=algorithm.name=sgp")
        out = os.path.join(starling.scratch(), "model.safetensors")
        export = ["export", "--run_dir=" + self.directory, "--out=" + out]
        result = starling.run(*export, binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertRegex(result.out, "model.safetensors: 3 tensors, the average of all workers after "
                         "step 20\n")
        average = safetensors.read(out)
        self.assertEqual(average, safetensors.read(self.checkpoint(20, "average.safetensors")))
        result = starling.run(*export, "--worker=2", binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        own, _ = safetensors.read(out)
        worker, _ = safetensors.read(self.checkpoint(20, "worker_2.safetensors"))
        self.assertEqual(own, {name: worker["parameters/" + name] for name in average[0]})
        flip(self.checkpoint(20, "average.safetensors"))
        result = starling.run(*export, binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("after step 15\n", result.out)
        self.assertIn("step_000020 is passed over: ", result.err)
        for flags, code, error in (
            (["--out=x"], 2, "--run_dir is missing; export needs --run_dir=DIR "
             "--out=FILE.safetensors"),
            (["--run_dir=" + self.directory, "--out=" + out, "--worker=4"], 2,
             "--worker=4: the run has 4 workers, counted from 0"),
            (["--run_dir=/nowhere", "--out=" + out], 1,
             "there is no checkpoint in /nowhere/checkpoints to export"),
        ):
            result = starling.run("export", *flags, binary=starling.LIGHT_BINARY)
            self.assertEqual(result.code, code, result.err)
            self.assertIn("starling: " + error + "\n", result.err)


class KillsTest(unittest.TestCase):

    def test_killed_runs_go_on_to_the_same_bits_and_metrics(self):
        for seed, (setup, (processes, _)) in enumerate(kills.SETUPS.items()):
            kills.kill_and_compare(setup, points=1 if processes else 2, seed=seed, light=True)


class OldCheckpoints(unittest.TestCase):

    def test_one_that_cannot_be_removed_ends_no_run(self):
        config = starling.write(starling.QUADRATIC + "checkpoint { every_steps: 10 keep: 2 }")
        directory = os.path.join(starling.scratch(), "run")
        command = ["train", "--config=" + config, "--run_dir=" + directory]
        self.assertEqual(starling.run(*command, binary=starling.LIGHT_BINARY).code, 0)
        # Not even root can unlink a directory that has entries.
        manifest = os.path.join(directory, "checkpoints/step_000010/manifest.json")
        os.remove(manifest)
        os.makedirs(os.path.join(manifest, "busy"))
        result = starling.run(*command, "--resume", "--set=train.max_steps=40",
                              binary=starling.LIGHT_BINARY)
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("step_000010: Directory not empty; the next checkpoint tries again", result.err)
        self.assertFalse(os.path.exists(os.path.join(directory, "checkpoints/step_000020")))


if __name__ == "__main__":
    unittest.main()
