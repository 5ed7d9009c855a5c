"""DiLoCo with two workers of two shards in each framework, saved between two outer steps."""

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
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from small_task import net, uniform
from torch.distributed.checkpoint.state_dict import StateDictOptions, get_model_state_dict
from torch.distributed.fsdp import fully_shard

WORKERS = 2
SHARDS = 2
PROCESSES = WORKERS * SHARDS
BATCH = 4
STEPS = 5
SAVED_AT = 3
ROWS = uniform(random.Random(0), (STEPS * PROCESSES * BATCH, 9))
METHOD = {"method": "methods/diloco", "set": {"mixing.every_steps": 2}}


class Model(lightning.LightningModule):
    def __init__(self, seed: int) -> None:
        super().__init__()
        self.net = net(seed)[1:]

    def forward(self, rows: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (self.net(rows[:, :6]) - rows[:, 6:]).square().mean()}

    def configure_model(self) -> None:
        fully_shard(self.net, mesh=self.device_mesh["data_parallel"])

    def training_step(self, _: object) -> Any:
        return self(batch_of(self.global_step))

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.AdamW(self.parameters(), 0.01)


def batch_of(step: int) -> torch.Tensor:
    return ROWS.split(BATCH)[step * PROCESSES + dist.get_rank()]


def allow_fsdp_on_cpus() -> None:
    """Accelerate drops its FSDP plug-in on CPUs, although torch's FSDP2 runs there."""
    original = accelerate.state.AcceleratorState.__init__

    def init(state: Any, *arguments: Any, **options: Any) -> None:
        original(state, *arguments, **options)
        if plugin := options.get("fsdp_plugin"):
            state.fsdp_plugin = plugin
            state.distributed_type = accelerate.DistributedType.FSDP
            accelerate.PartialState().distributed_type = state.distributed_type

    accelerate.state.AcceleratorState.__init__ = init


def in_trainer(model: Model, resumes: bool) -> None:
    class SaveOnce(transformers.TrainerCallback):
        def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            control.should_save = state.global_step == SAVED_AT

    arguments = transformers.TrainingArguments(
        "trainer",
        learning_rate=0.01,
        per_device_train_batch_size=BATCH,
        max_steps=STEPS,
        train_sampling_strategy="sequential",
        save_strategy="no",
        fsdp=True,
        fsdp_config={"auto_wrap_policy": "NO_WRAP"},
        parallelism_config=accelerate.ParallelismConfig(WORKERS, SHARDS),
        use_cpu=True,
        ddp_backend="gloo",
        dataloader_pin_memory=False,
        disable_tqdm=True,
    )
    rows = [{"rows": row} for row in ROWS]
    trainer = starling.hf.Trainer(model, arguments, None, rows, callbacks=[SaveOnce()], **METHOD)
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(resume_from_checkpoint=resumes)


def in_accelerate(model: Model, resumes: bool) -> None:
    accelerator = accelerate.Accelerator(
        cpu=True,
        fsdp_plugin=accelerate.FullyShardedDataParallelPlugin(2),
        parallelism_config=accelerate.ParallelismConfig(WORKERS, SHARDS),
    )
    adamw = model.configure_optimizers()
    sharded, optimizer = starling.accelerate.prepare(accelerator, model, adamw, **METHOD)
    if resumes:
        accelerator.load_state("accelerate")
    for step in sharded.steps(STEPS):
        accelerator.backward(sharded(batch_of(step))["loss"])
        optimizer.step()
        optimizer.zero_grad()
        if step + 1 == SAVED_AT:
            accelerator.save_state("accelerate")
    sharded.average()


def in_lightning(model: Model, resumes: bool) -> None:
    file = "lightning/last.ckpt"

    # ModelCheckpoint would store an absolute path.
    class SaveOnce(lightning.pytorch.callbacks.Checkpoint):
        def on_train_epoch_end(self, trainer: lightning.Trainer, _: Model) -> None:
            if trainer.global_step == SAVED_AT:
                trainer.save_checkpoint(file)

    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=PROCESSES,
        strategy=starling.lightning.ModelParallelStrategy(dp_replicate_size=WORKERS, **METHOD),
        max_steps=STEPS,
        callbacks=[SaveOnce()],
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
    )
    trainer.fit(model, range(SAVED_AT), ckpt_path=file if resumes else None)


FRAMEWORKS = {"trainer": in_trainer, "accelerate": in_accelerate, "lightning": in_lightning}


def train(framework: str, folder: Path, resumes: bool) -> torch.Tensor:
    """Returns the final weights. Frameworks have global state, so call it only once."""
    # By these, the frameworks see that torchrun has started the processes.
    os.environ.update(RANK=str(dist.get_rank()), WORLD_SIZE=str(PROCESSES), GROUP_RANK="0")
    os.environ.update(MASTER_ADDR="127.0.0.1", TORCHELASTIC_RUN_ID="stored", OMP_NUM_THREADS="1")
    logging.disable(logging.WARNING)
    allow_fsdp_on_cpus()
    model = Model(seed=2 if resumes else 1)
    with contextlib.chdir(folder):  # The checkpoints store the paths that they are given.
        FRAMEWORKS[framework](model, resumes)
    whole = get_model_state_dict(model, options=StateDictOptions(full_state_dict=True))
    return torch.cat([tensor.flatten() for tensor in whole.values()])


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
            workers.run(PROCESSES, functools.partial(record, framework, resumes))
