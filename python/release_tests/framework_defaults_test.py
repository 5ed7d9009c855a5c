"""Common options and hooks of the frameworks, under local steps and idle steps."""

import datetime
import unittest
from unittest import mock

import lightning
import starling.fabric
import starling.lightning
import torch
import transformers
from apis import told
from fake_times import pretend
from framework_jobs import Job, Model, as_under_torchrun
from framework_site_cases import TRAINERS, at_both, in_each
from lightning.pytorch.callbacks import ModelCheckpoint, Timer
from site_jobs import sites
from torch.utils.data import DataLoader
from workers import mean, on


def fit(model, **settings):
    as_under_torchrun()
    strategy = starling.lightning.Strategy("methods/diloco", set={"mixing.every_steps": 10})
    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=2,
        strategy=strategy,
        max_steps=60,
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
        **settings,
    )
    trainer.fit(model, DataLoader([*range(36)] * 4))
    return trainer


class SitesTest(unittest.TestCase):
    @in_each(*TRAINERS)
    def test_hooks_that_read_gradients_survive_idle_steps(self, framework, run):
        def job(site, options):
            norms = []

            def record(*_, **__):
                norms.append(training.model.w.grad.norm().item())

            def on_step(*_):
                if framework == "lightning":
                    self.assertIsNotNone(training.model.w.grad)
                if len(norms) == 1:
                    training.model.sgd.register_step_pre_hook(lambda *_: record())

            pretend(exchange_steps=0.5, slowness=3 if site else 1)
            Model.on_before_optimizer_step = record
            transformers.DefaultFlowCallback.on_pre_optimizer_step = record
            clipping = {"gradient_clip_val": 0.5, "gradient_clip_algorithm": "value"}
            settings = clipping if framework == "lightning" else {}
            training = Job(f"disk{site}", 30, options | {"method": "auto"}, on_step, settings)
            trained = len(training.run(framework)["batches"])
            self.assertEqual(len(norms), 2 * trained - 1)
            self.assertGreater(min(norms), 0)
            return trained

        fast, slow = at_both(run, "job", job, (1, 1))
        self.assertLess(slow, fast)

    def test_fabric_weighs_a_site_by_the_loader_that_it_trains_on(self):
        def job(site, options):
            as_under_torchrun()
            options["set"]["mixing.every_steps"] = 2
            strategy = starling.fabric.Strategy("methods/diloco", own_sampler=True, **options)
            fabric = lightning.Fabric(accelerator="cpu", devices=1, strategy=strategy)
            fabric.launch()
            loaders = DataLoader(range(36), 8), DataLoader(range(36), 1 + 2 * site)
            batches = iter(fabric.setup_dataloaders(*loaders)[1])
            net = Model()
            model, optimizer = fabric.setup(net, net.sgd)
            for _ in strategy.models[0].steps(2):
                fabric.backward(model(next(batches))["loss"])
                optimizer.step()
            return strategy.models[0].contributions

        with sites(2) as run:
            self.assertEqual(at_both(run, "job", job, (1, 1))[0], {0: 0.25, 1: 0.75})


class LightningTest(unittest.TestCase):
    @on(2)
    def test_max_time_stops_all_workers_without_a_collective_in_each_step(self):
        model = Model()
        with mock.patch.object(Timer, "time_elapsed", lambda *_: model.global_step), told(None):
            steps = fit(model, max_time={"seconds": 24}).global_step
        self.assertTrue(24 <= steps <= 32, steps)
        self.assertEqual(mean(torch.tensor(float(steps))), steps)

    @on(2)
    def test_any_other_collective_in_each_step_is_named(self):
        class Deadline(Timer):
            pass

        hour = datetime.timedelta(hours=1)
        with told("train_time_interval makes the workers wait"):
            fit(Model(), callbacks=[ModelCheckpoint(train_time_interval=hour)])
        with told("the collective in Deadline._check_time_remaining()"):
            fit(Model(), callbacks=[Deadline(hour)])

    @on(2)
    def test_a_checkpoint_keeps_tied_weights_tied(self):
        model = Model()
        model.tied = model.w
        saved = torch.load(fit(model).checkpoint_callback.best_model_path)["state_dict"]
        self.assertEqual(saved["w"].data_ptr(), saved["tied"].data_ptr())
        self.assertTrue(saved["w"].equal(model.w))


if __name__ == "__main__":
    unittest.main()
