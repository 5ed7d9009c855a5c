"""Makes tensors equal in all workers at a start or a resume, and sends only those that differ."""

from collections.abc import Callable, Sequence

import torch

from starling._comm._communicator import Communicator
from starling._comm._intra_worker_group import IntraWorkerGroup
from starling._model._bytes import digest_of


def _has_plain_bytes(tensor: torch.Tensor) -> bool:
    return type(tensor) is torch.Tensor and not (tensor.is_quantized or tensor.is_meta)


def _digest(tensor: torch.Tensor) -> int:
    """Returns 60 bits of a hash. A sum would miss weights that are permuted."""
    return int(digest_of([tensor])[:15], 16)


def _on_host(numbers: Sequence[int]) -> torch.Tensor:
    return torch.tensor(numbers, dtype=torch.int64, device="cpu")


class ModelSync:
    """Broadcasts or averages tensors between workers, after comparing their digests.

    `comm` is None if there is nobody to compare with. `replicas` divide what must travel, for which
    all processes of the worker make the same calls.
    """

    def __init__(self, comm: Communicator | None, replicas: IntraWorkerGroup | None) -> None:
        self._comm = comm
        self._replicas = replicas

    def broadcast(
        self, tensors: Sequence[torch.Tensor], worker: int = 0, receives: bool = True
    ) -> None:
        """Gives the tensors of `worker` to each worker that `receives`."""

        def send(comm: Communicator, tensor: torch.Tensor) -> None:
            comm.broadcast(tensor if receives else tensor.to("cpu", copy=True), worker)

        self._equalize(tensors, send, worker, receives)

    def mean(self, tensors: Sequence[torch.Tensor]) -> None:
        self._equalize(tensors, lambda comm, tensor: comm.mean(tensor), 0, receives=True)

    def do_replicas_agree(self, numbers: Sequence[int]) -> bool:
        """Returns whether each worker has replicas, and all of them have the same `numbers`."""
        if self._comm is None or self._replicas is None:
            return False
        own = _digest(_on_host(numbers))
        first = _on_host([own])
        self._comm.intra_worker_barrier()
        self._replicas.broadcast(first, 0)
        differs = self._replicas.any(int(first) != own)
        disagreements = int(self._comm.sum(_on_host([differs])))
        self._comm.intra_worker_barrier()
        return disagreements == 0

    def _equalize(
        self,
        tensors: Sequence[torch.Tensor],
        send: Callable[[Communicator, torch.Tensor], None],
        source: int,
        receives: bool,
    ) -> None:
        comm = self._comm
        if comm is None:
            return
        for tensor in tensors:
            if not _has_plain_bytes(tensor):
                send(comm, tensor)
        tensors = [*filter(_has_plain_bytes, tensors)]
        digests = [*map(_digest, tensors)]
        unequal = []
        if tensors:
            reference = _on_host(digests)
            comm.broadcast(reference, source)
            differs = (reference != _on_host(digests)) & receives
            counts = comm.sum(differs.int()).tolist()
            unequal = [tensor for tensor, count in zip(tensors, counts, strict=True) if count]
        replicas = self._replicas if self.do_replicas_agree(digests) else None
        senders = replicas or IntraWorkerGroup(None)
        owners = _balanced_owners(unequal, senders.count)
        for tensor, owner in zip(unequal, owners, strict=True):
            if owner == senders.rank:
                send(comm, tensor)
        if self._replicas is not None:
            comm.intra_worker_barrier()
        for tensor, owner in zip(unequal, owners, strict=True):
            senders.broadcast(tensor, owner)


def _balanced_owners(tensors: Sequence[torch.Tensor], count: int) -> list[int]:
    """Assigns whole tensors, because a tensor's length decides the order of its sum."""
    loads = [0] * count
    owners = []
    for tensor in tensors:
        owner = loads.index(min(loads))
        loads[owner] += tensor.numel()
        owners.append(owner)
    return owners
