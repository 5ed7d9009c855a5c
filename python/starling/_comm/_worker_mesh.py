"""The grouping of a job's ranks into workers, and the check that their settings agree."""

import copy
import datetime
import secrets
import time
import weakref
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, TypeVar, cast

import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _device
from starling._comm import _nodes
from starling._comm._store import JobStore
from starling._comm._terms import Agreement, Term

if TYPE_CHECKING:
    from torch.distributed.device_mesh import DeviceMesh

_T = TypeVar("_T")

_starling_groups: "weakref.WeakSet[dist.ProcessGroup]" = weakref.WeakSet()


def groups_of_script() -> list["dist.ProcessGroup"]:
    return [group for group in _torch_internals.process_groups() if group not in _starling_groups]


def check_distributed() -> None:
    if not (dist.is_available() and dist.is_initialized()):
        raise ConfigError(
            "Starling needs torch.distributed: start the script with torchrun, and "
            "call init_process_group() first"
        )


def ranks_of(group: object) -> list[int]:
    """Returns the global ranks of a process group or a device mesh."""
    if isinstance(group, dist.ProcessGroup):
        return list(dist.distributed_c10d.get_process_group_ranks(group))
    if hasattr(group, "mesh"):
        return list(group.mesh.flatten().tolist())
    raise ConfigError(
        f"group is the ProcessGroup or DeviceMesh that this process belongs to, not {group!r}"
    )


def gather(
    make: Callable[[], _T], device: torch.device, among: "dist.ProcessGroup | None" = None
) -> list[_T]:
    """Returns what `make` returns in each process. If it raises in one, this raises in all."""
    ranks = ranks_of(among) if among else range(dist.get_world_size())
    failure: Exception | None = None
    answer: tuple[_T | None, str | None]  # a value, or the text of an error
    try:
        answer = (make(), None)
    except Exception as error:
        failure = error
        answer = (None, str(error))
    answers: list[tuple[_T | None, str | None]] = [(None, None)] * len(ranks)
    try:
        with _device.current(device):  # NCCL takes the current GPU, which DDP scripts need not set.
            dist.all_gather_object(answers, answer, among)
    except RuntimeError as error:
        raise failure or RunError(
            f"not every process has reached the call that starts Starling: {error}"
        ) from error
    if failure is not None:
        raise failure
    for rank, (_, text) in zip(ranks, answers, strict=True):
        if text is not None:
            raise ConfigError(f"rank {rank}: {text}")
    return cast("list[_T]", [value for value, _ in answers])


class _ProcessInfo(NamedTuple):
    """What each process reports to the others when they construct a mesh."""

    worker_ranks: tuple[int, ...]
    place: _nodes.ProcessLocation
    token: str  # random; that of the first process identifies the mesh
    started: int  # in ns since the epoch
    on_gpu: bool


class WorkerMesh:
    """The job's ranks, or those of the process group `among`, arranged as a grid of workers.

    A worker is one process or a `group` of them. Processes with the same rank in their workers are
    peers, and mix only with each other. All processes must construct the mesh together.
    """

    def __init__(
        self,
        group: "dist.ProcessGroup | DeviceMesh | None",
        device: torch.device,
        among: "dist.ProcessGroup | None" = None,
        are_replicas: bool = False,
    ) -> None:
        """With `are_replicas` the processes belong to one worker, so messages give their ranks."""
        check_distributed()
        self._are_replicas = are_replicas
        self.rank: int = dist.get_rank()
        self.ranks = ranks_of(among) if among else list(range(dist.get_world_size()))
        self.is_first = self.rank == self.ranks[0]
        self.is_whole_job = among is None
        self._device = device
        self._among = among
        self._names_used = 0

        def describe_process() -> _ProcessInfo:
            return _ProcessInfo(
                worker_ranks=(self.rank,) if group is None else tuple(ranks_of(group)),
                place=_nodes.ProcessLocation.of_process(),
                token=secrets.token_hex(8),
                started=time.time_ns(),
                on_gpu=_device.is_gpu(device),
            )

        processes = gather(describe_process, device, among)
        ranks_by_process = {
            rank: process.worker_ranks for rank, process in zip(self.ranks, processes, strict=True)
        }
        workers = sorted(set(ranks_by_process.values()))
        if (
            sorted(rank for ranks in workers for rank in ranks) != sorted(self.ranks)
            or any(rank not in ranks for rank, ranks in ranks_by_process.items())
            or len(set(map(len, workers))) > 1
        ):
            message = (
                "each process must give the group that it belongs to, and the groups must be "
                f"disjoint and of one size; they have the ranks {', '.join(map(str, workers))}"
            )
            if among is not None:
                message += f", and process_group has {self.ranks}"
            raise ConfigError(message)
        self.worker_ranks: tuple[int, ...] = ranks_by_process[self.rank]
        self.workers = len(workers)
        self.worker = workers.index(self.worker_ranks)
        self.rank_in_worker = self.worker_ranks.index(self.rank)
        # peer_groups[rank_in_worker][worker] is a global rank.
        self.peer_groups: list[tuple[int, ...]] = list(zip(*workers, strict=True))
        self.peer_ranks = self.peer_groups[self.rank_in_worker]
        self.token = processes[0].token
        self.started = processes[0].started
        # Both can be true, because gloo connects processes of either kind.
        self.has_gpus = any(process.on_gpu for process in processes)
        self.has_cpus = not all(process.on_gpu for process in processes)
        places = {rank: one.place for rank, one in zip(self.ranks, processes, strict=True)}
        self.are_nodes_declared = processes[0].place.processes > 0  # by LOCAL_WORLD_SIZE
        self.workers_per_node = max(
            1, min(self.workers, self._processes_per_node(places) // len(self.peer_groups))
        )
        self.machines = _nodes.ranks_by_node(places)  # the ranks of each
        own_node = next(set(node) for node in self.machines if self.rank in node)
        self.remote_workers = frozenset(
            worker for worker, rank in enumerate(self.peer_ranks) if rank not in own_node
        )
        own_place = places[self.rank]
        self.processes_on_node = own_place.processes or [*places.values()].count(own_place)

    def _processes_per_node(self, places: dict[int, _nodes.ProcessLocation]) -> int:
        if not self.are_nodes_declared:
            return _nodes.consecutive_ranks_per_node(places)
        # All use the first process's number, so that they make the same plan.
        declared = places[self.ranks[0]].processes
        nodes = [rank // declared for rank in self.ranks]
        return nodes.count(nodes[0])

    def for_trial(self) -> "WorkerMesh":
        """Returns the mesh as worker 0 of at least two sees it, for a plan that sends nothing."""
        mesh = copy.copy(self)
        mesh.workers = max(self.workers, 2)
        mesh.worker = 0
        mesh.is_first = False  # The first process would make a dry run of the communication.
        return mesh

    def new_group(
        self, members: Sequence[int], timeout: datetime.timedelta, backend: str | None
    ) -> "dist.ProcessGroup":
        """Creates a process group of this process's peers in the workers `members`.

        All processes of the mesh must call it, but only members may use the result.
        """
        self._names_used += 1
        peer_groups = [
            [peer_ranks[worker] for worker in members] for peer_ranks in self.peer_groups
        ]
        if self.is_whole_job:
            groups = [dist.new_group(ranks, timeout, backend) for ranks in peer_groups]
            group = cast("dist.ProcessGroup", groups[self.rank_in_worker])
        else:
            name = f"{self.token}-{self.rank_in_worker}-{self._names_used}"
            ranks = peer_groups[self.rank_in_worker]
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
        """Returns how error messages refer to this process's peer in `worker`."""
        rank = self.peer_ranks[worker]
        if self._are_replicas:
            return f"rank {rank}"
        if rank != worker or len(self.worker_ranks) > 1:
            return f"worker {worker} (rank {rank})"
        return f"worker {worker}"

    def gather(self, make: Callable[[], _T]) -> list[_T]:
        return gather(make, self._device, self._among)

    def check_agreement(self, describe: Callable[[], Agreement]) -> None:
        """Raises in all processes unless `describe` returns the same within each peer group."""
        answers = dict(zip(self.ranks, self.gather(describe), strict=True))
        for peer_ranks in self.peer_groups:
            for worker, rank in enumerate(peer_ranks):
                for term, value in answers[rank].items():
                    if value != answers[peer_ranks[0]][term]:
                        raise ConfigError(f"worker {worker} and worker 0 differ in {term.value}")
        if len({answer[Term.METHOD] for answer in answers.values()}) > 1:
            raise ConfigError("the processes of a group differ in the method")
