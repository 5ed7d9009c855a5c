"""Copies a model's state for a checkpoint that is written after an average has ended."""

import collections
import copy
from typing import Any

import torch

from starling._base import _nested


def _copy_container(value: object) -> _nested.Container | None:
    if type(value) is dict or type(value) is collections.OrderedDict or type(value) is list:
        return copy.copy(value)  # This keeps a state_dict's attributes too.
    return None


def snapshot(value: object) -> Any:
    """Copies the tensors in dicts and lists to the host. Tied ones stay tied."""
    copies: dict[object, torch.Tensor] = {}

    def to_host(leaf: Any) -> object:
        if not isinstance(leaf, torch.Tensor):
            return leaf
        if type(leaf) not in (torch.Tensor, torch.nn.Parameter) or leaf.layout != torch.strided:
            return leaf.detach().clone()  # A shard must stay on its device.
        key = leaf.device, leaf.data_ptr(), leaf.dtype, leaf.shape, leaf.stride()
        if key not in copies:
            copies[key] = leaf.detach().to("cpu", copy=True)
        return copies[key]

    return _nested.map_leaves(value, to_host, _copy_container)
