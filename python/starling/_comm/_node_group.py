"""The process group of a node, which group="node" makes a worker."""

import datetime
import weakref
from typing import NamedTuple

import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._comm import _nodes
from starling._comm._worker_mesh import check_distributed, gather


class NodeLayout(NamedTuple):
    """The workers that group="node" makes of a job."""

    machines: list[list[int]]  # the ranks of each
    parts: list[list[int]]

    @classmethod
    def of(cls, machines: list[list[int]]) -> "NodeLayout":
        return cls(machines, _nodes.equal_parts(machines))

    @property
    def node_of_rank(self) -> list[int]:
        return _nodes.index_by_rank(self.parts)


# By the job's default group. Every wrapper shares it, because a group over NCCL costs GPU memory.
_groups: "weakref.WeakKeyDictionary[dist.ProcessGroup, dist.ProcessGroup]" = (
    weakref.WeakKeyDictionary()
)
_layouts: "weakref.WeakKeyDictionary[dist.ProcessGroup, NodeLayout]" = weakref.WeakKeyDictionary()


def layout_of_job(device: torch.device) -> NodeLayout:
    """Only the first call is collective."""
    check_distributed()
    job = dist.group.WORLD
    assert job is not None
    if job not in _layouts:
        nodes = _nodes.ranks_by_node(
            dict(enumerate(gather(_nodes.ProcessLocation.of_process, device)))
        )
        _layouts[job] = NodeLayout.of(nodes)
    return _layouts[job]


def group_of_node(device: torch.device) -> "dist.ProcessGroup":
    """As node_group, for a process that communicates from `device`."""
    layout = layout_of_job(device)
    job = dist.group.WORLD
    assert job is not None
    if job not in _groups:
        # torch would give the group its default time limit, and not the job's.
        timeout = datetime.timedelta(seconds=_torch_internals.default_timeout(device))
        own, _ = dist.new_subgroups_by_enumeration(layout.parts, timeout or None)
        assert isinstance(own, dist.ProcessGroup)  # Every rank is in a part.
        _groups[job] = own
    return _groups[job]


def node_group() -> "dist.ProcessGroup":
    """Returns the processes that `group="node"` makes a worker, for a script's own DDP or FSDP2.

    They are those of this node. Unequal nodes are cut into the largest parts of one size. All
    processes call it together, after `init_process_group` and `torch.cuda.set_device`.
    """
    check_distributed()
    if dist.get_backend() == "nccl":
        return group_of_node(torch.device("cuda", torch.cuda.current_device()))
    return group_of_node(torch.device("cpu"))
