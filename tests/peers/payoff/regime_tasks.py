"""The tasks of regimes.py. A task's `rates` say where the search for the best rate begins."""

import argparse
import collections
import gzip
import re
from collections.abc import Iterable
from pathlib import Path

import torch
import torch.nn.functional as F
from torch import nn

from tests.peers.payoff.models import TinyGpt
from tests.peers.payoff.optimizers import Lion, Muon
from tests.peers.payoff.tasks import (
    SHAKESPEARE,
    as_tensor,
    read_captions,
    read_data,
    split_sources,
    upper_case_tokens,
)
from tests.peers.payoff.training import Examples, Task

_WORDS_OF_A_LANGUAGE = 256


def _word_tokens(text: bytes) -> torch.Tensor:
    """Numbers the most common words from 1 on. All others are 0."""
    words = re.findall(r"\w+|[.,]", text.decode().lower())
    common = collections.Counter(words).most_common(_WORDS_OF_A_LANGUAGE - 1)
    numbers = {word: number for number, (word, _) in enumerate(common, 1)}
    return torch.tensor([numbers.get(word, 0) for word in words])


def _read_fashion(folder: Path, split: str) -> Examples:
    """Returns small flat images, sorted by their labels."""

    def read(name: str, header_bytes: int) -> torch.Tensor:
        packed = (folder / f"{split}-{name}-ubyte.gz").read_bytes()
        return as_tensor(gzip.decompress(packed))[header_bytes:]

    images = (read("images-idx3", 16).view(-1, 1, 28, 28).float() - 73) / 82
    labels = read("labels-idx1", 8).long()
    order = labels.argsort(stable=True)
    return F.adaptive_avg_pool2d(images, (16, 12)).flatten(1)[order], labels[order]


class Text(Task):
    """A GPT of 16 thousand parameters learns Tiny Shakespeare with AdamW."""

    steps = 1024
    batch = 4
    rates = {1: 0.014}

    def __init__(self, args: argparse.Namespace) -> None:
        self.train, self.test = split_sources(self.corpora(args), context=16, test_size=1024)

    def corpora(self, args: argparse.Namespace) -> list[torch.Tensor]:
        return [upper_case_tokens(read_data(args, SHAKESPEARE))]

    def net(self) -> nn.Module:
        return TinyGpt(width=32)


class Long(Text):
    """Text for four times as many steps."""

    steps = 4096


class LargeBatch(Text):
    """Each worker has eight times the batch, so that noise matters less and curvature more."""

    steps = 512
    batch = 32


class Deeper(Text):
    """A GPT of 106 thousand parameters in two blocks."""

    steps = 2048
    batch = 8
    rates = {1: 0.005}

    def net(self) -> nn.Module:
        return TinyGpt(width=64, depth=2)


class WithMuon(Text):
    """Muon trains the blocks, and AdamW the embedding and the output layer."""

    def optimizers(self, net: nn.Module, lr: float) -> list[torch.optim.Optimizer]:
        ends = [*net.embed.parameters(), *net.head.parameters()]
        return [Muon(net.blocks.parameters(), lr, weight_decay=0.1), self.optimizer(ends, lr)]


class WithLion(Text):
    """Lion, which has no second moments, trains all weights."""

    rates = {1: 0.0025}

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return Lion(parameters, lr, weight_decay=0.5)


class Domains(Text):
    """One lab has Shakespeare, and the other English captions, in the same characters."""

    sources = 2

    def corpora(self, args: argparse.Namespace) -> list[torch.Tensor]:
        return [*super().corpora(args), upper_case_tokens(read_captions(args, "en"))]


class Languages(Text):
    """One lab has English words, and the other German ones. Each uses half of the vocabulary."""

    sources = 2

    def corpora(self, args: argparse.Namespace) -> list[torch.Tensor]:
        english = _word_tokens(read_captions(args, "en"))
        german = _word_tokens(read_captions(args, "de"))
        return [english, _WORDS_OF_A_LANGUAGE + german]

    def net(self) -> nn.Module:
        return TinyGpt(width=32, vocabulary=2 * _WORDS_OF_A_LANGUAGE)


class Vocabulary(Languages):
    """The same words, pooled. Most rows of the embedding get no gradient in a step."""

    sources = 1


class LabelsAdam(Task):
    """An MLP learns Fashion-MNIST with AdamW. Each of two labs has five of the ten classes."""

    steps = 1024
    batch = 16
    rates = {1: 0.028}
    sources = 2

    def __init__(self, args: argparse.Namespace) -> None:
        self.train = _read_fashion(args.fashion, "train")
        self.test = _read_fashion(args.fashion, "t10k")

    def net(self) -> nn.Module:
        return nn.Sequential(
            nn.Linear(192, 64, bias=False),
            nn.ReLU(),
            nn.Linear(64, 64, bias=False),
            nn.ReLU(),
            nn.Linear(64, 10, bias=False),
        )


class LabelsSgd(LabelsAdam):
    """The same with SGD and momentum."""

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.SGD(parameters, lr, momentum=0.9, weight_decay=5e-4, fused=True)


class Images(LabelsSgd):
    """The same with IID data."""

    sources = 1


TASKS = {
    "text": Text,
    "long": Long,
    "large_batch": LargeBatch,
    "deeper": Deeper,
    "muon": WithMuon,
    "lion": WithLion,
    "domains": Domains,
    "languages": Languages,
    "vocabulary": Vocabulary,
    "images": Images,
    "labels_sgd": LabelsSgd,
    "labels_adam": LabelsAdam,
}
CELLS = """text/2/32 text/4/8 large_batch/2/16 muon/2/8 images/4/16 domains/2/32 languages/2/2
    labels_adam/2/2""".split()
MORE_CELLS = """text/2/2 text/2/8 text/4/32 text/8/32 long/2/128 long/4/32 deeper/2/16 lion/2/8
    vocabulary/2/8 domains/2/8 languages/2/32 labels_sgd/2/8""".split()
