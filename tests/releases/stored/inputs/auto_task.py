"""The model, the data and the optimizers of the runs under method="auto"."""

import os
import random
from collections.abc import Callable, Iterable

import torch
import torch.distributed as dist
from small_task import uniform
from torch import nn

BATCH = 8
OPTIMIZERS: dict[str, Callable[[Iterable[nn.Parameter]], torch.optim.Optimizer]] = {
    "sgd": lambda weights: torch.optim.SGD(weights, 0.05),
    "momentum": lambda weights: torch.optim.SGD(weights, 0.02, momentum=0.9, weight_decay=0.01),
    "adamw": lambda weights: torch.optim.AdamW(weights, 0.01, weight_decay=0.3),
}
# The factor on a worker's loss in a step.
SIGNALS: dict[str, Callable[[int, int], float]] = {
    "steady": lambda worker, step: 1,
    "spikes": lambda worker, step: 1e4 if worker == 1 and step in (10, 13, 21) else 1,
    "lasting": lambda worker, step: 300 if worker == 1 and step >= 12 else 1,
    "rare": lambda worker, step: 1 if step % 24 == 6 + 12 * worker else 0,
}


class Layer(nn.Linear):
    """Computes in float64, so that the processor's kernels do not show in the gradients."""

    def forward(self, inputs: torch.Tensor) -> torch.Tensor:
        return nn.functional.linear(inputs.double(), self.weight.double(), self.bias.double())


class Net(nn.Module):
    def __init__(self, seed: int, dtype: torch.dtype = torch.float32, width: int = 9) -> None:
        super().__init__()
        self.norm = nn.BatchNorm1d(6, affine=False)
        self.layers = nn.Sequential(Layer(6, width), nn.Tanh(), Layer(width, 3))
        generator = random.Random(seed)
        for parameter in self.parameters():
            parameter.data = uniform(generator, parameter.shape).to(dtype)

    def forward(self, rows: torch.Tensor) -> torch.Tensor:
        self.norm(rows[:, :6])  # It only gives the model buffers that differ between workers.
        return (self.layers(rows[:, :6]) - rows[:, 6:]).square().mean().float()


def batch_of(step: int, reader: int) -> torch.Tensor:
    return uniform(random.Random(100 * step + reader), (BATCH, 9))


def values(model: nn.Module) -> torch.Tensor:
    """Returns the weights and buffers. With FSDP2, all processes of the worker must call it."""
    tensors = [tensor.detach() for tensor in (*model.parameters(), *model.buffers())]
    whole = [getattr(tensor, "full_tensor", tensor.clone)() for tensor in tensors]
    return torch.cat([tensor.flatten().float() for tensor in whole])


def describe_nodes(nodes: int) -> None:
    """Sets the variables that torchrun would set on so many equal nodes."""
    per_node = dist.get_world_size() // nodes
    node, local_rank = divmod(dist.get_rank(), per_node)
    os.environ.update(
        RANK=str(dist.get_rank()),
        WORLD_SIZE=str(dist.get_world_size()),
        LOCAL_RANK=str(local_rank),
        LOCAL_WORLD_SIZE=str(per_node),
        GROUP_RANK=str(node),
        GROUP_WORLD_SIZE=str(nodes),
        MASTER_ADDR="127.0.0.1",
        TORCHELASTIC_RUN_ID="stored",
        OMP_NUM_THREADS="1",
    )
