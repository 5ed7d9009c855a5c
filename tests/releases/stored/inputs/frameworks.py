"""DiLoCo with two workers in each framework, saved between two outer steps."""

import contextlib
import functools
import logging
import os
import random
from pathlib import Path
from typing import Any

import accelerate
import lightning
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from small_task import net, uniform, values
from torch.utils.data import DataLoader

WORKERS = 2
BATCH = 8
STEPS = 11
SAVED_AT = 6  # This ends the first epoch.
ROWS = uniform(random.Random(0), (SAVED_AT * WORKERS * BATCH, 9))
METHOD = {"method": "methods/diloco", "set": {"mixing.every_steps": 4}}


class Model(lightning.LightningModule):
    def __init__(self, seed: int) -> None:
        super().__init__()
        self.net = net(seed)
        self.adamw = torch.optim.AdamW(self.parameters(), 0.01)
        self.schedule = torch.optim.lr_scheduler.ExponentialLR(self.adamw, 0.95)

    def forward(self, rows: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (self.net(rows[:, :6]) - rows[:, 6:]).square().mean()}

    def training_step(self, batch: torch.Tensor) -> Any:
        # With max_steps, Lightning repeats a batch of its loader on resuming, also under DDP.
        return self(batch_of(self.global_step))

    def configure_optimizers(self) -> Any:
        return [self.adamw], [{"scheduler": self.schedule, "interval": "step"}]


def own_rows() -> torch.Tensor:
    return ROWS.chunk(WORKERS)[dist.get_rank()]


def batch_of(step: int) -> torch.Tensor:
    return own_rows().split(BATCH)[step % SAVED_AT]


def in_trainer(model: Model, resumes: bool) -> None:
    class SaveOnce(transformers.TrainerCallback):
        def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            control.should_save = state.global_step == SAVED_AT

    arguments = transformers.TrainingArguments(
        "trainer",
        per_device_train_batch_size=BATCH,
        max_steps=STEPS,
        train_sampling_strategy="sequential",
        save_strategy="no",
        use_cpu=True,
        ddp_backend="gloo",
        ddp_find_unused_parameters=False,
        disable_tqdm=True,
    )
    trainer = starling.hf.Trainer(
        model,
        arguments,
        train_dataset=[{"rows": row} for row in ROWS],
        optimizers=(model.adamw, model.schedule),
        callbacks=[SaveOnce()],
        **METHOD,
    )
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(resume_from_checkpoint=resumes)


def in_accelerate(model: Model, resumes: bool) -> None:
    accelerator = accelerate.Accelerator(cpu=True)
    wrapper, optimizer = starling.accelerate.prepare(accelerator, model, model.adamw, **METHOD)
    accelerator.register_for_checkpointing(model.schedule)
    if resumes:
        accelerator.load_state("accelerate")
    for step in range(SAVED_AT if resumes else 0, STEPS):
        accelerator.backward(wrapper(batch_of(step))["loss"])
        optimizer.step()
        optimizer.zero_grad()
        model.schedule.step()
        if step + 1 == SAVED_AT:
            accelerator.save_state("accelerate")
    wrapper.average()


def in_lightning(model: Model, resumes: bool) -> None:
    file = "lightning/last.ckpt"

    # ModelCheckpoint would store an absolute path.
    class SaveOnce(lightning.pytorch.callbacks.Checkpoint):
        def on_train_epoch_end(self, trainer: lightning.Trainer, _: Model) -> None:
            if trainer.global_step == SAVED_AT:
                trainer.save_checkpoint(file)

    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=WORKERS,
        strategy=starling.lightning.Strategy(**METHOD),
        max_steps=STEPS,
        callbacks=[SaveOnce()],
        use_distributed_sampler=False,
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
    )
    trainer.fit(model, DataLoader(own_rows(), BATCH), ckpt_path=file if resumes else None)


def in_fabric(model: Model, resumes: bool) -> None:
    file = "fabric/last.ckpt"
    strategy = starling.fabric.Strategy(**METHOD)
    fabric = lightning.Fabric(accelerator="cpu", devices=WORKERS, strategy=strategy)
    fabric.launch()
    wrapper, optimizer = fabric.setup(model, model.adamw)
    state = {"model": wrapper, "optimizer": optimizer, "schedule": model.schedule}
    if resumes:
        fabric.load(file, state)
    for step in range(SAVED_AT if resumes else 0, STEPS):
        fabric.backward(wrapper(batch_of(step))["loss"])
        optimizer.step()
        optimizer.zero_grad()
        model.schedule.step()
        if step + 1 == SAVED_AT:
            fabric.save(file, state)
    strategy.models[0].average()


FRAMEWORKS = {
    "trainer": in_trainer,
    "accelerate": in_accelerate,
    "lightning": in_lightning,
    "fabric": in_fabric,
}


def train(framework: str, folder: Path, resumes: bool) -> torch.Tensor:
    """Returns the final weights and buffers. Frameworks have global state, so call it only once."""
    # By these, the frameworks see that torchrun has started the processes.
    os.environ.update(RANK=str(dist.get_rank()), WORLD_SIZE=str(WORKERS), GROUP_RANK="0")
    os.environ.update(MASTER_ADDR="127.0.0.1", TORCHELASTIC_RUN_ID="stored", OMP_NUM_THREADS="1")
    logging.disable(logging.WARNING)
    model = Model(seed=2 if resumes else 1)
    with contextlib.chdir(folder):  # The Trainer stores the path that it is given.
        FRAMEWORKS[framework](model, resumes)
    return values(model)


def store(folder: str) -> None:
    import workers

    def record(framework: str, resumes: bool) -> None:
        end = train(framework, Path(folder), resumes)
        file = f"{folder}/end.{framework}.{dist.get_rank()}.pt"
        if resumes:
            assert torch.equal(end, torch.load(file)), f"the resume of {framework} is not exact"
        torch.save(end, file)

    for framework in FRAMEWORKS:
        for resumes in False, True:
            workers.run(WORKERS, functools.partial(record, framework, resumes))
