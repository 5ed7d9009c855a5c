"""The MLP that the checks within one job train, on the GPU and on the CPU."""

from collections.abc import Callable

import torch
import torch.distributed as dist
from torch import nn

# A run agrees if the GPU's weights differ from the CPU's by at most this share of their change.
TOLERANCE = 1e-3


def mlp(width: int, layers: int, dtype: torch.dtype) -> nn.Module:
    torch.manual_seed(0)
    blocks = [(nn.Linear(width, width), nn.Tanh()) for _ in range(layers)]
    return nn.Sequential(*(layer for block in blocks for layer in block)).to(dtype)


def training_loop(
    model: nn.Module, optimizer: torch.optim.Optimizer, rows: int
) -> Callable[[int], None]:
    first = next(model.parameters())
    random = torch.Generator().manual_seed(dist.get_rank())
    batch = torch.randn(rows, first.shape[1], generator=random).to(first.device, first.dtype)

    def train(count: int) -> None:
        for _ in range(count):
            optimizer.zero_grad()
            (model(batch) - batch.flip(1).tanh()).square().mean().backward()
            optimizer.step()

    return train


def weights_of(model: nn.Module) -> torch.Tensor:
    """Returns a flat copy on the host."""
    return nn.utils.parameters_to_vector(model.parameters()).detach().cpu()


def relative_difference(on_gpu: torch.Tensor, on_cpu: torch.Tensor) -> float:
    """Compares two changes of the weights. One that is not finite counts as 1."""
    return float(((on_gpu - on_cpu).norm() / on_cpu.norm()).nan_to_num(1, 1))
