"""A training loop with starling.Optimizer, for four processes.

Weights and batches come from Python's generator, whose numbers are the same in every version.
"""

import random

import starling
import torch
import torch.distributed as dist
from torch import nn

# States are saved between two outer steps.
BEFORE, AFTER = range(6), range(6, 13)
OUTER = {"mixing.every_steps": 4}
SGD = {**OUTER, "optimizer.name": "sgd", "optimizer.config.lr": 0.09}

# The recipe, its overrides, whether AdamW is the inner optimizer, and what runs inside a worker.
CASES = {
    "allreduce": ("allreduce", {}, True, None),
    "diloco": ("diloco", OUTER, True, None),
    "diloco_sgd": ("diloco", SGD, False, None),
    "streaming_diloco": ("streaming_diloco", OUTER, True, None),
    "sparseloco": ("sparseloco", OUTER, True, None),
    "gossip": ("gossip", {}, True, None),
    "gossip_adam": ("gossip", {"optimizer.name": "adam", "optimizer.config.lr": 0.01}, False, None),
    "ddp_diloco": ("diloco", OUTER, True, "ddp"),
    "fsdp2_diloco": ("diloco", OUTER, True, "fsdp2"),
    "fsdp2_diloco_sgd": ("diloco", SGD, False, "fsdp2"),
    "fsdp2_gossip": ("gossip", {}, True, "fsdp2"),
}


def uniform(generator, shape):
    count = torch.Size(shape).numel()
    return torch.tensor([generator.random() - 0.5 for _ in range(count)]).view(shape)


def pair():
    return [dist.new_group(ranks) for ranks in ([0, 1], [2, 3])][dist.get_rank() // 2]


def fsdp2(model):
    """Shards the model over pairs of processes, and returns this one's."""
    from torch.distributed.device_mesh import init_device_mesh
    from torch.distributed.fsdp import fully_shard

    mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
    fully_shard(model, mesh=mesh)
    return mesh


def make(name, seed, shard=fsdp2):
    recipe, overrides, with_inner, inside = CASES[name]
    # The norm has buffers, and both layers are cut unevenly in two.
    model = nn.Sequential(
        nn.BatchNorm1d(6, affine=False), nn.Linear(6, 15), nn.Tanh(), nn.Linear(15, 3)
    )
    generator, group = random.Random(seed), None
    for parameter in model.parameters():
        parameter.data = uniform(generator, parameter.shape)
    if inside == "ddp":
        group = pair()
        model = nn.parallel.DistributedDataParallel(model, process_group=group)
    elif inside == "fsdp2":
        group = shard(model)
    groups = [
        {"params": [p for p in model.parameters() if p.dim() == dim], "weight_decay": decay}
        for dim, decay in ((2, 0.1), (1, 0.0))
    ]
    inner = torch.optim.AdamW(groups, 0.01) if with_inner else None
    return model, starling.Optimizer(model, f"methods/{recipe}", inner, set=overrides, group=group)


def train(model, optimizer, steps):
    """Returns this process's parameters and buffers after the steps, and its traffic."""
    for step in steps:
        batch = uniform(random.Random(100 * step + dist.get_rank()), (8, 9))
        optimizer.zero_grad()
        (model(batch[:, :6]) - batch[:, 6:]).square().mean().backward()
        optimizer.step()
    tensors = [t.to_local() if hasattr(t, "to_local") else t for t in model.parameters()]
    values = torch.cat([t.detach().flatten().float() for t in (*tensors, *model.buffers())])
    return {"values": values, "bytes_sent": optimizer.bytes_sent}


def store(folder):
    for name in CASES:
        model, optimizer = make(name, seed=1)
        train(model, optimizer, BEFORE)
        torch.save(optimizer.state_dict(), f"{folder}/{name}.{dist.get_rank()}.state.pt")
        torch.save(train(model, optimizer, AFTER), f"{folder}/{name}.{dist.get_rank()}.end.pt")
        optimizer.close()
