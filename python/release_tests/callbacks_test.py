"""Lightning's hooks that save or end a run, moving averages, and edits of frozen weights."""

import os
import unittest

import lightning
import starling.lightning
import torch
import torch.distributed as dist
from apis import adamw, told, wrap
from framework_jobs import as_under_torchrun
from workers import assert_same, flat, loss, mean, net, on


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = net()
        self.after_steps = []

    def training_step(self, step):
        return loss(self.net, step)

    def on_train_batch_end(self, *_):
        self.after_steps.append(mean(flat(self)))

    def on_save_checkpoint(self, checkpoint):
        checkpoint["exported"] = flat(self).clone()

    def on_train_end(self):
        self.at_end = flat(self).clone()

    def configure_optimizers(self):
        return adamw(self)


def fitted(*callbacks):
    as_under_torchrun()
    os.environ["LOCAL_RANK"] = str(dist.get_rank())
    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=2,
        strategy=starling.lightning.Strategy("methods/diloco"),
        max_epochs=1,
        callbacks=list(callbacks),
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
    )
    module = Module()
    trainer.fit(module, range(4))
    return module, torch.load(trainer.checkpoint_callback.best_model_path)


class LightningTest(unittest.TestCase):
    @on(2)
    def test_hooks_that_save_or_end_see_the_average(self):
        module, checkpoint = fitted()
        assert_same(checkpoint["exported"], module.after_steps[-1])
        assert_same(module.at_end, module.after_steps[-1])

    @on(2)
    def test_a_hook_that_averages_while_it_saves_leaves_the_final_average(self):
        def average(trainer, *_):
            trainer.strategy.starling.average()

        module, _ = fitted(lightning.pytorch.callbacks.LambdaCallback(on_save_checkpoint=average))
        assert_same(module, module.after_steps[-1])

    @on(2)
    def test_a_weight_average_is_that_of_the_workers_mean(self):
        module, checkpoint = fitted(lightning.pytorch.callbacks.WeightAveraging())
        expected = torch.stack(module.after_steps).mean(0)
        assert_same(module, expected, 1e-7)
        module.load_state_dict(checkpoint["state_dict"])
        assert_same(module, expected, 1e-7)

    @on(2)
    def test_weights_that_a_callback_loads_at_the_end_are_averaged(self):
        def load_own(trainer, module):
            module.net[0].bias.data.fill_(trainer.global_rank)

        with told("so they were averaged again"):
            module, _ = fitted(lightning.pytorch.callbacks.LambdaCallback(on_train_end=load_own))
        self.assertEqual(set(module.net[0].bias.tolist()), {0.5})


class FrozenTest(unittest.TestCase):
    @on(2)
    def test_only_changes_that_differ_between_workers_are_named(self):
        for change, words in (1, None), (dist.get_rank(), "0.bias differs between workers"):
            model = net()
            model[0].requires_grad_(False)
            loop = wrap("Optimizer", model, adamw(model), "gossip")
            loss(model, 0).backward()
            loop.optimizer.step()
            model[0].bias.data += change
            with told(words):
                loop.api.average()


if __name__ == "__main__":
    unittest.main()
