"""Tells a job that shards its model across nodes what HSDP would gain and cost."""

import torch

from starling._base import _torch_internals
from starling._comm._nodes import ProcessLocation
from starling._loop._closing_report import describe_size

_QUANTIZED_BYTES = 4.25 / 8  # of an entry in four bits, with its share of the scales
_COPIES_OF_STATE = 4  # the weights, their gradient and Adam's two moments


def of(model: torch.nn.Module) -> str:
    """Returns the advice, or "" for any other model. It asks no other process."""
    units = _torch_internals.fsdp_units(model)
    per_node = ProcessLocation.of_process().processes
    if not (units and per_node) or len(units[0].ranks_by_replica) > 1:
        return ""
    (ranks,) = units[0].ranks_by_replica
    nodes = len({rank // per_node for rank in ranks})
    if nodes == 1:
        return ""
    shards = len(ranks) // nodes
    entries = sum(one.numel() for one in model.parameters())
    trained = sum(one.numel() for one in model.parameters() if one.requires_grad)
    item_bytes = next(model.parameters()).element_size()
    weight_bytes, gradient_bytes = (
        dtype.itemsize if dtype else item_bytes for dtype in units[0].sent_types
    )
    # A ring leaves each node once.
    sent = (2 * weight_bytes * entries + gradient_bytes * trained) * (1 - 1 / len(ranks))
    sent_by_hsdp = 2 * _QUANTIZED_BYTES * trained * (1 - 1 / nodes)
    state = item_bytes * (entries + (_COPIES_OF_STATE - 1) * trained)
    mesh = f'"{units[0].device.type}", ({nodes}, {shards}), mesh_dim_names=("replicate", "shard")'
    return (
        f"FSDP2 shards this model across {nodes} nodes, and Starling leaves that exact. Each node "
        f"sends up to {describe_size(sent)} of weights and gradients per step. With a replica in "
        f"each node (HSDP), it would send {describe_size(sent_by_hsdp)} in four bits. Each process "
        f"would then hold {describe_size(state / shards)} of weights, gradients and Adam's moments "
        f"in place of {describe_size(state / len(ranks))}. For that, give fully_shard "
        f"mesh=init_device_mesh({mesh}), or give your framework {nodes} replicas of {shards} "
        "shards, as with Accelerate's dp_replicate_size and dp_shard_size."
    )
