"""Flat buffers of gradients, as the hook takes them."""

from typing import NamedTuple

import torch

from starling import _engine


class Bucket(NamedTuple):
    """The gradients of several parameters, one after the other."""

    gradients: torch.Tensor
    sizes: dict[int, int]  # of its tensors, by the id of their parameters
    tensors: _engine.FlatTensors  # their shapes


class Position(NamedTuple):
    """Where a bucket stands in its backward pass."""

    is_first: bool
    is_last: bool


class BucketSize(NamedTuple):
    """What the choice of a method needs to know of a bucket."""

    entries: int
    bytes: int
    tensors: _engine.FlatTensors
