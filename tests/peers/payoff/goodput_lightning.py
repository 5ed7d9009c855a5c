"""The job of goodput.py under Lightning."""

import lightning
import starling.lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from torch.utils.data import DataLoader

from tests.peers.payoff.goodput_job import BATCH, MarkedNet, SiteJob


class _Module(lightning.LightningModule):
    """Trains the net, and tells its job of each optimizer step."""

    def __init__(self, net: MarkedNet) -> None:
        super().__init__()
        self.net = net

    def training_step(self, batch) -> torch.Tensor:
        return self.net(**batch)["loss"]

    def validation_step(self, batch) -> None:
        self.net(**batch)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), lr=1)

    def on_before_optimizer_step(self, optimizer) -> None:
        self.net.job.before_update(self.trainer.strategy.model)

    def optimizer_step(self, *arguments) -> None:
        step = self.global_step
        super().optimizer_step(*arguments)
        self.net.job.after_update(step + 1)


class Job(SiteJob):
    """Trains with starling.lightning.Strategy."""

    def train(self, net: MarkedNet) -> object:
        case = self.case
        args = self.args
        strategy = "ddp"
        if case.method:
            strategy = starling.lightning.Strategy(case.method, **self.starling_options())
        trainer = lightning.Trainer(
            strategy=strategy,
            accelerator="cpu",
            devices=args.processes,
            max_steps=case.total_steps,
            accumulate_grad_batches=args.accumulate,
            val_check_interval=args.eval_every * args.accumulate,
            check_val_every_n_epoch=None,
            callbacks=[ModelCheckpoint(f"out{self.site}", save_on_train_epoch_end=False)],
            limit_val_batches=int(case.evaluates),
            num_sanity_val_steps=0,
            logger=False,
            enable_progress_bar=False,
        )
        examples = self.dataset(2 * case.total_steps * BATCH * args.accumulate)
        loader = DataLoader(examples, self.batch, shuffle=True)
        trainer.fit(_Module(net), loader, DataLoader(self.dataset(1)))
        return trainer
