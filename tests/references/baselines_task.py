"""The task of baselines.json: the data of task.py, non-IID over eight workers.

An example is a worker's whole batch, of which it owns several copies. Workers thus differ in their
numbers of examples, and every gradient is still exact.
"""

import task
import torch
from torch import nn

EXAMPLES = [3, 1, 4, 1, 5, 9, 2, 6]
worker_of = [worker for worker, count in enumerate(EXAMPLES) for _ in range(count)]
batches = torch.utils.data.TensorDataset(*(t.unflatten(0, (8, 12)) for t in task.data.tensors))
data = torch.utils.data.TensorDataset(*batches[worker_of])


def net() -> nn.Module:
    return task.mlp(64, 9, 10)


def normalized() -> nn.Module:
    model = nn.Sequential(net(), nn.BatchNorm1d(10).double())
    model.register_buffer("constant", torch.tensor([0.1, -torch.inf], dtype=torch.float64))
    return model


def loss(model: nn.Module, inputs: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
    return nn.functional.cross_entropy(model(inputs.flatten(0, 1)), labels.flatten())
