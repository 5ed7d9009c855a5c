"""Checks the arguments that starling.DataParallel takes over from DistributedDataParallel."""

import inspect
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._comm._worker_mesh import gather, ranks_of
from starling._method import _checks
from starling._model._parameters import ignored

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.device_mesh import DeviceMesh

_HONOURED = {
    "broadcast_buffers",
    "bucket_cap_mb",
    "device_ids",
    "device_mesh",
    "find_unused_parameters",
    "forward_sync_buffers",
    "init_sync",
    "process_group",
}
# DDP's arguments that only tune how it reduces, or what it checks.
_HARMLESS = {
    "batched_grad_copy",
    "bucket_cap_mb_list",
    "check_reduction",
    "dim",
    "gradient_as_bucket_view",
    "lazy_bucket_allocation",
    "output_device",
    "skip_all_reduce_unused_params",
    "static_graph",
}
_REFUSED = {
    "delay_all_reduce_named_params": "Starling orders its buckets itself",
    "param_to_hook_all_reduce": "Starling orders its buckets itself",
    "mixed_precision": "use torch.autocast",
}
_DDP_SIGNATURE = inspect.signature(DistributedDataParallel.__init__)


def by_name(arguments: Sequence[object], options: dict[str, Any]) -> dict[str, Any]:
    """Returns the arguments by name, if Starling can honour or ignore each."""
    try:
        ddp_options = dict(_DDP_SIGNATURE.bind(None, None, *arguments, **options).arguments)
    except TypeError as error:
        raise ConfigError(f"starling.DataParallel {error}") from error
    ddp_options = {
        k: v for k, v in ddp_options.items() if v is not None and k not in ("self", "module")
    }
    for name in sorted(ddp_options.keys() - _HARMLESS - _HONOURED):
        if ddp_options[name] != _DDP_SIGNATURE.parameters[name].default:
            raise ConfigError(f"{name} is not supported: {_REFUSED.get(name, 'leave it out')}")
    return ddp_options


def input_device(
    module: torch.nn.Module, device_ids: Sequence[int | str | torch.device] | None
) -> torch.device | None:
    """Returns the device to which DDP would move the inputs, if any."""
    if not device_ids:
        return None
    device = next(module.parameters()).device
    first_id, *other_ids = device_ids
    if device.type == "cpu":
        return None
    if isinstance(first_id, int):
        requested = torch.device(device.type, first_id)
    else:
        requested = torch.device(first_id)
    if other_ids or requested.index not in (None, device.index):
        raise ConfigError(f"device_ids is {list(device_ids)}, and the model is on {device}")
    return device


def of_inner_ddp(ddp_options: dict[str, Any], input_device: torch.device | None) -> dict[str, Any]:
    """Returns the script's arguments for a DDP inside the wrapper."""
    left_out = {"init_sync", "skip_all_reduce_unused_params"}  # The hook must see the last bucket.
    if input_device is None:  # DDP would refuse them on a CPU.
        left_out |= {"device_ids", "output_device"}
    return {name: value for name, value in ddp_options.items() if name not in left_out}


def process_group_of(group: "ProcessGroup | DeviceMesh") -> "ProcessGroup":
    return group if isinstance(group, dist.ProcessGroup) else group.get_group()


def mixing_group(
    ddp_options: dict[str, Any],
    group: "ProcessGroup | DeviceMesh | str | None",
    site: str | os.PathLike[str] | None,
) -> "ProcessGroup | None":
    """Returns the process group whose processes mix, or None if all do."""
    if "process_group" in ddp_options and "device_mesh" in ddp_options:
        raise ConfigError("give either process_group or device_mesh")
    mixing = ddp_options.pop("device_mesh", ddp_options.pop("process_group", None))
    if mixing is None:
        return None
    if not (isinstance(mixing, dist.ProcessGroup) or hasattr(mixing, "mesh")):
        raise ConfigError(f"process_group is one that this process belongs to, not {mixing!r}")
    if len(ranks_of(mixing)) == dist.get_world_size():
        return None
    if site is not None:
        raise ConfigError(
            "with site= the whole job is one worker, so process_group must hold all processes"
        )
    if getattr(mixing, "ndim", 1) > 1 or dist.get_backend() == "mpi":
        raise ConfigError(
            "a part of the job can mix only as a ProcessGroup or a DeviceMesh of one dimension, "
            "and not over MPI"
        )
    if group == "node":
        raise ConfigError(
            'group="node" takes no process_group=; give group= the ProcessGroup of each worker'
        )
    if group not in (None, "process") and not set(ranks_of(group)) <= set(ranks_of(mixing)):
        raise ConfigError(
            f"process_group has the ranks {ranks_of(mixing)}, and group {ranks_of(group)}. The "
            "first must hold whole workers; if all processes mix, leave it out"
        )
    return process_group_of(mixing)


def check_replicas(module: torch.nn.Module, group: "ProcessGroup", device: torch.device) -> None:
    """Warns if parameters differ within `group`, because DDP is about to overwrite them."""
    ignored_ids = ignored(module)
    parameters = {
        name: p
        for name, p in module.named_parameters()
        if not (torch.nn.parameter.is_lazy(p) or p.is_meta or id(p) in ignored_ids) and p.numel()
    }

    def fingerprints() -> list[float]:
        return [float(_checks.fingerprints([p], by_sample=True)) for p in parameters.values()]

    columns = zip(parameters, *gather(fingerprints, device, group), strict=False)
    differing = [name for name, *values in columns if len(set(values)) > 1]
    if differing and dist.get_rank(group) == 0:
        _warnings.warn(
            f"{differing[0]} differs between the processes of group=, which are replicas, so all "
            "get the first one's. If they hold different parts of the model, leave out group= and "
            "give process_group=, as for DDP; otherwise seed them alike"
        )
