"""Which processes form which worker, and how they agree on what they train."""

import copy
import os
import secrets
import time
from collections.abc import Callable
from typing import Any, TypeVar

import torch
import torch.distributed as dist

from starling._errors import ConfigError, RunError
from starling._gpu import _device

_T = TypeVar("_T")


def ranks_of(group: Any) -> list[int]:
    """Returns the global ranks of a process group or a device mesh."""
    if isinstance(group, dist.ProcessGroup):
        return list(dist.distributed_c10d.get_process_group_ranks(group))
    if hasattr(group, "mesh"):
        return list(group.mesh.flatten().tolist())
    raise ConfigError(
        f"group is the ProcessGroup or DeviceMesh that this process belongs to, not {group!r}"
    )


def gather(make: Callable[[], _T], device: torch.device) -> list[_T]:
    """Returns what `make` returns in each process. If it raises in one, this raises in all."""
    failure, answers = None, [(None, None)] * dist.get_world_size()
    try:
        own: tuple[Any, Any] = (make(), None)
    except Exception as error:
        failure, own = error, (None, str(error))
    try:
        with _device.current(device):  # NCCL takes the current GPU, which DDP scripts need not set.
            dist.all_gather_object(answers, own)
    except RuntimeError as error:
        raise failure or RunError(
            f"not every process has reached the call that starts Starling: {error}"
        ) from error
    if failure is not None:
        raise failure
    for rank, (_, text) in enumerate(answers):
        if text is not None:
            raise ConfigError(f"rank {rank}: {text}")
    values: list[Any] = [value for value, _ in answers]
    return values


class Team:
    """The processes of a job, as workers. Making one is a collective call.

    A worker is one process or a group of them. Processes at the same position in their groups form
    a lane, and mix with each other only.
    """

    def __init__(self, group: Any, device: torch.device) -> None:
        if not (dist.is_available() and dist.is_initialized()):
            raise ConfigError(
                "Starling needs torch.distributed: start the script with torchrun, and "
                "call init_process_group() first"
            )
        self.rank: int = dist.get_rank()
        self._device = device
        answers = gather(
            lambda: (
                (self.rank,) if group is None else tuple(ranks_of(group)),
                int(os.environ.get("LOCAL_WORLD_SIZE", dist.get_world_size())),
                secrets.token_hex(8),
                time.time_ns(),
                _device.is_gpu(device),
            ),
            device,
        )
        workers = sorted({ranks for ranks, *_ in answers})
        if (
            sorted(rank for ranks in workers for rank in ranks) != list(range(len(answers)))
            or any(rank not in answer[0] for rank, answer in enumerate(answers))
            or len(set(map(len, workers))) > 1
        ):
            raise ConfigError(
                "each process must give the group that it belongs to, and the groups must be "
                f"disjoint and of one size; they have the ranks {', '.join(map(str, workers))}"
            )
        self.own_ranks: tuple[int, ...] = answers[self.rank][0]
        self.workers = len(workers)
        self.worker = workers.index(self.own_ranks)
        self.position = self.own_ranks.index(self.rank)
        self.lanes: list[tuple[int, ...]] = list(zip(*workers, strict=True))  # ranks by worker
        self.lane = self.lanes[self.position]
        # Rank 0's machine stands for all, so that all make the same plan.
        _, processes_per_node, self.token, self.started, _ = answers[0]
        self.has_gpus = any(on_gpu for *_, on_gpu in answers)
        self.has_cpus = not all(on_gpu for *_, on_gpu in answers)  # gloo can connect both kinds.
        self.workers_per_node = max(1, min(self.workers, processes_per_node // len(self.lanes)))

    def for_trial(self) -> "Team":
        """Returns the team as worker 0 of at least two sees it, for a plan that sends nothing."""
        team = copy.copy(self)
        vars(team).update(workers=max(self.workers, 2), worker=0, rank=-1)  # Rank 0 would rehearse.
        return team

    def name(self, worker: int) -> str:
        """Returns what messages call the process of `worker` in this lane."""
        rank = self.lane[worker]
        return f"worker {worker}" + (f" (rank {rank})" if len(self.lanes) > 1 else "")

    def agree(self, describe: Callable[[], dict[str, Any]]) -> None:
        """Raises in all processes unless `describe` returns the same in those of each lane."""
        answers = gather(describe, self._device)
        for lane in self.lanes:
            for worker, rank in enumerate(lane):
                for what, value in answers[rank].items():
                    if value != answers[lane[0]][what]:
                        raise ConfigError(f"worker {worker} and worker 0 differ in {what}")
        if any(answer["the method"] != answers[0]["the method"] for answer in answers):
            raise ConfigError("the processes of a group differ in the method")
