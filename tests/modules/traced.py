"""Modules that are no Sequential, and so are traced for pipeline stages."""

import random

import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

WORDS, LENGTH = 11, 6


def images(count, seed):
    x = torch.randn(count, 3, 8, 8, generator=torch.Generator().manual_seed(seed))
    return TensorDataset(x, x.mean((2, 3)).argmax(1))


def masked(count, seed):
    """Padded sentences. Few tokens are labelled, and none in the first four sentences."""
    generator = torch.Generator().manual_seed(seed)
    tokens = torch.randint(2, WORDS, (count, LENGTH), generator=generator)
    mask = torch.arange(LENGTH) < torch.randint(2, LENGTH + 1, (count, 1), generator=generator)
    hidden = mask & (torch.rand(count, LENGTH, generator=generator) < 0.4)
    hidden[:4] = False
    return [
        {"input_ids": ids, "labels": labels, "attention_mask": seen}
        for ids, labels, seen in zip(
            tokens.masked_fill(hidden, 1) * mask,
            tokens.masked_fill(~hidden, -100),
            mask.long(),
            strict=True,
        )
    ]


def cross_entropy(net, x, y, **options):
    return F.cross_entropy(net(x), y, **options)


def weighted(net, x, y):
    penalty = 1e-3 * sum(p.square().sum() for p in net.parameters())
    return cross_entropy(net, x, y, weight=torch.tensor([1.0, 5.0, 0.2])) + penalty


class Block(nn.Module):
    def __init__(self, inputs, outputs):
        super().__init__()
        self.conv1 = nn.Conv2d(inputs, outputs, 3, outputs // inputs, 1, bias=False)
        self.bn1, self.relu = nn.BatchNorm2d(outputs), nn.ReLU(inplace=True)
        self.conv2 = nn.Conv2d(outputs, outputs, 3, 1, 1, bias=False)
        self.bn2, self.downsample = nn.BatchNorm2d(outputs), None
        if inputs != outputs:
            self.downsample = nn.Sequential(
                nn.Conv2d(inputs, outputs, 1, 2, bias=False), nn.BatchNorm2d(outputs)
            )

    def forward(self, x):
        out = self.bn2(self.conv2(self.relu(self.bn1(self.conv1(x)))))
        out += x if self.downsample is None else self.downsample(x)
        return self.relu(out)


class ResNet(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv1, self.bn1 = nn.Conv2d(3, 4, 3, 1, 1, bias=False), nn.BatchNorm2d(4)
        self.layer1, self.layer2, self.fc = Block(4, 4), Block(4, 8), nn.Linear(8, 3)

    def forward(self, x):
        x = self.layer2(self.layer1(F.relu(self.bn1(self.conv1(x)))))
        return self.fc(torch.flatten(F.adaptive_avg_pool2d(x, 1), 1))


class Encoder(nn.Module):
    def __init__(self, width):
        super().__init__()
        self.query, self.key, self.value, self.out = (nn.Linear(width, width) for _ in range(4))
        self.up, self.down = nn.Linear(width, 2 * width), nn.Linear(2 * width, width)
        self.norm1, self.norm2 = nn.LayerNorm(width), nn.LayerNorm(width)

    def forward(self, x, mask, shape):
        q, k, v = (
            layer(x).view(shape[0], shape[1], 2, -1).transpose(1, 2)
            for layer in (self.query, self.key, self.value)
        )
        scores = (q @ k.transpose(2, 3) / 2).masked_fill(mask[:, None, None] == 0, -1e9)
        x = self.norm1(x + self.out((scores.softmax(3) @ v).transpose(1, 2).flatten(2)))
        return self.norm2(x + self.down(F.gelu(self.up(x))))


class Bert(nn.Module):
    def __init__(self, width=8, dropout=0.0):
        super().__init__()
        self.words, self.positions = nn.Embedding(WORDS, width), nn.Embedding(LENGTH, width)
        self.register_buffer("position_ids", torch.arange(LENGTH)[None])
        self.layers = nn.ModuleList(Encoder(width) for _ in range(2))
        self.decoder, self.dropout = nn.Linear(width, WORDS), dropout
        self.decoder.weight = self.words.weight

    def forward(self, input_ids, attention_mask, labels=None):
        x = self.words(input_ids)
        shape = x.size()
        x = x + self.positions(self.position_ids[:, : shape[1]])
        for layer in self.layers:
            x = F.dropout(layer(x, attention_mask, shape), self.dropout, self.training)
        logits = self.decoder(x)
        if labels is None:
            return {"logits": logits}
        return {"loss": F.cross_entropy(logits.flatten(0, 1), labels.flatten()), "logits": logits}


class Gated(nn.Module):
    """Every cut is crossed by a skip connection, a mask and indices. Later layers are tied."""

    def __init__(self):
        super().__init__()
        self.first, self.last = nn.Linear(192, 300), nn.Linear(300, 3)
        self.second, self.third = nn.Linear(300, 300), nn.Linear(300, 300)
        self.third.weight = self.second.weight

    def forward(self, x):
        skip = self.first(x.flatten(1))
        is_on, best = skip > 0, skip.argmax(1, keepdim=True)
        x = self.last(self.third(self.second(skip).tanh()) * is_on)
        return x + (skip * is_on).mean(1, keepdim=True) * x + skip.gather(1, best) * x


class Peeking(nn.Module):
    """Each layer, and `scaled` below, reads the weights of another without training them."""

    def __init__(self):
        super().__init__()
        self.first, self.second, self.last = nn.Linear(192, 4), nn.Linear(4, 4), nn.Linear(4, 3)

    def forward(self, x):
        x = self.first(x.flatten(1)) * self.last.weight.detach().norm()
        return self.last(self.second(x.tanh()) + self.first.bias.data).type_as(self.first.weight)


def scaled(net, x, y):
    return cross_entropy(net, x, y) * net.second.weight.detach().norm()


def peeking_sequence():
    net = nn.Sequential(nn.Flatten(), nn.Linear(192, 4), nn.Tanh(), nn.Linear(4, 3))
    net[3].register_forward_hook(lambda _, x, y: y * net[1].weight.detach().norm())
    return net


class Reversal(torch.autograd.Function):
    @staticmethod
    def forward(ctx, x):
        return x * 1

    @staticmethod
    def backward(ctx, gradient):
        return -gradient


class With(nn.Module):
    def __init__(self, between):
        super().__init__()
        self.first, self.last, self.between = nn.Linear(192, 4), nn.Linear(4, 3), between

    def forward(self, x):
        return self.last(self.between(self.first(x.flatten(1))))


def branch(x):
    return x if x.sum() > 0 else -x


def coin(x):
    return x * random.random()


def without_gradient(x):
    with torch.no_grad():
        scale = x.abs()
    return x * scale
