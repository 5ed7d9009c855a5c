"""What the frameworks evaluate, send, log and resume from in a run that nobody watches."""

import functools
import os
import unittest
import warnings
from pathlib import Path
from unittest import mock

import accelerate
import apis  # noqa: F401 (It finds `workers`.)
import lightning
import starling.accelerate
import torch
from fake_times import pretend
from framework_jobs import EVALUATES, Job, Model, as_under_torchrun
from framework_site_cases import TRAINERS, at_both, in_each
from site_jobs import sites
from starling._frameworks._hf_checkpoint_choice import CheckpointChoice
from starling._method.engine._session import Session
from workers import assert_same, flat, mean, net, on, train


def auto(interval, options=()):
    pretend(exchange_steps=0.5)
    options = dict(options)
    settings = {"mixing.every_steps": interval}
    return options | {"method": "auto", "set": options.get("set", {}) | settings}


def counting_averages():
    real = Session.average_weights
    return mock.patch.object(Session, "average_weights", autospec=True, side_effect=real)


class AverageTest(unittest.TestCase):
    @in_each(*TRAINERS)
    def test_sites_evaluate_a_new_model_each_time(self, framework, run):
        def evaluated(site, options):
            return Job(f"disk{site}", 24, auto(20, options)).run(framework)["evaluated"]

        first, second = at_both(run, "job", evaluated, (1, 1))
        self.assertEqual(len({tuple(weights.tolist()) for weights in first.values()}), len(first))
        for step in range(EVALUATES, 25, EVALUATES):
            assert_same(first[step], second[step], 0)

    @on(2)
    def test_a_loop_gets_the_average_unless_a_whole_interval_has_passed(self):
        model = starling.DataParallel(net(), **auto(8))
        optimizer = apis.adamw(model)
        is_average = {}
        for step in model.steps(40):
            true_average = mean(flat(train(model, optimizer, [step])))
            if step in (9, 12, 15, 23):
                with model.averaged():
                    is_average[step] = torch.allclose(flat(model), true_average)
        self.assertEqual(is_average, {9: False, 12: True, 15: True, 23: False})

    @on(2)
    def test_the_last_evaluation_the_checkpoint_and_the_end_share_one(self):
        for framework in TRAINERS:
            with counting_averages() as average_weights:
                seen = Job(framework, 8, auto(2), examples=32).run(framework)
            self.assertEqual(average_weights.call_count, 1, framework)
            assert_same(seen["evaluated"][8], seen["w"], 0)

    @on(2)
    def test_an_edit_in_one_worker_is_averaged_anew(self):
        model = starling.DataParallel(net(), **auto(2))
        train(model, apis.adamw(model))
        with model.averaged():
            pass
        next(model.parameters()).data.add_(0.01 * model.worker)
        expected = mean(flat(model))
        model.average()
        assert_same(model, expected)


class Stream(torch.utils.data.IterableDataset):
    def __iter__(self):
        return iter(range(12))


class LogTest(unittest.TestCase):
    @on(2)
    def test_the_trainers_has_the_metrics(self):
        logs = Job("disk", 8, auto(2)).run("trainer")["logs"]
        self.assertEqual([row for row in logs if "loss" in row][-1]["starling/weight/1"], 0.5)

    @on(2)
    def test_lightnings_has_them_and_a_stream_averages_only_at_its_end(self):
        as_under_torchrun()
        trainer = lightning.Trainer(
            accelerator="cpu",
            devices=2,
            strategy=starling.lightning.Strategy(**auto(2)),
            logger=lightning.pytorch.loggers.CSVLogger(".", version=0),
            log_every_n_steps=4,
            val_check_interval=4,
            max_epochs=1,
            enable_progress_bar=False,
        )
        with counting_averages() as average_weights:
            trainer.fit(Model(), *2 * [torch.utils.data.DataLoader(Stream())])
        self.assertEqual(average_weights.call_count, 1)
        if trainer.is_global_zero:
            header, *rows = Path(trainer.logger.log_dir, "metrics.csv").read_text().splitlines()
            self.assertIn("starling/norm/1", header)
            self.assertEqual(len(rows), 3)

    @on(2)
    def test_accelerates_has_them(self):
        as_under_torchrun()
        accelerator = accelerate.Accelerator(cpu=True)
        accelerator.trackers = [tracker := mock.Mock()]
        starling.accelerate.prepare(accelerator, net(), **auto(2))
        accelerator.log({"loss": 1}, step=3)
        if accelerator.is_main_process:
            values = {"loss": 1, "starling/members": 2, "starling/bytes_sent": 0}
            tracker.log.assert_called_once_with(values, step=3)


class CheckpointTest(unittest.TestCase):
    def test_an_unreadable_one_is_skipped_and_kept(self):
        def train(framework, steps, site, options):
            settings = {"save_steps": 3, "save_total_limit": 2} if framework == "trainer" else {}
            options["steps_per_epoch"] = 4
            with warnings.catch_warnings(record=True) as caught:
                seen = Job(f"disk{site}", steps, options, settings=settings).run(framework)
            return seen["w"], [str(one.message) for one in caught]

        for framework, file, kept in [
            ("trainer", "checkpoint-12/optimizer.pt", "unreadable-checkpoint-12.1/optimizer.pt"),
            ("lightning", "last.ckpt", "unreadable-last.ckpt.1"),
        ]:
            with self.subTest(framework), sites(2) as run:
                at_both(run, "first", functools.partial(train, framework, 12))
                os.truncate(f"disk1/{file}", 100)
                healthy, damaged = at_both(run, "second", functools.partial(train, framework, 24))
                assert_same(healthy[0], damaged[0], 0)
                self.assertIn(f"{file} cannot be read", " ".join(damaged[1]))
                self.assertEqual(os.path.getsize(f"disk1/{kept}"), 100)

    @on(1)
    def test_one_whose_last_save_did_not_finish_is_skipped(self):
        for step in 3, 6:
            os.mkdir(f"checkpoint-{step}")
            Path(f"checkpoint-{step}/trainer_state.json").write_text("{}")
        Path("checkpoint-6/starling_1.pt.pending").touch()
        with apis.told("checkpoint-6 did not finish"):
            self.assertEqual(CheckpointChoice("checkpoint-6").usable, "checkpoint-3")


if __name__ == "__main__":
    unittest.main()
