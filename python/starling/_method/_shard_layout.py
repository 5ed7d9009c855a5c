"""How the processes of a worker hold its model."""

from collections.abc import Sequence
from typing import NamedTuple

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling._base import _torch_internals
from starling._comm._worker_mesh import WorkerMesh, ranks_of
from starling._model._parameters import Parameters, is_sharded, local


def unwrapped_name(name: str) -> str:
    """Returns a tensor's name without wrappers such as DDP, which only some sites have."""
    return _torch_internals.without_wrappers(name)


def rows_of(tensor: torch.Tensor, part: int, parts: int) -> range:
    """Cuts the first axis as FSDP2 does. A scalar counts as one row."""
    count = tensor.shape[0] if tensor.dim() else 1
    size = -(-count // parts)
    return range(count)[size * part : size * (part + 1)]


class Rows(NamedTuple):
    """A range of a tensor's rows. `values` is None if another process holds them."""

    numbers: range
    values: torch.Tensor | None

    def select(self, numbers: range) -> torch.Tensor:
        assert self.values is not None
        first = numbers.start - self.numbers.start
        return torch.atleast_1d(self.values)[first : first + len(numbers)]

    def within(self, numbers: range) -> "Rows":
        start = max(self.numbers.start, numbers.start)
        stop = min(self.numbers.stop, numbers.stop)
        overlap = range(start, stop)
        return Rows(overlap, self.select(overlap) if overlap and self.values is not None else None)


class ShardLayout:
    """How a worker's ranks shard or replicate the model (DDP, FSDP2, HSDP).

    All of the worker's processes find the same layout.
    """

    def __init__(
        self, mesh: WorkerMesh, parameters: Parameters, replicas: "dist.ProcessGroup | None"
    ) -> None:
        """`replicas` are the worker's processes if a DDP outside the model connects them."""
        self.processes = len(mesh.worker_ranks)
        self.rank = mesh.rank_in_worker
        self.shards = self.processes if parameters.sharded else 1
        # The script's process group of all the worker's ranks in their order, if it has one.
        self.group: dist.ProcessGroup | None = None
        # The process group of the ranks that hold the same values as this one.
        self.replicas: dist.ProcessGroup | None = None
        tensors = [*parameters.of_worker, *parameters.frozen()]
        # Whether each process holds the `rows` of every parameter.
        self.is_regular = not any(map(is_sharded, parameters.model.buffers())) and all(
            type(local(tensor)) is torch.Tensor and tensor.layout == torch.strided
            for tensor in tensors
        )
        self.signature: list[object] = [self.processes]  # equal at sites that hold the model alike
        if self.processes == 1:
            return
        if parameters.sharded:
            self._inspect_shards(tensors)
        else:
            wrappers = (
                m for m in parameters.model.modules() if isinstance(m, DistributedDataParallel)
            )
            self.group = replicas or next(wrappers).process_group
            self.replicas = self.group
        self.is_regular &= self.group is not None and ranks_of(self.group) == [*mesh.worker_ranks]

    def _inspect_shards(self, tensors: Sequence[torch.Tensor]) -> None:
        shardings = dict.fromkeys(
            (t.device_mesh, t.placements) if is_sharded(t) and t.placements else None
            for t in tensors
        )
        for sharding in shardings:
            if sharding is None:
                self.signature.append(None)
            else:
                device_mesh, placements = sharding
                self.signature.append((device_mesh.mesh.shape, str(placements)))
        sharding, *others = shardings
        if others or sharding is None:
            return
        device_mesh, (first, *more) = sharding
        if first.is_replicate() and device_mesh.size(0) > 1:  # as under HSDP
            self.replicas = device_mesh.get_group(0)
        elif first.is_shard(0) and not more and device_mesh.get_local_rank() == self.rank:
            self.group = device_mesh.get_group()

    def rows(self, tensor: torch.Tensor, rank: int) -> range:
        return rows_of(tensor, rank % self.shards, self.shards)
