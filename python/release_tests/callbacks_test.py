"""Lightning's hooks that save or end a run, and moving averages."""

import os
import unittest

import lightning
import starling.lightning
import torch
import torch.distributed as dist
from apis import adamw, told
from framework_jobs import as_under_torchrun
from lightning.pytorch.callbacks import LambdaCallback
from workers import assert_same, flat, loss, mean, net, on


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = net()
        self.after_steps = []

    def training_step(self, step):
        return loss(self.net, step)

    def validation_step(self, _):
        self.net[0].bias.data.clamp_(max=0)  # as an embedding with max_norm edits its rows

    def on_train_batch_end(self, *_):
        self.after_steps.append(mean(flat(self)))
        self.own = flat(self)

    def on_save_checkpoint(self, checkpoint):
        checkpoint["exported"] = flat(self).clone()

    def on_train_end(self):
        self.at_end = flat(self).clone()

    def configure_optimizers(self):
        return adamw(self)


def fitted(*callbacks, validates=False, **settings):
    as_under_torchrun()
    os.environ["LOCAL_RANK"] = str(dist.get_rank())
    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=2,
        strategy=starling.lightning.Strategy("methods/diloco"),
        callbacks=list(callbacks),
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
        **{"max_epochs": 1, **settings},
    )
    module = Module()
    trainer.fit(module, range(4), range(1) if validates else None)
    return module, torch.load(trainer.checkpoint_callback.best_model_path)


class LightningTest(unittest.TestCase):
    @on(2)
    def test_hooks_that_save_or_end_see_the_average(self):
        module, checkpoint = fitted()
        assert_same(checkpoint["exported"], module.after_steps[-1])
        assert_same(module.at_end, module.after_steps[-1])

    @on(2)
    def test_only_the_last_update_ends_with_the_average(self):
        def record(trainer, module, *_):
            are_equal.append(flat(module).equal(mean(flat(module))))

        for settings, batches in [
            ({"max_epochs": 2}, 8),
            ({"max_epochs": 2, "limit_train_batches": 3}, 6),
            ({"max_epochs": -1, "max_steps": 5}, 5),
        ]:
            are_equal = []
            module, _ = fitted(LambdaCallback(on_train_batch_end=record), **settings)
            self.assertEqual(are_equal, [False] * (batches - 1) + [True])
            assert_same(module.own, module, 0)

    @on(2)
    def test_an_edit_that_would_be_lost_is_refused(self):
        def halve(trainer, module, *_):
            module.net[0].weight.data *= 0.5

        for hook in "on_validation_end", "on_save_checkpoint":
            with self.assertRaisesRegex(starling.ConfigError, "would be lost.* on_train_batch_end"):
                fitted(LambdaCallback(**{hook: halve}), validates=True, max_epochs=2)

    @on(2)
    def test_weights_that_are_swapped_in_for_a_validation_do_not_stay(self):
        def swap(trainer, module):
            for parameter, other in zip(module.parameters(), spare.parameters(), strict=True):
                values = parameter.detach().clone()
                parameter.data.copy_(other)
                other.data.copy_(values)

        spare = net(seed=5)
        swaps = LambdaCallback(on_validation_start=swap, on_validation_end=swap)
        options = {"validates": True, "max_epochs": 2, "num_sanity_val_steps": 0}
        assert_same(fitted(swaps, **options)[0].own, fitted(**options)[0].own, 0)

    @on(2)
    def test_a_hook_that_averages_while_it_saves_leaves_the_final_average(self):
        def average(trainer, *_):
            trainer.strategy.starling.average()

        module, _ = fitted(LambdaCallback(on_save_checkpoint=average))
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
            module, _ = fitted(LambdaCallback(on_train_end=load_own))
        self.assertEqual(set(module.net[0].bias.tolist()), {0.5})


if __name__ == "__main__":
    unittest.main()
