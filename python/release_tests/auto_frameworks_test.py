"""method="auto" in each framework: DDP's bits first, and then the recipe between two nodes."""

import os
import unittest

import apis
import lightning
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from fake_times import pretend_waits
from framework_jobs import EVALUATES, Job, as_under_torchrun
from staged_jobs import count_models, flat_gradient, history, on_nodes_of, replaying, wide_net
from workers import assert_same, flat, loss, on

CHANGE = 2 * EVALUATES  # Lightning saves when it evaluates.
STEPS = 4 * EVALUATES


def job(disk, total=STEPS, options=None, **more):
    on_nodes_of(2)
    pretend_waits(0)
    options = {"method": "auto", **(options or {})}
    return Job(disk, total, options, examples=32, shuffle=False, keeps_outer_step=True, **more)


def stop_after(steps):
    def after_step(job, api):
        if job.step() + 1 == steps:
            api.should_stop(True)

    return after_step


class FrameworksTest(unittest.TestCase):
    def check_change(self, framework):
        """Returns the end of a run, whose nodes are equal up to the change and differ after it."""

        def after_step(job, api):
            models.append(count_models(job.model))
            histories.append(api.history)

        models = []
        histories = []
        end = job("whole", options=replaying(CHANGE), after_step=after_step).run(framework)
        self.assertEqual(models[: CHANGE + 1], CHANGE * [1] + [2])
        self.assertEqual(histories[-1], history(CHANGE))
        return end

    def check_resumes(self, framework, end):
        for steps in CHANGE - EVALUATES, CHANGE, CHANGE + EVALUATES:
            disk = f"disk{steps}"
            if framework in ("trainer", "lightning"):
                job(disk, steps, replaying(CHANGE)).run(framework)
            else:
                job(disk, STEPS, replaying(CHANGE), after_step=stop_after(steps)).run(framework)
            resumed = job(disk, options=replaying(CHANGE)).run(framework)
            self.assertEqual(min(resumed["batches"]), steps)
            assert_same(resumed["w"], end["w"], 0)

    @on(4)
    def test_the_quantized_recipe_keeps_one_model_in_each_framework(self):
        def after_step(job, api):
            self.assertEqual(count_models(job.model), 1)

        options = {"method": "methods/quantized_allreduce"}
        for framework in "trainer", "lightning", "accelerate", "fabric":
            job(framework, EVALUATES, options, after_step=after_step).run(framework)

    @on(4)
    def test_trainer(self):
        assert_same(job("a").run("trainer")["w"], job("b", is_plain=True).run("trainer")["w"], 0)
        self.check_resumes("trainer", self.check_change("trainer"))

    @on(4)
    def test_lightning(self):
        plain = job("b", is_plain=True).run("lightning")
        assert_same(job("a").run("lightning")["w"], plain["w"], 0)
        self.check_resumes("lightning", self.check_change("lightning"))

    @on(4)
    def test_accelerate(self):
        self.check_resumes("accelerate", self.check_change("accelerate"))

    @on(4)
    def test_fabric(self):
        self.check_resumes("fabric", self.check_change("fabric"))


class TwoOptimizers(lightning.LightningModule):
    """Each half of its network has a backward pass and a step of its own, as in a GAN."""

    def __init__(self):
        super().__init__()
        self.automatic_optimization = False
        self.net = wide_net()

    def training_step(self, _, step):
        for optimizer in self.optimizers():
            with optimizer.toggle_model():
                optimizer.zero_grad()
                self.manual_backward(loss(self.net, step))
                optimizer.step()

    def configure_optimizers(self):
        return [apis.adamw(self.net[:2]), apis.adamw(self.net[2:])]


class ManualOptimizationTest(unittest.TestCase):
    def trained(self, strategy):
        as_under_torchrun()
        module = TwoOptimizers()
        trainer = lightning.Trainer(
            accelerator="cpu",
            devices=dist.get_world_size(),
            strategy=strategy,
            max_epochs=1,
            barebones=True,
        )
        trainer.fit(module, [torch.zeros(1)] * 7)
        return module

    @on(2)
    def test_two_optimizers_get_ddps_bits(self):
        expected = self.trained("ddp_find_unused_parameters_true")
        found = self.trained(starling.lightning.Strategy("auto", find_unused_parameters=True))
        assert_same(found, expected, 0)

    @on(4)
    def test_they_follow_the_change(self):
        on_nodes_of(2)
        options = {"find_unused_parameters": True, **replaying(3)}
        strategy = starling.lightning.Strategy("auto", **options)
        self.assertEqual(count_models(self.trained(strategy)), 1)


class OneOptimizer(lightning.LightningModule):
    """Records the norm of each gradient, as a script that logs it does."""

    def __init__(self):
        super().__init__()
        self.net = wide_net()
        self.norms = []

    def training_step(self, _, step):
        return loss(self.net, step)

    def on_before_optimizer_step(self, _):
        self.norms.append(float(flat_gradient(self).norm()))

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)


class MixedPrecisionTest(unittest.TestCase):
    @on(2)
    def test_lightning_unscales_and_clips_under_local_steps(self):
        def trained(strategy):
            as_under_torchrun()
            module = OneOptimizer()
            scaler = torch.amp.GradScaler("cpu", init_scale=64)
            precision = lightning.pytorch.plugins.MixedPrecision("16-mixed", "cpu", scaler)
            options = {"plugins": precision, "gradient_clip_val": 0.01, "barebones": True}
            trainer = lightning.Trainer(
                accelerator="cpu", devices=2, strategy=strategy, max_epochs=1, **options
            )
            trainer.fit(module, [torch.zeros(1)] * 3)
            return module

        module = trained(starling.lightning.Strategy("diloco"))
        self.assertTrue(all(0.01 < norm < 16 for norm in module.norms), module.norms)
        moved = (flat(module) - flat(wide_net())).norm()
        self.assertTrue(0 < moved <= 3 * 0.1 * 0.01, moved)


def language_trainer(folder, steps, **options):
    """Its examples have unequal numbers of tokens, which the Trainer counts over all processes."""
    as_under_torchrun()
    torch.manual_seed(0)
    config = transformers.GPT2Config(vocab_size=32, n_positions=8, n_embd=16, n_layer=1, n_head=2)
    model = transformers.GPT2LMHeadModel(config)
    rows = []
    for number, tokens in enumerate(torch.randint(32, (64, 8))):
        rows.append(
            {"input_ids": tokens, "labels": tokens.where(torch.arange(8) > number % 5, -100)}
        )
    arguments = transformers.TrainingArguments(
        folder,
        per_device_train_batch_size=2,
        gradient_accumulation_steps=2,
        max_steps=steps,
        learning_rate=0.01,
        save_steps=2,
        use_cpu=True,
        ddp_backend="gloo",
        disable_tqdm=True,
    )
    kind = starling.hf.Trainer if options else transformers.Trainer
    trainer = kind(model, arguments, train_dataset=rows, **options)
    trainer.remove_callback(transformers.PrinterCallback)
    return trainer


class LanguageModelTest(unittest.TestCase):
    @on(4)
    def test_the_trainer_has_ddps_bits_and_its_checkpoints_open_under_ddp(self):
        plain = language_trainer("plain", 4)
        plain.train()
        ours = language_trainer("ours", 4, method="auto")
        with apis.told(None):
            ours.train()
        assert_same(ours.model, plain.model, 0)
        sizes = [
            os.path.getsize(f"ours/checkpoint-2/{name}")
            for name in ("optimizer.pt", "starling_3.pt")
        ]
        self.assertLess(sizes[1], sizes[0] / 5)
        resumed = language_trainer("resumed", 4)
        resumed.train("ours/checkpoint-2")
        assert_same(resumed.model, plain.model, 1e-5)

    @on(4)
    def test_after_the_change_it_counts_tokens_only_inside_a_node(self):
        def reduce(tensor, *arguments, group=None, **options):
            sizes.add(dist.get_world_size(group))
            return all_reduce(tensor, *arguments, group=group, **options)

        on_nodes_of(2)
        sizes = set()
        all_reduce = dist.all_reduce
        dist.all_reduce = reduce
        trainer = language_trainer("ours", CHANGE + 3, method="auto", **replaying(CHANGE))
        trainer.train()
        self.assertFalse(trainer.args.average_tokens_across_devices)
        self.assertIn(2, sizes)
        self.assertEqual(count_models(trainer.model), 1)


if __name__ == "__main__":
    unittest.main()
