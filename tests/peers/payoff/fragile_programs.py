"""Programs whose gradients have zeros, or entries of very unequal sizes.

A compressor that spreads its error evenly harms these. `rates[1]` is the rate of every run.
"""

import argparse
import math
from collections.abc import Iterable

import torch
import torch.nn.functional as F
from torch import nn

from tests.peers.payoff.optimizers import Muon
from tests.peers.payoff.regime_tasks import Images
from tests.peers.payoff.training import Examples, Task

_EXAMPLES = 1 << 17
_TEST_EXAMPLES = 4096


def _mlp(*widths: int) -> nn.Sequential:
    layers = [nn.Linear(*pair) for pair in zip(widths, widths[1:], strict=False)]
    return nn.Sequential(*[one for layer in layers for one in (layer, nn.ReLU())][:-1])


def _mask_gradient(weight: nn.Parameter, mask: torch.Tensor) -> None:
    weight.data *= mask
    weight.register_hook(lambda gradient: gradient * mask)


class _Regression(Task):
    """Adam minimizes a squared error on examples that `draw` makes, with a linear decay."""

    steps = 400
    batch = 16

    def __init__(self, args: argparse.Namespace) -> None:
        torch.manual_seed(0)
        inputs, targets = self.draw(_EXAMPLES)
        self.train = inputs[_TEST_EXAMPLES:], targets[_TEST_EXAMPLES:]
        self.test = inputs[:_TEST_EXAMPLES], targets[:_TEST_EXAMPLES]

    def draw(self, count: int) -> Examples:
        raise NotImplementedError

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.Adam(parameters, lr, fused=True)

    def schedule(self, progress: float) -> float:
        return 1 - progress

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.mse_loss(output, target)


class LargeColumn(_Regression):
    """One of a linear model's 64 inputs is 1,000 times as large as the others."""

    rates = {1: 0.01}

    def draw(self, count: int) -> Examples:
        x = torch.randn(count, 64)
        y = x @ torch.randn(64, 128) / 8 + 0.3 * torch.randn(count, 128)
        x[:, 5] *= 1000
        return x, y

    def net(self) -> nn.Module:
        layer = nn.Linear(64, 128)
        nn.init.zeros_(layer.weight)
        return layer


class UnscaledTable(_Regression):
    """An MLP reads a table in which one column is 300 times as large, and its weights as small."""

    rates = {1: 0.002}
    units = torch.tensor([300.0] + 15 * [1.0])

    def draw(self, count: int) -> Examples:
        z = torch.randn(count, 16)
        return z * self.units, z[:, 1:2] * z[:, 2:3] + z[:, 3:4]

    def net(self) -> nn.Module:
        net = _mlp(16, 256, 1)
        net[0].weight.data /= self.units
        return net


class SmallOutput(_Regression):
    """The loss of one of four outputs has the weight 0.001. That output's error counts."""

    rates = {1: 0.005}

    def draw(self, count: int) -> Examples:
        x = torch.randn(count, 16)
        return x, torch.tanh(x @ torch.randn(16, 8) / 4) @ torch.randn(8, 4) / 2

    def net(self) -> nn.Module:
        return _mlp(16, 160, 64, 4)

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return (output - target).square().mean(0) @ torch.tensor([1, 1, 1, 0.001])

    def test_loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.mse_loss(output[:, 3], target[:, 3])


class LoraWithOutliers(_Regression):
    """An adapter of rank 8 learns a change of rank 4. Two input channels are 100 times as large."""

    rates = {1: 0.005}

    def draw(self, count: int) -> Examples:
        x = torch.randn(count, 64)
        y = x @ torch.randn(64, 4) @ torch.randn(4, 64) / 16 + 0.2 * torch.randn(count, 64)
        x[:, :2] *= 100
        return x, y

    def net(self) -> nn.Module:
        adapter = nn.Sequential(nn.Linear(64, 8, bias=False), nn.Linear(8, 64, bias=False))
        nn.init.zeros_(adapter[1].weight)
        return adapter


class Pruned(_Regression):
    """Hooks mask 80 % of an MLP's gradients. The test prunes those weights for good."""

    rates = {1: 0.01}

    def draw(self, count: int) -> Examples:
        x = torch.randn(count, 16)
        return x, x[:, :1] * x[:, 1:2] + x[:, 2:3]

    def net(self) -> nn.Module:
        net = _mlp(16, 128, 128, 1)
        masks = {layer: torch.rand_like(layer.weight) < 0.2 for layer in (net[0], net[2])}

        def prune_for_test(*_: object) -> None:
            for layer, mask in masks.items() if not net.training else ():
                layer.weight.data *= mask

        for layer, mask in masks.items():
            _mask_gradient(layer.weight, mask)
        net.register_forward_pre_hook(prune_for_test)
        return net


class _SumOfWords(nn.Module):
    """Sums the embeddings of a sentence, which is padded further in a test."""

    def __init__(self) -> None:
        super().__init__()
        self.words = nn.Embedding(300, 32, padding_idx=0)
        self.out = nn.Linear(32, 1)

    def forward(self, words: torch.Tensor) -> torch.Tensor:
        return self.out(self.words(F.pad(words, (0, 0 if self.training else 56))).sum(1))


class PaddingRow(_Regression):
    """A model relies on `padding_idx` to keep a row of its embedding at zero."""

    rates = {1: 0.02}

    def draw(self, count: int) -> Examples:
        words = torch.randint(1, 300, (count, 8)) * (torch.rand(count, 8) > 0.3)
        worth = torch.randn(300).index_fill(0, torch.tensor(0), 0)
        return words, worth[words].sum(1, keepdim=True) + 0.3 * torch.randn(count, 1)

    def net(self) -> nn.Module:
        return _SumOfWords()


class _MaskedConvolution(nn.Module):
    """Predicts each value of a series from those before it. A test hides the last one."""

    def __init__(self) -> None:
        super().__init__()
        self.causal = nn.Conv1d(4, 32, 7, padding=3)
        self.out = nn.Conv1d(32, 4, 1)
        _mask_gradient(self.causal.weight, torch.arange(7) < 3)

    def forward(self, series: torch.Tensor) -> torch.Tensor:
        seen = series if self.training else F.pad(series[:, :, :-1], (0, 1))
        return self.out(self.causal(seen).tanh())


class CausalConvolution(_Regression):
    """A hook masks the gradients of the taps that would see the future."""

    batch = 2
    rates = {1: 0.01}

    def draw(self, count: int) -> Examples:
        series = torch.randn(count, 4, 8)
        mixing = torch.linalg.qr(torch.randn(4, 4)).Q
        for time in range(1, 8):
            series[:, :, time] = 0.3 * series[:, :, time] + series[:, :, time - 1] @ mixing
        return series, series

    def net(self) -> nn.Module:
        return _MaskedConvolution()

    def test_loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.mse_loss(output[:, :, -1], target[:, :, -1])


class _BagOfFeatures(nn.Module):
    def __init__(self, features: int, width: int) -> None:
        super().__init__()
        self.table = nn.EmbeddingBag.from_pretrained(
            torch.zeros(features, width), False, mode="sum"
        )
        self.out = nn.Linear(width, 1)

    def forward(self, features: torch.Tensor) -> torch.Tensor:
        return self.out(self.table(features))


class Clicks(_Regression):
    """Adagrad trains a table of 5,000 features, of which most are rare."""

    batch = 32
    rates = {1: 0.1}
    features = 5000

    def draw(self, count: int) -> Examples:
        frequencies = 1 / (1 + torch.randperm(self.features))
        features = torch.multinomial(frequencies, 20 * count, replacement=True).view(count, 20)
        logits = 0.6 * torch.randn(self.features)[features].sum(1, keepdim=True)
        return features, (torch.rand(count, 1) < logits.sigmoid()).float()

    def net(self) -> nn.Module:
        return _BagOfFeatures(self.features, 8)

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.Adagrad(parameters, lr, fused=True)

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.binary_cross_entropy_with_logits(output, target)


class _Grids(nn.Module):
    """Interpolates features in a coarse grid and a fine one, and decodes them."""

    def __init__(self) -> None:
        super().__init__()
        self.grids = nn.ParameterList(1e-2 * torch.randn(1, 4, side, side) for side in (20, 64))
        self.decoder = _mlp(8, 32, 1)

    def forward(self, points: torch.Tensor) -> torch.Tensor:
        places = points[None, None]
        features = [F.grid_sample(grid, places, align_corners=True)[0, :, 0] for grid in self.grids]
        return self.decoder(torch.cat(features).T)


class FeatureGrids(_Regression):
    """Grids fit an image. Their gradients are sparse, and very unequal within a row or column."""

    batch = 64
    rates = {1: 0.02}

    def draw(self, count: int) -> Examples:
        points = 2 * torch.rand(count, 2) - 1
        waves = torch.sin(points @ (12 * torch.randn(2, 16)) + 2 * math.pi * torch.rand(16))
        return points, waves.mean(1, keepdim=True)

    def net(self) -> nn.Module:
        return _Grids()

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.Adam(parameters, lr, eps=1e-15, fused=True)


class UnequalColumnsWithSgd(_Regression):
    """SGD with momentum trains an MLP whose inputs have sizes from 0.3 to 3."""

    rates = {1: 0.01}

    def draw(self, count: int) -> Examples:
        z = torch.randn(count, 32)
        return z * torch.logspace(-0.5, 0.5, 32), torch.tanh(z @ torch.randn(32, 4) / 4)

    def net(self) -> nn.Module:
        return _mlp(32, 64, 64, 4)

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.SGD(parameters, lr, momentum=0.9, fused=True)


class UnequalColumnsWithMuon(UnequalColumnsWithSgd):
    """Muon trains the matrices of the same MLP."""

    rates = {1: 0.02}

    def optimizers(self, net: nn.Module, lr: float) -> list[torch.optim.Optimizer]:
        matrices = [one for one in net.parameters() if one.dim() == 2]
        vectors = [one for one in net.parameters() if one.dim() == 1]
        return [Muon(matrices, lr, weight_decay=0), torch.optim.Adam(vectors, lr, fused=True)]


class ConvolutionalNet(Images):
    """SGD with momentum trains two convolutions on Fashion-MNIST."""

    steps = 400
    batch = 8
    rates = {1: 0.02}

    def net(self) -> nn.Module:
        return nn.Sequential(
            nn.Unflatten(1, (1, 16, 12)),
            nn.Conv2d(1, 32, 3, stride=2),
            nn.ReLU(),
            nn.Conv2d(32, 16, 3, stride=2),
            nn.ReLU(),
            nn.Flatten(),
            nn.Linear(96, 10),
        )


PROGRAMS = {
    "large_column": LargeColumn,
    "unscaled_table": UnscaledTable,
    "small_output": SmallOutput,
    "lora_outliers": LoraWithOutliers,
    "pruned": Pruned,
    "padding_row": PaddingRow,
    "causal_convolution": CausalConvolution,
    "clicks_adagrad": Clicks,
    "feature_grids": FeatureGrids,
    "columns_sgd": UnequalColumnsWithSgd,
    "columns_muon": UnequalColumnsWithMuon,
    "convolutional": ConvolutionalNet,
}
