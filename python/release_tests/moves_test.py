"""A run moves among DDP, one job and sites, and neither its step nor its weights go back.

The loss is the weight's negative, so every step raises the weight by about the learning rate.
"""

import functools
import os
import random
import shutil
import unittest

import accelerate
import lightning
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from fake_times import pretend
from framework_jobs import as_under_torchrun
from site_jobs import sites
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader

LR = 0.01
ROWS = [{"labels": float(number)} for number in range(800)]
OPTIMIZERS = {
    "adam": torch.optim.Adam,
    "momentum": functools.partial(torch.optim.SGD, momentum=0.1),
    "stateless": torch.optim.SGD,
}
# It has each of the six moves once.
TOUR = "ddp", "job", "sites", "ddp", "sites", "job"


class Rising(lightning.LightningModule):
    def __init__(self, optimizer):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(2))
        self.inner = OPTIMIZERS[optimizer]([self.weight], LR)
        self.seen = []

    def forward(self, labels):
        self.seen.append(self.weight[0].item())
        return {"loss": -self.weight.sum()}

    def training_step(self, batch):
        return self(**batch)

    def configure_optimizers(self):
        return self.inner


def loop(net, model, wrapper, first, total):
    start = None if isinstance(net.inner, torch.optim.Adam) else first
    for _ in wrapper.steps(total, start=start) if wrapper else range(first, total):
        yield model(torch.zeros(1))["loss"]
        net.inner.step()
        net.inner.zero_grad()
    if wrapper:
        wrapper.average()


def in_torch(net, options, disk, first, total):
    model = starling.DataParallel(net, **options) if options else DistributedDataParallel(net)
    if first:
        for part, state in zip((net, net.inner), torch.load(f"{disk}/last"), strict=True):
            part.load_state_dict(state)
    for loss in loop(net, model, options and model, first, total):
        loss.backward()
    states = net.state_dict(), net.inner.state_dict()
    if dist.get_rank() == 0:
        torch.save(states, f"{disk}/last")


def in_accelerate(net, options, disk, first, total):
    accelerator = accelerate.Accelerator(cpu=True)
    if options:
        model, _ = starling.accelerate.prepare(accelerator, net, net.inner, **options)
    else:
        model, _ = accelerator.prepare(net, net.inner)
    if first:
        accelerator.load_state(disk)
    for loss in loop(net, model, options and model, first, total):
        accelerator.backward(loss)
    accelerator.save_state(disk)


def in_fabric(net, options, disk, first, total):
    strategy = starling.fabric.Strategy(**options) if options else "ddp"
    fabric = lightning.Fabric(accelerator="cpu", devices=dist.get_world_size(), strategy=strategy)
    fabric.launch()
    model, optimizer = fabric.setup(net, net.inner)
    state = {"model": model, "optimizer": optimizer}
    if first:
        fabric.load(f"{disk}/last", state)
    for loss in loop(net, model, options and strategy.models[0], first, total):
        fabric.backward(loss)
    fabric.save(f"{disk}/last", state)


def in_lightning(net, options, disk, first, total):
    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=dist.get_world_size(),
        strategy=starling.lightning.Strategy(**options) if options else "ddp",
        max_steps=total,
        barebones=True,
    )
    trainer.fit(net, DataLoader(ROWS), ckpt_path=f"{disk}/last" if first else None)
    trainer.save_checkpoint(f"{disk}/last")


def in_trainer(net, options, disk, first, total):
    arguments = transformers.TrainingArguments(
        disk,
        max_steps=total,
        lr_scheduler_type="constant",
        use_cpu=True,
        ddp_backend="gloo",
        disable_tqdm=True,
    )
    kind = starling.hf.Trainer if options else transformers.Trainer
    trainer = kind(net, arguments, None, ROWS, optimizers=(net.inner, None), **options)
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(first > 0)


def train(framework, optimizer, *arguments):
    """Returns the weight before each step, and at the end."""
    as_under_torchrun()
    pretend(exchange_steps=0.5)
    net = Rising(optimizer)
    framework(net, *arguments)
    return [*net.seen, net.weight[0].item()]


class MovesTest(unittest.TestCase):
    def run_stage(self, run, where, job, first, total, owner):
        """Only the site `owner` has the checkpoint, which each stage overwrites."""
        options = {} if where == "ddp" else {"method": "auto"}
        if where != "sites":
            run.start(str(total), 2, functools.partial(job, options, "disk", first, total))
            return run.results(str(total))
        shutil.rmtree("empty", ignore_errors=True)
        os.mkdir("empty")
        options["set"] = {"min_workers": 2}
        for site in 0, 1:
            disk = ("disk", first) if site == owner else ("empty", 0)
            at_site = options | {"site": run.folder(site)}
            run.start(f"{total}.{site}", 1, functools.partial(job, at_site, *disk, total))
        return [run.results(f"{total}.{site}")[0] for site in (0, 1)]

    def check(self, framework, optimizer):
        draw = random.Random(f"{framework.__name__} {optimizer}")
        begin = draw.randrange(len(TOUR))
        job = functools.partial(train, framework, optimizer)
        step = 0
        weight = 0
        with sites(2) as run:
            os.mkdir("disk")
            for where in *TOUR[begin:], *TOUR[: begin + 1]:
                count = draw.randint(8, 13)
                results = self.run_stage(run, where, job, step, step + count, draw.randrange(2))
                for seen in results:
                    self.assertEqual(len(seen), count + 1, (where, step))
                    # A joiner begins at the outer model, which lags by the steps in flight.
                    self.assertGreater(seen[0], weight - 6 * LR, (where, step))
                self.assertAlmostEqual(max(seen[0] for seen in results), weight, 5, (where, step))
                step += count
                weight = results[0][-1]

    def test_a_loop(self):
        for optimizer in OPTIMIZERS:
            with self.subTest(optimizer):
                self.check(in_torch, optimizer)

    def test_accelerate(self):
        self.check(in_accelerate, "adam")
        self.check(in_accelerate, "stateless")

    def test_fabric(self):
        self.check(in_fabric, "momentum")

    def test_lightning(self):
        self.check(in_lightning, "adam")

    def test_the_trainer(self):
        self.check(in_trainer, "adam")


if __name__ == "__main__":
    unittest.main()
