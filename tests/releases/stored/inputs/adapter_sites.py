"""The Trainer with LoRA at two sites, whose checkpoints record a digest of the base model."""

import contextlib
import functools
import logging
import os
import random
from pathlib import Path
from typing import Any

import peft
import starling.hf
import torch
import transformers
from small_task import net, uniform, values

STEPS = 5
SAVED_AT = 3
ROWS = uniform(random.Random(0), (16, 9))


class Model(torch.nn.Module):
    def __init__(self, seed: int) -> None:
        super().__init__()
        self.net = net(seed)[1:]

    def forward(self, rows: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (self.net(rows[:, :6]) - rows[:, 6:]).square().mean()}


class SaveOnce(transformers.TrainerCallback):
    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        control.should_save = state.global_step == SAVED_AT


def train(number: int, site: str, folder: Path, resumes: bool, base_seed: int = 1) -> torch.Tensor:
    """Returns the final weights."""
    os.environ.update(RANK="0", WORLD_SIZE="1", MASTER_ADDR="127.0.0.1", OMP_NUM_THREADS="1")
    logging.disable(logging.WARNING)
    torch.manual_seed(resumes)
    model = peft.get_peft_model(Model(base_seed), peft.LoraConfig(r=2, target_modules=["net.1"]))
    site = os.path.abspath(site)
    with contextlib.chdir(folder):  # The Trainer stores the path that it is given.
        arguments = transformers.TrainingArguments(
            f"site{number}",
            learning_rate=0.01,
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
            train_dataset=[{"rows": row} for row in ROWS.chunk(2)[number]],
            callbacks=[SaveOnce()],
            method="methods/diloco",
            set={"mixing.every_steps": 2, "min_workers": 2},
            site=site,
            own_sampler=True,
        )
        trainer.remove_callback(transformers.PrinterCallback)
        trainer.train(resume_from_checkpoint=resumes)
    return values(model)


def at_both_sites(folder: Path, resumes: bool) -> list[torch.Tensor]:
    """The sites' folders are new, as after the loss of their store."""
    import site_jobs

    with site_jobs.sites(2) as sites:
        for number in 0, 1:
            job = functools.partial(train, number, sites.folder(number), folder, resumes)
            sites.start(str(number), 1, job)
        return [sites.results(str(number))[0] for number in (0, 1)]


def store(folder: str) -> None:
    ends = at_both_sites(Path(folder), resumes=False)
    torch.testing.assert_close(at_both_sites(Path(folder), resumes=True), ends, rtol=0, atol=0)
    torch.save(ends, f"{folder}/ends.pt")
