"""The arguments with which a script has asked for a method."""

import dataclasses
import os
from typing import TYPE_CHECKING

from starling import _engine
from starling._base import _config
from starling._comm._terms import Agreement, FrameworkReport

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.device_mesh import DeviceMesh


def full_name(method: _config.Config) -> _config.Config:
    """Returns "methods/gossip" for "gossip", unless that is a file."""
    if not isinstance(method, str) or os.path.isfile(method):
        return method
    return f"methods/{method}" if f"methods/{method}" in _engine.recipes() else method


@dataclasses.dataclass(frozen=True)
class Options:
    """The arguments of starling.Optimizer, and how starling.DataParallel differs from it."""

    method: _config.Config
    overrides: _config.Overrides | None = None
    group: "ProcessGroup | DeviceMesh | None" = None
    process_group: "ProcessGroup | None" = None  # None stands for all processes.
    in_backward: bool = False
    deterministic: bool = False
    broadcast_buffers: bool = True
    average_buffers: bool = False
    find_unused_parameters: bool = False
    site: str | os.PathLike[str] | None = None
    run_name: str | None = None
    offload: bool | None = None
    lanes: int | str | None = None
    closing_report: bool = True
    local_steps: bool = False
    is_module: bool = False  # A DataParallel reports forward passes, and the model holds weights.
    gradients_only: bool = False  # The plan is for a whole model, whose optimizers come later.
    names_workers: bool = False  # The script has given group=, if only "process".
    workers_may_differ: bool = False  # That is group="process".
    keeps_mesh: bool = False  # `group` has the shards of one replica in fully_shard's own mesh.
    replicas: "ProcessGroup | None" = None  # `group`, if a DDP of Starling's own runs over it
    takes_over: bool = False  # from all-reduce, which has made room for the outer step on a GPU
    moves_weights: bool = True  # into a flat vector. Otherwise that holds copies, if it exists.
    # What else the sites must agree on.
    terms: Agreement = dataclasses.field(default_factory=dict)
    framework_report: FrameworkReport = FrameworkReport()
