"""register_quantized_hook: Starling's all-reduce in a DDP or HSDP model that it has not wrapped."""

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._ddp._hsdp_adapter import replicated_units
from starling._ddp._transport import library_of
from starling._loop._hooked_model import Bits, HookedModel
from starling._method.plan._regimes import WIDTHS


def check_bits(bits: object) -> None:
    if bits != "auto" and (type(bits) is not int or bits not in WIDTHS):
        raise ConfigError(f'bits must be 8, 4, 3, 2, 1 or "auto", not {bits!r}')


def why_unsupported(model: torch.nn.Module, bits: Bits) -> str:
    """Returns why the model cannot take the hook, or "". It asks no other process."""
    if isinstance(model, _torch_internals.StandInDDP):
        return 'starling.DataParallel has the hook, with method="methods/quantized_allreduce"'
    if isinstance(model, DistributedDataParallel):
        if getattr(model, "skip_all_reduce_unused_params", False):
            return "the hook needs every bucket, so leave out skip_all_reduce_unused_params"
        if _torch_internals.compiles_reducer(model):
            return 'the hook needs DDP\'s buckets, which "python_reducer" does not have'
        if not hasattr(model, "reducer"):
            return "the hook needs DDP's buckets, and all of this model's all-reduces are delayed"
        has_hook = _torch_internals.has_comm_hook(model)
        group = model.process_group
        device = _device.of(model)
    elif units := replicated_units(model):
        has_hook = any(unit.has_custom_all_reduce for unit in units)
        group = units[0].replicas
        device = units[0].device
    elif _torch_internals.fsdp_units(model):
        return "the hook replaces the all-reduce between replicas, and this mesh has only shards"
    else:
        kind = type(model).__name__
        return f"the hook is for torch's DistributedDataParallel or fully_shard, not for a {kind}"
    if has_hook:
        return "the model has a communication hook already"
    library = library_of(group, device)
    if _device.is_gpu(device) and library == "gloo":
        return "on GPUs the hook needs NCCL, since gloo sends only from the host"
    if bits == "auto" and not library.startswith(("gloo", "nccl")):
        return f"the choice of bits needs gloo or NCCL, and not {library}"
    return ""


def register_quantized_hook(model: torch.nn.Module, bits: Bits = 4, seed: int = 0) -> None:
    """Makes a model send its gradients between nodes in a few bits each. All processes call it.

    Inside a node the sum is exact, unless the job has only one node. All processes get the same
    mean, and nothing needs to be saved. Sparse gradients, and those for LBFGS, are sent exactly.
    A copy or a pickle of a DDP has no hook, as with torch's own hooks.

    Args:
        model: A DistributedDataParallel, or a module that `fully_shard` has sharded over a mesh of
            two dimensions (HSDP). It has no communication hook yet.
        bits: 8, 4, 3, 2 or 1. Below 4, a step makes less progress (docs/compression.md). "auto"
            begins exactly, times the link, and follows it.
        seed: That of the random rotations. It must be equal in all processes.
    """
    check_bits(bits)
    if problem := why_unsupported(model, bits):
        raise ConfigError(problem)
    HookedModel(model, bits, seed).connect()
