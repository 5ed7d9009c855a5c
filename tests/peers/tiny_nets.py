"""The models and the data of many_workers.py, which Starling and its peers all train."""

import torch
from torch import nn
from torch.utils.data import TensorDataset


def mlp():
    return nn.Sequential(nn.Flatten(), nn.Linear(784, 64), nn.ReLU(), nn.Linear(64, 10))


def lenet():
    features = [nn.Conv2d(1, 6, 5), nn.ReLU(), nn.MaxPool2d(2)]
    features += [nn.Conv2d(6, 16, 5), nn.ReLU(), nn.MaxPool2d(2), nn.Flatten()]
    head = [nn.Linear(256, 120), nn.ReLU(), nn.Linear(120, 84), nn.ReLU(), nn.Linear(84, 10)]
    return nn.Sequential(*features, *head)


class Attention(nn.Module):
    def __init__(self, width):
        super().__init__()
        self.project, self.merge = nn.Linear(width, 3 * width), nn.Linear(width, width)

    def forward(self, x):
        heads = self.project(x).unflatten(-1, (6, -1)).transpose(1, 2)
        queries, keys, values = heads.chunk(3, 1)
        weights = torch.softmax(queries @ keys.mT / keys.size(-1) ** 0.5, -1)
        return self.merge((weights @ values).transpose(1, 2).flatten(2))


class Transformer(nn.Module):
    """Two layers of width 32 with two heads, on seven strips of an image."""

    def __init__(self, width=32):
        super().__init__()
        self.strips, self.classes = nn.Linear(112, width), nn.Linear(width, 10)
        self.positions = nn.Parameter(torch.zeros(7, width))
        self.branches = nn.ModuleList()
        for _ in range(2):
            wide = [nn.Linear(width, 4 * width), nn.ReLU(), nn.Linear(4 * width, width)]
            self.branches.append(nn.Sequential(nn.LayerNorm(width), Attention(width)))
            self.branches.append(nn.Sequential(nn.LayerNorm(width), *wide))

    def forward(self, image):
        x = self.strips(image.view(-1, 7, 112)) + self.positions
        for branch in self.branches:
            x = x + branch(x)
        return self.classes(x.mean(1))


NETS = {"mlp": mlp, "lenet": lenet, "Transformer": Transformer}


def noise(count):
    generator = torch.Generator().manual_seed(count)
    images = torch.randn(count, 1, 28, 28, generator=generator)
    return TensorDataset(images, images.flatten(1)[:, :10].argmax(1))
