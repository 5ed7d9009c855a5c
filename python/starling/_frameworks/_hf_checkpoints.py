"""The checkpoints of Hugging Face's Trainer.

optimizer.pt and scheduler.pt are a plain Trainer's, with the moments of process 0. starling_N.pt
holds what else process N needs.
"""

import os
from typing import Any

import torch
import transformers

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._frameworks import _worker_files
from starling._loop._handle import without_record

TRAINER_STATE = "trainer_state.json"  # The Trainer writes it last.
_OPTIMIZER = "optimizer.pt"
_SCHEDULER = "scheduler.pt"


def save(trainer: transformers.Trainer, optimizer: torch.optim.Optimizer, folder: str) -> None:
    """Saves the optimizer and the scheduler of a model that is not sharded."""
    args = trainer.args
    assert trainer.lr_scheduler is not None
    os.makedirs(folder, exist_ok=True)
    state = optimizer.state_dict()
    scheduler = trainer.lr_scheduler.state_dict()
    content = {"optimizer": state, "scheduler": scheduler, "global_step": trainer.state.global_step}
    if args.process_index == 0 and "state" in state and not args.save_on_each_node:
        content |= {"optimizer": {**state, "state": {}}, "lacks_moments": True}
    elif not args.should_save and (replica := _worker_files.of_replica(state)):
        first = args.process_index - args.local_process_index if args.save_on_each_node else 0
        content = {**replica, "first": first}
    with _worker_files.replacing(_worker_files.in_folder(folder, args.process_index), content):
        if args.should_save:
            torch.save(without_record(state), os.path.join(folder, _OPTIMIZER))
            torch.save(scheduler, os.path.join(folder, _SCHEDULER))


def _read(folder: str, rank: int) -> dict[str, Any] | None:
    file = _worker_files.in_folder(folder, rank)
    content = _worker_files.read_worker_state(file)
    if content is None:  # A run with fewer processes has saved it, or a plain Trainer.
        return _read(folder, 0) if rank > 0 else None
    if _worker_files.is_of_replica(content):
        of_first = _read(folder, content["first"]) if content["first"] < rank else None
        if of_first is not None:
            _worker_files.restore_replica(file, content, of_first)
        return of_first
    if content.get("lacks_moments"):
        plain = _worker_files.read_worker_state(os.path.join(folder, _OPTIMIZER))
        if plain is None:
            raise ConfigError(f"{folder} lacks {_OPTIMIZER}, which holds the optimizer's moments")
        content["optimizer"]["state"] = plain["state"]
    return content


def load(trainer: transformers.Trainer, optimizer: torch.optim.Optimizer, folder: str) -> bool:
    """Restores what `save` has written. Returns False if the checkpoint has no such files."""
    rank = trainer.args.process_index
    content = _read(folder, rank)
    if content is None:
        return False
    step = saved_step(folder)
    worker_step = content.get("global_step", step)
    if worker_step != step:
        mismatch = _worker_files.describe_steps(
            _worker_files.in_folder(folder, rank), [worker_step], [step]
        )
        raise ConfigError(f"{mismatch}. Resume from another checkpoint, or delete starling_*.pt")
    optimizer.load_state_dict(content["optimizer"])
    assert trainer.lr_scheduler is not None
    trainer.lr_scheduler.load_state_dict(content["scheduler"])
    return True


def saved_step(folder: str) -> int:
    return transformers.TrainerState.load_from_json(os.path.join(folder, TRAINER_STATE)).global_step


def load_scheduler(trainer: transformers.Trainer, folder: str) -> None:
    assert trainer.lr_scheduler is not None
    state = _worker_files.read_worker_state(os.path.join(folder, _SCHEDULER))
    if state is not None:
        trainer.lr_scheduler.load_state_dict(state)
    elif trainer.args.process_index == 0:
        _warnings.warn(
            f"{folder} holds only the model, so the optimizer and its schedule begin anew, as "
            "under a plain Trainer"
        )
