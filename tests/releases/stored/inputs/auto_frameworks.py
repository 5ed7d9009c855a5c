"""method="auto" in each framework, with four processes on two nodes.

Each process is a worker, except under FSDP2, where each node is one.
"""

import contextlib
import functools
import logging
from collections.abc import Callable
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
from auto_task import BATCH, OPTIMIZERS, Net, batch_of, describe_nodes, values
from fsdp2 import allow_fsdp_on_cpus
from torch.distributed.fsdp import fully_shard

NODES = 2
PER_NODE = 2
PROCESSES = NODES * PER_NODE
SAVED_AT = 15  # Under Lightning, this ends the first epoch.
STEPS = 25  # Too few remain for a review to change the choice.
EXCHANGE_STEPS = 2.5


class Model(lightning.LightningModule):
    def __init__(self, seed: int, optimizer: str, is_sharded: bool) -> None:
        super().__init__()
        self.net = Net(seed)
        self.optimizer_name = optimizer
        self.is_sharded = is_sharded

    def forward(self, rows: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": self.net(rows)}

    def configure_model(self) -> None:
        if self.is_sharded:
            fully_shard(self.net, mesh=self.device_mesh["data_parallel"])

    def training_step(self, _: object) -> Any:
        return self(batch_of(self.global_step, dist.get_rank()))

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return OPTIMIZERS[self.optimizer_name](self.parameters())


def in_trainer(model: Model, path: str, resumes: bool) -> None:
    class SaveOnce(transformers.TrainerCallback):
        def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            control.should_save = state.global_step == SAVED_AT

    sharding = {
        "fsdp": True,
        "fsdp_config": {"auto_wrap_policy": "NO_WRAP"},
        "parallelism_config": accelerate.ParallelismConfig(NODES, PER_NODE),
    }
    arguments = transformers.TrainingArguments(
        path,
        learning_rate=0.01,
        weight_decay=0.3,
        per_device_train_batch_size=BATCH,
        max_steps=STEPS,
        train_sampling_strategy="sequential",
        save_strategy="no",
        use_cpu=True,
        ddp_backend="gloo",
        ddp_find_unused_parameters=False,
        dataloader_pin_memory=False,
        disable_tqdm=True,
        **(sharding if model.is_sharded else {}),
    )
    batches = [batch_of(step, rank) for step in range(STEPS) for rank in range(PROCESSES)]
    rows = [{"rows": row} for row in torch.cat(batches)]
    trainer = starling.hf.Trainer(
        model, arguments, train_dataset=rows, callbacks=[SaveOnce()], method="auto"
    )
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(resume_from_checkpoint=resumes)


def in_accelerate(model: Model, path: str, resumes: bool) -> None:
    sharding = {}
    if model.is_sharded:
        sharding["fsdp_plugin"] = accelerate.FullyShardedDataParallelPlugin(2)
        sharding["parallelism_config"] = accelerate.ParallelismConfig(NODES, PER_NODE)
    accelerator = accelerate.Accelerator(cpu=True, **sharding)
    wrapper, optimizer = starling.accelerate.prepare(
        accelerator, model, model.configure_optimizers(), method="auto"
    )
    if resumes:
        accelerator.load_state(path)
    for step in wrapper.steps(STEPS):
        accelerator.backward(wrapper(batch_of(step, dist.get_rank()))["loss"])
        optimizer.step()
        optimizer.zero_grad()
        if step + 1 == SAVED_AT:
            accelerator.save_state(path)
    wrapper.average()


def in_lightning(model: Model, path: str, resumes: bool) -> None:
    file = f"{path}/last.ckpt"

    # ModelCheckpoint would store an absolute path.
    class SaveOnce(lightning.pytorch.callbacks.Checkpoint):
        def on_train_epoch_end(self, trainer: lightning.Trainer, _: Model) -> None:
            if trainer.global_step == SAVED_AT:
                trainer.save_checkpoint(file)

    strategy = (
        starling.lightning.ModelParallelStrategy("auto", dp_replicate_size=NODES)
        if model.is_sharded
        else starling.lightning.Strategy("auto")
    )
    trainer = lightning.Trainer(
        accelerator="cpu",
        devices=PER_NODE,
        num_nodes=NODES,
        strategy=strategy,
        max_steps=STEPS,
        callbacks=[SaveOnce()],
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
    )
    trainer.fit(model, range(SAVED_AT), ckpt_path=file if resumes else None)


def in_fabric(model: Model, path: str, resumes: bool) -> None:
    file = f"{path}/last.ckpt"
    strategy = starling.fabric.Strategy("auto")
    fabric = lightning.Fabric(
        accelerator="cpu", devices=PER_NODE, num_nodes=NODES, strategy=strategy
    )
    fabric.launch()
    module, optimizer = fabric.setup(model, model.configure_optimizers())
    (wrapper,) = strategy.models
    state = {"model": module, "optimizer": optimizer}
    if resumes:
        fabric.load(file, state)
    for step in wrapper.steps(STEPS):
        fabric.backward(module(batch_of(step, dist.get_rank()))["loss"])
        optimizer.step()
        optimizer.zero_grad()
        if step + 1 == SAVED_AT:
            fabric.save(file, state)
    wrapper.average()


# The loop, and its optimizer. The Trainer makes its own AdamW.
FRAMEWORKS: dict[str, tuple[Callable[[Model, str, bool], None], str]] = {
    "trainer": (in_trainer, "adamw"),
    "accelerate": (in_accelerate, "momentum"),
    "lightning": (in_lightning, "adamw"),
    "fabric": (in_fabric, "sgd"),
}


def train(framework: str, folder: Path, resumes: bool, is_sharded: bool = False) -> torch.Tensor:
    """Returns the final weights and buffers. Frameworks have global state, so call it only once."""
    describe_nodes(NODES)
    logging.disable(logging.WARNING)
    lightning.seed_everything(0)  # Checkpoints hold the generators, which then compress well.
    if is_sharded:
        allow_fsdp_on_cpus()
    loop, optimizer = FRAMEWORKS[framework]
    model = Model(2 if resumes else 1, optimizer, is_sharded)
    with contextlib.chdir(folder):  # The checkpoints store the paths that they are given.
        loop(model, framework, resumes)
    return values(model)


def store_framework(framework: str, folder: Path, is_sharded: bool) -> None:
    import workers
    from fake_times import pretend

    def record(resumes: bool) -> None:
        if not resumes:
            pretend(EXCHANGE_STEPS)
        end = train(framework, folder, resumes, is_sharded)
        file = folder / f"end.{framework}.{dist.get_rank()}.pt"
        if resumes:
            assert torch.equal(end, torch.load(file)), f"the resume of {framework} is not exact"
        torch.save(end, file)

    for resumes in False, True:
        workers.run(PROCESSES, functools.partial(record, resumes))


def store(folder: str) -> None:
    for framework in FRAMEWORKS:
        store_framework(framework, Path(folder), is_sharded=False)
