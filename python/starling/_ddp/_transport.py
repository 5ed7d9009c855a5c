"""What a GradientHook sends through: Starling's communicator, or a process group of the script."""

import itertools
from collections.abc import Sequence
from typing import Protocol

import torch
import torch.distributed as dist

from starling._base.gpu import _device
from starling._comm import _gloo_threads

Messages = list[tuple[int, _device.Buffer]]  # each with the rank at its other end

_TAG = 0x57A2  # It keeps gloo from matching the script's own messages with ours.


class Transport(Protocol):
    """Starts operations, which are matched by their order, and waits for their handles."""

    @property
    def ranks(self) -> Sequence[int]:
        """The global ranks of the processes that it connects."""

    def warm_up(self, peers: list[int]) -> None:
        """Opens NCCL's connections to `peers` while the GPU has room. It is a collective call."""

    def exchange(self, sends: Messages, receives: Messages) -> int: ...

    def start_step_sum(self, values: torch.Tensor) -> int: ...

    def wait_in_step(self, handle: int) -> None: ...

    def wait_for_step(self, handles: Sequence[int]) -> None:
        """Waits for the last operations of a backward pass."""


def library_of(group: "dist.ProcessGroup", device: torch.device) -> str:
    """Returns the backend with which the group sends the tensors of `device`."""
    by_device = dict(one.split(":") for one in dist.get_backend_config(group).split(","))
    return by_device.get(device.type, "")


class GroupTransport:
    """Sends over a process group of the script, with that group's timeout."""

    def __init__(self, group: "dist.ProcessGroup", device: torch.device) -> None:
        self.group = group
        self._device = device
        self._is_gloo = library_of(group, device) == "gloo"
        self.ranks = dist.get_process_group_ranks(group)
        self._handles = itertools.count()
        self._works: dict[int, list[dist.Work]] = {}

    def _register(self, works: list["dist.Work"]) -> int:
        handle = next(self._handles)
        self._works[handle] = works
        return handle

    def exchange(self, sends: Messages, receives: Messages) -> int:
        incoming, outgoing = (
            [(rank, _device.view(buffer)) for rank, buffer in messages]
            for messages in (receives, sends)
        )
        return self._exchange(outgoing, incoming)

    def warm_up(self, peers: list[int]) -> None:
        if peers and not self._is_gloo:
            outgoing, *incoming = torch.zeros(len(peers) + 1, device=self._device).split(1)
            sends = [(peer, outgoing) for peer in peers]
            self.wait_in_step(self._exchange(sends, [*zip(peers, incoming, strict=True)]))

    def _exchange(
        self, outgoing: list[tuple[int, torch.Tensor]], incoming: list[tuple[int, torch.Tensor]]
    ) -> int:
        if self._is_gloo:
            return self._register(_gloo_threads.post(self.group, incoming, outgoing, _TAG))
        operations = [
            dist.P2POp(post, message, self.ranks[rank], self.group)
            for post, messages in ((dist.irecv, incoming), (dist.isend, outgoing))
            for rank, message in messages
        ]
        return self._register(dist.batch_isend_irecv(operations))

    def start_step_sum(self, values: torch.Tensor) -> int:
        return self._register([dist.all_reduce(values, group=self.group, async_op=True)])

    def start_step_mean(self, values: torch.Tensor) -> int:
        work = dist.all_reduce(values, dist.ReduceOp.AVG, self.group, async_op=True)
        return self._register([work])

    def wait_in_step(self, handle: int) -> None:
        for work in self._works.pop(handle):
            work.wait()

    def wait_for_step(self, handles: Sequence[int]) -> None:
        for handle in handles:
            self.wait_in_step(handle)
