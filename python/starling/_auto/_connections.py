"""The replica groups of method="auto" in one job: all processes, and those of this node."""

from typing import TYPE_CHECKING

import torch

from starling._comm import _node_group
from starling._ddp._group import ReplicaGroup

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup


class Connections:
    """Connects a node only when that is needed, because groups over NCCL take GPU memory.

    All processes construct it together, and make the same calls.
    """

    def __init__(self, device: torch.device, timeout: float) -> None:
        self._device = device
        self._timeout = timeout
        layout = _node_group.layout_of_job(device)
        self.is_on_one_machine = layout.machines == 1
        self.node_of_rank = layout.node_of_rank
        self.job = ReplicaGroup(None, device, timeout)
        self._has_replicas = len(layout.parts[0]) > 1
        self._node: ReplicaGroup | None = None

    def process_group_of_node(self) -> "ProcessGroup | None":
        return _node_group.group_of_node(self._device) if self._has_replicas else None

    def node(self) -> ReplicaGroup | None:
        """Returns None if each node has one process."""
        if self._node is None and (group := self.process_group_of_node()) is not None:
            self._node = ReplicaGroup(group, self._device, self._timeout)
        return self._node

    def _groups(self) -> list[ReplicaGroup]:
        return [self.job] if self._node is None else [self._node, self.job]

    def synchronize(self) -> None:
        """On GPUs, raises unless the all-reduces so far have succeeded."""
        for group in self._groups():
            group.comm.synchronize()

    @property
    def has_undefined_values(self) -> bool:
        return any(group.comm.has_undefined_values for group in self._groups())

    def abort(self) -> None:
        for group in self._groups():
            group.abort()

    def close(self, wait: bool) -> None:
        for group in self._groups():
            group.close(wait)
