"""A model and its batches. Python's generator gives the same numbers in every version."""

import random

import torch
from torch import nn


def uniform(generator, shape):
    count = torch.Size(shape).numel()
    return torch.tensor([generator.random() - 0.5 for _ in range(count)]).view(shape)


def net(seed):
    model = nn.Sequential(
        nn.BatchNorm1d(6, affine=False), nn.Linear(6, 9), nn.Tanh(), nn.Linear(9, 3)
    )
    generator = random.Random(seed)
    for parameter in model.parameters():
        parameter.data = uniform(generator, parameter.shape)
    return model


def make_step(model, optimizer, worker, step):
    batch = uniform(random.Random(100 * step + worker), (8, 9))
    optimizer.zero_grad()
    (model(batch[:, :6]) - batch[:, 6:]).square().mean().backward()
    optimizer.step()


def values(model):
    return torch.cat([tensor.flatten().float() for tensor in model.state_dict().values()])
