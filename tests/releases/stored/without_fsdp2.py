"""What a torch without FSDP2 needs to continue from the state of an FSDP2 group."""

import pickle
import types
from unittest import mock

import torch
import torch.distributed as dist
from torch import nn


class _Gather(torch.autograd.Function):
    """Joins a group's shards, and gives each its part of the mean gradient."""

    @staticmethod
    def forward(context, own, group):
        context.group = group
        shards = [None] * group.size()
        dist.all_gather_object(shards, own.data, group)
        return torch.cat(shards)

    @staticmethod
    def backward(context, gradient):
        group = context.group
        mean = gradient.contiguous() / group.size()
        dist.all_reduce(mean, group=group)
        return mean.chunk(group.size())[group.rank()], None


def _as_shard(whole, group):
    own = nn.Parameter(whole.data.chunk(group.size())[group.rank()].clone())
    ranks = dist.distributed_c10d.get_process_group_ranks(group)
    own.to_local = lambda: own.data
    own.device_mesh = types.SimpleNamespace(mesh=torch.tensor(ranks))
    return own


def shard(model, group):
    """Cuts linear layers as fully_shard does, into what Starling takes for DTensors."""
    torch.Tensor.placements = None  # Those of a shard and its gradient are compared.
    for layer in model.modules():
        if isinstance(layer, nn.Linear):
            layer.weight, layer.bias = _as_shard(layer.weight, group), _as_shard(layer.bias, group)
            layer.forward = lambda x, layer=layer: nn.functional.linear(
                x, _Gather.apply(layer.weight, group), _Gather.apply(layer.bias, group)
            )
    return group


class _Ignored:
    def __init__(self, *arguments):
        pass

    def __setstate__(self, state):
        pass


def _local_tensor(rebuild, kind, arguments, state):
    _, slots = state
    return slots["_local_tensor"]


class _Unpickler(pickle.Unpickler):
    def find_class(self, module, name):
        if name == "_rebuild_from_type_v2":
            return _local_tensor
        return _Ignored if "distributed" in module else super().find_class(module, name)


def load(path):
    """Loads a file, with each DTensor's local shard in its place."""
    with mock.patch("pickle.Unpickler", _Unpickler):  # torch 1.13 ignores `pickle_module`.
        return torch.load(path)
