"""Which processes form which worker, and how they agree on what they train."""

import copy
import datetime
import os
import secrets
import time
import weakref
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import torch
import torch.distributed as dist

from starling import _torch_internals
from starling._comm._store import JobStore
from starling._comm._terms import Agreement, Term
from starling._errors import ConfigError, RunError
from starling._gpu import _device

_T = TypeVar("_T")

_starling_groups: "weakref.WeakSet[Any]" = weakref.WeakSet()


def groups_of_script() -> list[Any]:
    return [group for group in _torch_internals.process_groups() if group not in _starling_groups]


def ranks_of(group: Any) -> list[int]:
    """Returns the global ranks of a process group or a device mesh."""
    if isinstance(group, dist.ProcessGroup):
        return list(dist.distributed_c10d.get_process_group_ranks(group))
    if hasattr(group, "mesh"):
        return list(group.mesh.flatten().tolist())
    raise ConfigError(
        f"group is the ProcessGroup or DeviceMesh that this process belongs to, not {group!r}"
    )


def gather(make: Callable[[], _T], device: torch.device, among: Any = None) -> list[_T]:
    """Returns what `make` returns in each process. If it raises in one, this raises in all."""
    ranks = ranks_of(among) if among else range(dist.get_world_size())
    failure, answers = None, [(None, None)] * len(ranks)
    try:
        own: tuple[Any, Any] = (make(), None)
    except Exception as error:
        failure, own = error, (None, str(error))
    try:
        with _device.current(device):  # NCCL takes the current GPU, which DDP scripts need not set.
            dist.all_gather_object(answers, own, among)
    except RuntimeError as error:
        raise failure or RunError(
            f"not every process has reached the call that starts Starling: {error}"
        ) from error
    if failure is not None:
        raise failure
    for rank, (_, text) in zip(ranks, answers, strict=True):
        if text is not None:
            raise ConfigError(f"rank {rank}: {text}")
    values: list[Any] = [value for value, _ in answers]
    return values


class WorkerMesh:
    """The processes of a job, or those `among` which it mixes, as workers.

    Making one is a collective call. A worker is one process or a group of them. Processes at the
    same position in their groups form a lane, and mix with each other only.
    """

    def __init__(self, group: Any, device: torch.device, among: Any = None) -> None:
        if not (dist.is_available() and dist.is_initialized()):
            raise ConfigError(
                "Starling needs torch.distributed: start the script with torchrun, and "
                "call init_process_group() first"
            )
        self.rank: int = dist.get_rank()
        self.ranks = ranks_of(among) if among else list(range(dist.get_world_size()))
        self.is_first, self.is_whole_job = self.rank == self.ranks[0], among is None
        self._device, self._among, self._names_used = device, among, 0
        answers = gather(
            lambda: (
                (self.rank,) if group is None else tuple(ranks_of(group)),
                int(os.environ.get("LOCAL_WORLD_SIZE", dist.get_world_size())),
                secrets.token_hex(8),
                time.time_ns(),
                _device.is_gpu(device),
            ),
            device,
            among,
        )
        ranks_by_process = {
            rank: answer[0] for rank, answer in zip(self.ranks, answers, strict=True)
        }
        workers = sorted({ranks for ranks, *_ in answers})
        if (
            sorted(rank for ranks in workers for rank in ranks) != sorted(self.ranks)
            or any(rank not in ranks for rank, ranks in ranks_by_process.items())
            or len(set(map(len, workers))) > 1
        ):
            raise ConfigError(
                "each process must give the group that it belongs to, and the groups must be "
                f"disjoint and of one size; they have the ranks {', '.join(map(str, workers))}"
                + f", and process_group has {self.ranks}"
                * (among is not None)
            )
        self.own_ranks: tuple[int, ...] = ranks_by_process[self.rank]
        self.workers = len(workers)
        self.worker = workers.index(self.own_ranks)
        self.rank_in_worker = self.own_ranks.index(self.rank)
        self.peer_groups: list[tuple[int, ...]] = list(
            zip(*workers, strict=True)
        )  # ranks by worker
        self.peer_ranks = self.peer_groups[self.rank_in_worker]
        # The first one's machine stands for all, so that all make the same plan.
        _, processes_per_node, self.token, self.started, _ = answers[0]
        self.has_gpus = any(on_gpu for *_, on_gpu in answers)
        self.has_cpus = not all(on_gpu for *_, on_gpu in answers)  # gloo can connect both kinds.
        if among is not None:
            nodes = [rank // processes_per_node for rank in self.ranks]
            processes_per_node = nodes.count(nodes[0])
        self.workers_per_node = max(
            1, min(self.workers, processes_per_node // len(self.peer_groups))
        )

    def for_trial(self) -> "WorkerMesh":
        """Returns the team as worker 0 of at least two sees it, for a plan that sends nothing."""
        mesh = copy.copy(self)
        vars(mesh).update(workers=max(self.workers, 2), worker=0, is_first=False)  # That rehearses.
        return mesh

    def new_group(
        self, members: Sequence[int], timeout: datetime.timedelta, backend: str | None
    ) -> Any:
        """Connects some workers of this lane. All processes of the team call it."""
        self._names_used += 1
        peer_groups = [
            [peer_ranks[worker] for worker in members] for peer_ranks in self.peer_groups
        ]
        if self.is_whole_job:
            group = [dist.new_group(ranks, timeout, backend) for ranks in peer_groups][
                self.rank_in_worker
            ]
        else:
            name, ranks = (
                f"{self.token}-{self.rank_in_worker}-{self._names_used}",
                peer_groups[self.rank_in_worker],
            )
            group = _torch_internals.new_group_among(ranks, name, timeout, backend)
        if self.worker in members:
            _starling_groups.add(group)
        return group

    def job_store(self) -> JobStore:
        """Returns the part of the job's store that all processes of the mesh share."""
        return JobStore(f"starling/{self.token}")

    def new_worker_store(self) -> JobStore:
        """Returns an unused part of the store for this worker. All processes must call it."""
        self._names_used += 1
        return self.job_store().scoped(f"worker {self.worker}/{self._names_used}")

    def name(self, worker: int) -> str:
        """Returns what messages call the process of `worker` in this lane."""
        rank = self.peer_ranks[worker]
        return f"worker {worker}" + (
            f" (rank {rank})" if rank != worker or self.peer_groups[1:] else ""
        )

    def gather(self, make: Callable[[], _T]) -> list[_T]:
        return gather(make, self._device, self._among)

    def agree(self, describe: Callable[[], Agreement]) -> None:
        """Raises in all processes unless `describe` returns the same in those of each lane."""
        answers = dict(zip(self.ranks, self.gather(describe), strict=True))
        for peer_ranks in self.peer_groups:
            for worker, rank in enumerate(peer_ranks):
                for term, value in answers[rank].items():
                    if value != answers[peer_ranks[0]][term]:
                        raise ConfigError(
                            f"worker {worker} and worker 0 differ in {term.description}"
                        )
        if len({answer[Term.METHOD] for answer in answers.values()}) > 1:
            raise ConfigError("the processes of a group differ in the method")
