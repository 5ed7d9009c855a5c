"""Splits, labels and streams of dataset "python", in whole runs."""

import unittest

from tests import starling
from tests.modules.plain_loop import Case, Habit, config, digests, exported, flags

STREAM = Habit(data="Shuffled(%d + %d)")


class DataTest(Case):
    def test_splits_that_each_expression_draws_do_not_overlap(self):
        settings = (
            "model.config.net=nn.Linear(60, 2)",
            "dataset.config.train=part(0)",
            "dataset.config.test=part(1)",
            "optimizer.config.lr=20",
            "train.max_steps=20",
        )
        result, run = self.train(None, *settings)
        self.assertNotIn("overlap", result.err)
        self.assertLess(starling.summary(run)["eval_accuracy"], 0.75)  # the labels are noise
        result, _ = self.train(None, *settings, "dataset.config.align_splits=false")
        self.assertRegex(result.err, r"the splits overlap: \d+ of 20 test examples are also in")

    def test_a_large_loss_diverges_only_if_it_grows(self):
        prices = (
            "model.config.net=nn.Linear(5, 1)",
            "train.dtype=F64",
            "train.max_steps=20",
            "model.config.loss=lambda net, x, y: (net(x) - 1.5e6).square().mean()",
        )
        self.assertEqual(starling.summary(self.train(None, *prices)[1])["status"], "done")
        _, run = starling.train(config(), *flags((*prices, "optimizer.config.lr=10")))
        self.assertEqual(starling.summary(run)["status"], "diverged")

    def test_validation_examples_do_not_overlap_the_training_windows(self):
        result, _ = self.train(
            None,
            "model.config.net=bigrams()",
            "dataset.config.train=windows()",
            "dataset.config.test=padded(4, 1)",
            "dataset.config.validation_share=0.1",
        )
        self.assertIn("examples: 173 training, 20 validation", result.err)
        self.assertIn("sliding windows", result.err)

    def test_labels_are_read_from_the_examples_if_a_partition_needs_them(self):
        result, run = self.train(
            None,
            "dataset.config.train=list(points(5000, 1))",
            "workers=2",
            "partition.name=dirichlet",
        )
        self.assertIn("5000 training, 0 validation, 13 test; 3 classes", result.err)
        self.assertIsNotNone(starling.summary(run)["eval_accuracy"])

    def test_random_data_are_the_same_on_threads_and_processes_and_after_a_resume(self):
        habits = {"stream": STREAM, "jittered": Habit(data="Jittered() or (%d, %d)")}
        threads = self.train(habits, "workers=2")[1]
        processes = self.train(habits, "--np=2")[1]
        self.assertEqual(digests(threads, habits), digests(processes, habits))
        self.assert_resumes(habits, "workers=2")

    def test_tensors_are_gathered_to_the_batches_of_their_examples(self):
        nested = "Subset(Subset(pixels(%d + 9, %d), torch.arange(2, 19)), [-1, *range(15)])"
        arms = {}
        for kind in ("pixels", "points"):  # Bytes are gathered by torch, and floats without it.
            data = nested.replace("pixels", kind)
            arms[kind] = Habit("Wrapping(5, 3)", data)
            listed = f"(lambda data: [data[i] for i in range(16)])({data})"
            arms[kind + "_listed"] = Habit("Wrapping(5, 3)", listed)
        found = digests(self.train(arms, "workers=2", "train.global_batch_size=6")[1], arms)
        for kind in ("pixels", "points"):
            self.assertEqual(found[kind], found[kind + "_listed"])

    def test_built_in_models_take_bytes_and_columns_as_their_floats(self):
        def digest(data, groups="[0, 1] * 8"):
            _, run = self.train(
                None,
                'model={name: "mlp"}',
                "workers=2",
                "partition.name=natural",
                f"dataset.config.train={data}",
                f"dataset.config.test={data}",
                f"dataset.config.group_by=list({groups})",
            )
            return starling.summary(run)["state_digest"]

        scaled = "list(((x.double() / 255).float(), y) for x, y in pixels(16, 1))"
        self.assertEqual(digest("pixels(16, 1)"), digest(scaled))
        self.assertEqual(digest("Table(points(16, 1))", "train['writer']"), digest("points(16, 1)"))

    def test_workers_share_an_endless_stream(self):
        result, run = self.train(
            None,
            "model.config.net=Summing()",
            "workers=4",
            "dataset.config.train=numbered()",
            "train.max_steps=30",
        )
        self.assertIn("examples: a stream for training", result.err)
        for worker in range(4):
            self.assertEqual(
                exported(run, f"--worker={worker}")["total"],
                sum(n for n in range(30 * 16) if n // 4 % 4 == worker),
            )

    def test_a_stream_has_epochs_and_no_other_partition(self):
        settings = ("dataset.config.train=Shuffled(32)", "train.epochs=2", "train.max_steps=99")
        self.assertIn("4 steps of 16 examples", self.train(None, *settings)[0].err)
        result, _ = starling.train(config(), *flags((*settings, "partition.name=dirichlet")))
        self.assertEqual(result.code, 2)
        self.assertIn("the training examples are a stream", result.err)


if __name__ == "__main__":
    unittest.main()
