"""Resolves the argument group= to the processes that form one worker."""

import os
from typing import TYPE_CHECKING, Literal

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._comm._node_group import group_of_node
from starling._model._parameters import is_sharded

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.device_mesh import DeviceMesh


def _is_wrapped(model: object) -> bool:
    roots = model if isinstance(model, list | tuple) else [model]
    modules = [m for root in roots if isinstance(root, torch.nn.Module) for m in root.modules()]
    return any(
        isinstance(module, DistributedDataParallel)
        or any(map(is_sharded, module.parameters(recurse=False)))
        for module in modules
    )


def group_of(
    model: object,
    group: "ProcessGroup | DeviceMesh | Literal['node', 'process'] | None",
    site: str | os.PathLike[str] | None,
) -> "ProcessGroup | DeviceMesh | None":
    """Returns the processes that form this worker, or None for this process with a plain model.

    At a site they are the whole job. All processes call it together.
    """
    if isinstance(group, str):
        if group not in ("node", "process"):
            raise ConfigError(
                f'group is "node", "process", a ProcessGroup or a DeviceMesh, not {group!r}'
            )
        if site is not None:
            raise ConfigError("with site= the whole job is one worker; leave out group=")
        if group == "process":
            return None
        node = group_of_node(_device.of(model))
        return node if _is_wrapped(model) or node.size() > 1 else None
    if site is None or group is not None or not (dist.is_available() and dist.is_initialized()):
        return group
    return dist.group.WORLD if _is_wrapped(model) or dist.get_world_size() > 1 else None
