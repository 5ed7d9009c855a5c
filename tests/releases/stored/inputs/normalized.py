"""A model with batch norm, whose statistics follow the rounds of a federated method."""

from torch import nn


def net() -> nn.Module:
    return nn.Sequential(nn.BatchNorm1d(3), nn.Linear(3, 2))
