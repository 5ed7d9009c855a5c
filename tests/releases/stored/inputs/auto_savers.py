"""The manual's ways to save and load a model, its optimizers and their schedulers."""

from typing import Any

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint import state_dict
from torch.distributed.checkpoint.state_dict_saver import AsyncCheckpointerType


class Each:
    """Calls torch.save in each process."""

    is_exact = True  # whether the resumed run is the uninterrupted one

    def __init__(self, model: torch.nn.Module, optimizers: list[Any], schedules: list[Any]) -> None:
        self.model = model
        self.optimizers = optimizers
        self.schedules = schedules
        self.parts = [model, *optimizers, *schedules]

    def save(self, path: str) -> None:
        torch.save([part.state_dict() for part in self.parts], f"{path}.{dist.get_rank()}.pt")

    def load(self, path: str) -> None:
        self.load_file(f"{path}.{dist.get_rank()}.pt")

    def load_file(self, file: str) -> None:
        for part, state in zip(self.parts, torch.load(file), strict=True):
            part.load_state_dict(state)


class RankZero(Each):
    is_exact = False

    def save(self, path: str) -> None:
        if dist.get_rank() == 0:
            super().save(path)

    def load(self, path: str) -> None:
        self.load_file(f"{path}.0.pt")


class Distributed(Each):
    options = state_dict.StateDictOptions()

    def state(self) -> dict[str, Any]:
        model, optimizer = state_dict.get_state_dict(
            self.model, self.optimizers, options=self.options
        )
        schedules = [schedule.state_dict() for schedule in self.schedules]
        return {"model": model, "optimizer": optimizer, "schedules": schedules}

    def set_state(self, state: dict[str, Any]) -> None:
        state_dict.set_state_dict(
            self.model,
            self.optimizers,
            model_state_dict=state["model"],
            optim_state_dict=state["optimizer"],
            options=self.options,
        )
        for schedule, saved in zip(self.schedules, state["schedules"], strict=True):
            schedule.load_state_dict(saved)

    def save(self, path: str) -> None:
        dcp.save(self.state(), checkpoint_id=path)

    def load(self, path: str) -> None:
        state = self.state()
        dcp.load(state, checkpoint_id=path)
        self.set_state(state)


class Flattened(Distributed):
    options = state_dict.StateDictOptions(flatten_optimizer_state_dict=True)


class OwnPlanner(Distributed):
    class Planner(dcp.DefaultSavePlanner):
        pass

    def save(self, path: str) -> None:
        dcp.save(self.state(), checkpoint_id=path, planner=self.Planner())


class InThread(Distributed):
    place = AsyncCheckpointerType.THREAD

    def save(self, path: str) -> None:
        saved: Any = dcp.async_save(
            self.state(), checkpoint_id=path, async_checkpointer_type=self.place
        )
        saved.result()


class InProcess(InThread):
    place = AsyncCheckpointerType.PROCESS


class Gathered(Distributed):
    """Gathers the shards of FSDP2 on rank 0, which calls torch.save."""

    is_exact = False
    options = state_dict.StateDictOptions(full_state_dict=True, cpu_offload=True)

    def save(self, path: str) -> None:
        state = self.state()
        if dist.get_rank() == 0:
            torch.save(state, f"{path}.pt")

    def load(self, path: str) -> None:
        self.set_state(torch.load(f"{path}.pt"))
