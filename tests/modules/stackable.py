"""Modules for batched passes: some that can be batched, and some that cannot."""

import random

import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint


def normalized():
    """Has a dropout in two layers, and a wide layer beside narrow ones."""
    return nn.Sequential(
        *(nn.Linear(5, 40), nn.BatchNorm1d(40), nn.Tanh(), nn.Dropout(0.3)),
        *(nn.Linear(40, 40), nn.Tanh(), nn.Dropout(0.3), nn.Linear(40, 3)),
    )


class Sampling(nn.Module):
    """Draws with several operators, convolves, and sets a buffer anew."""

    def __init__(self):
        super().__init__()
        self.convolution, self.out = nn.Conv1d(1, 2, 3), nn.Linear(6, 3)
        self.unused = nn.Linear(1, 1)
        self.register_buffer("mean", torch.zeros(6))

    def forward(self, x):
        x = self.convolution(x[:, None]).flatten(1)
        if self.training:
            x = F.dropout(x + 0.1 * torch.randn_like(x), 0.2) * (torch.rand(len(x), 1) + 0.5)
            self.mean = 0.5 * (self.mean + x.detach().mean(0))
        return self.out(x - self.mean)


def attending():
    """PyTorch's layer has a dropout on a transposed tensor."""
    layer = nn.TransformerEncoderLayer(4, 2, 8, dropout=0.2, batch_first=True)
    return nn.Sequential(nn.Embedding(9, 4), layer, nn.Linear(4, 9))


def tied():
    net = nn.Sequential(nn.Embedding(9, 4), nn.Linear(4, 4).requires_grad_(False), nn.Linear(4, 9))
    net[2].weight = net[0].weight
    return net


class Applying(nn.Linear):
    def __init__(self, function):
        super().__init__(5, 3)
        self.function = function

    def forward(self, x):
        return self.function(super().forward(x))


def branching():
    return Applying(lambda y: y if y.sum() > 0 else -y)


def drawing_in_python():
    return Applying(lambda y: y * random.uniform(0.999, 1))


def recomputing():
    return Applying(lambda y: checkpoint(torch.tanh, y, use_reentrant=True))


class Aliasing(nn.Linear):
    """Computes with a parameter that it also keeps in a list, where no stand-in replaces it."""

    def __init__(self):
        super().__init__(5, 3)
        self.weights = [self.weight]

    def forward(self, x):
        return F.linear(x, self.weights[0], self.bias)


class Logging(nn.Linear):
    def __init__(self):
        super().__init__(5, 3)
        self.calls, self.seen = torch.zeros(()), []

    def forward(self, x):
        self.calls += 1
        self.seen.append(len(x))
        return super().forward(x)
