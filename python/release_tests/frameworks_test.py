"""Accelerate and Lightning with a method, against their own DDP, and resumed."""

import logging
import os
import unittest

import accelerate
import lightning
import starling.accelerate
import starling.lightning
import torch
import torch.distributed as dist
from faces import METHODS, adamw, started, told
from workers import assert_same, flat, loss, mean, net, on, train


def as_under_torchrun():
    rank = str(dist.get_rank())
    os.environ.update(RANK=rank, LOCAL_RANK=rank, WORLD_SIZE="2", GROUP_RANK="0")
    os.environ.update(MASTER_ADDR="127.0.0.1", TORCHELASTIC_RUN_ID="test", OMP_NUM_THREADS="1")


class AccelerateTest(unittest.TestCase):
    def trained(self, method, load=False, wraps_optimizer=False):
        as_under_torchrun()
        accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=2)
        model = net(seed=3 * load)
        optimizer = adamw(model)
        objects = model, optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.95)
        if wraps_optimizer:
            optimizer, schedule = accelerator.prepare(*objects[1:])
            optimizer = starling.Optimizer(model, inner=optimizer, **METHODS[method])
        elif method == "ddp":
            model, optimizer, schedule = accelerator.prepare(*objects)
        else:
            prepared = starling.accelerate.prepare(accelerator, *objects, **METHODS[method])
            model, optimizer, schedule = prepared
        if load:
            accelerator.load_state(method)
        for batch in range(8 * load, 16):
            with accelerator.accumulate(model):
                accelerator.backward(loss(model, batch))
                optimizer.step()
                schedule.step()
                optimizer.zero_grad()
            if batch == 7 and not wraps_optimizer:
                accelerator.save_state(method)
        accelerator.wait_for_everyone()
        return accelerator.unwrap_model(model)

    @on(2)
    def test_allreduce_is_its_ddp_and_every_method_resumes_exactly(self):
        ends = {method: self.trained(method) for method in ["ddp", *METHODS]}
        assert_same(ends["allreduce"], ends["ddp"])
        self.assertGreater((flat(ends["diloco"]) - mean(flat(ends["diloco"]))).abs().max(), 1e-4)
        for method in METHODS:
            with told(None):
                assert_same(self.trained(method, load=True), ends[method], 0)
                assert_same(self.trained(method, wraps_optimizer=True), ends[method])


class Lit(lightning.LightningModule):
    def __init__(self, seed):
        super().__init__()
        self.net, self.spreads = net(seed), []

    def configure_optimizers(self):
        return adamw(self)

    def training_step(self, batch, _):
        return loss(self.net, self.global_step)

    def validation_step(self, batch, _):
        self.spreads.append(float((flat(self) - mean(flat(self))).abs().max()))


class LightningTest(unittest.TestCase):
    def fitted(self, method, checkpoint=None):
        as_under_torchrun()
        logging.disable(logging.WARNING)
        keeper = lightning.pytorch.callbacks.ModelCheckpoint(
            method, "{epoch}", save_top_k=-1, enable_version_counter=False
        )
        trainer = lightning.Trainer(
            strategy=starling.lightning.Strategy(**METHODS[method]),
            accelerator="cpu",
            devices=2,
            max_epochs=2,
            callbacks=[keeper],
            logger=False,
            enable_progress_bar=False,
            enable_model_summary=False,
        )
        model, loader = Lit(seed=3 * bool(checkpoint)), torch.utils.data.DataLoader(range(8))
        trainer.fit(model, loader, loader, ckpt_path=checkpoint)
        return model

    @on(2)
    def test_it_trains_validates_the_average_and_resumes_exactly(self):
        for method in METHODS:
            wanted = mean(flat(train(*started("plain", method)[:2], range(8))))
            with told(None):
                model = self.fitted(method)
                assert_same(model, wanted)
                self.assertEqual(set(model.spreads), {0.0})
                saved = Lit.load_from_checkpoint(f"{method}/epoch=1.ckpt", seed=1)
                assert_same(saved, wanted)
                assert_same(self.fitted(method, f"{method}/epoch=0.ckpt"), model, 0)


if __name__ == "__main__":
    unittest.main()
