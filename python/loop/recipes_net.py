"""The model and data with which recipes_test trains in both ways. Each worker has one example."""

import torch
from torch import nn

WORKERS = 4


def net() -> nn.Module:
    model = nn.Sequential(nn.Linear(12, 40), nn.Tanh(), nn.Linear(40, 3))
    generator = torch.Generator().manual_seed(1)
    for parameter in model.parameters():
        parameter.data = torch.randn(parameter.shape, generator=generator) / 8
    return model


def loss(model: nn.Module, inputs: torch.Tensor, targets: torch.Tensor) -> torch.Tensor:
    return (model(inputs) - targets).tanh().square().mean() / 4


_values = torch.randn(WORKERS, 15, generator=torch.Generator().manual_seed(2))
data = torch.utils.data.TensorDataset(_values[:, :12].clone(), _values[:, 12:].clone())
