"""The small tasks. Unless one says otherwise, its `rates` are the best for all-reduce."""

import argparse
import gzip
import os
from collections.abc import Iterable
from pathlib import Path

import torch
import torch.nn.functional as F
from torch import nn

from tests.peers.payoff.models import LargerGpt, TinyGpt
from tests.peers.payoff.training import Examples, Task, train

SHAKESPEARE = "tinyshakespeare/input.txt"


def add_data_flag(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--data",
        type=Path,
        default=os.environ.get("STARLING_DATA"),
        help="the folder of the datasets; by default STARLING_DATA",
    )


def read_data(args: argparse.Namespace, name: str) -> bytes:
    if args.data is None or not (args.data / name).exists():
        raise SystemExit(f"--data or STARLING_DATA must name a folder that has {name}")
    return (args.data / name).read_bytes()


def split_windows(tokens: torch.Tensor, context: int, test_size: int) -> list[Examples]:
    """Cuts a text into disjoint windows, and returns those for training and those for the test."""
    windows = tokens.unfold(0, context + 1, context + 1)
    order = torch.randperm(len(windows), generator=torch.Generator().manual_seed(0))
    windows = windows[order]
    return [(part[:, :-1], part[:, 1:]) for part in (windows[test_size:], windows[:test_size])]


def _as_tensor(data: bytes) -> torch.Tensor:
    return torch.frombuffer(bytearray(data), dtype=torch.uint8)


def _upper_case_windows(text: bytes) -> list[Examples]:
    codes = _as_tensor(text.upper()).long()
    tokens = (codes - 31).clamp(0, 63)
    return split_windows(tokens, context=16, test_size=1024)


def _read_fashion(folder: Path, split: str) -> Examples:
    def read(name: str, header_bytes: int) -> torch.Tensor:
        packed = (folder / f"{split}-{name}-ubyte.gz").read_bytes()
        return _as_tensor(gzip.decompress(packed))[header_bytes:]

    images = read("images-idx3", 16).view(-1, 1, 28, 28)
    halved = F.avg_pool2d(images.float(), 2)
    normalized = (halved - 73) / 82
    return normalized, read("labels-idx1", 8).long()


class Text(Task):
    """The tiny GPT from scratch on Tiny Shakespeare."""

    steps = 512
    batch = 4
    rates = {1: 0.014, 2: 0.02, 4: 0.02}
    width = 32

    def __init__(self, args: argparse.Namespace) -> None:
        self.train, self.test = _upper_case_windows(read_data(args, SHAKESPEARE))

    def net(self) -> nn.Module:
        return TinyGpt(self.width)


class LongText(Text):
    """Text in a long run, at an interval that gives four dense workers the recipe's bytes."""

    steps = 16_384
    intervals = (32,)


class Images(Task):
    """A convolutional net on Fashion-MNIST at half size, with SGD and momentum."""

    steps = 512
    batch = 8
    rates = {1: 0.014, 2: 0.04, 4: 0.057}

    def __init__(self, args: argparse.Namespace) -> None:
        self.train = _read_fashion(args.fashion, "train")
        self.test = _read_fashion(args.fashion, "t10k")

    def net(self) -> nn.Module:
        return nn.Sequential(
            nn.Conv2d(1, 8, 4, stride=2),
            nn.ReLU(),
            nn.Flatten(),
            nn.Linear(288, 48, bias=False),
            nn.LayerNorm(48),
            nn.ReLU(),
            nn.Linear(48, 10),
        )

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.SGD(parameters, lr, momentum=0.9, weight_decay=5e-4, fused=True)


class FineTuningTask(Task):
    """A task with Adam and linear decay."""

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        trainable = [parameter for parameter in parameters if parameter.requires_grad]
        return torch.optim.AdamW(trainable, lr, weight_decay=0, fused=True)

    def schedule(self, progress: float) -> float:
        return 1 - progress


class Captions(FineTuningTask):
    """The tiny GPT, pretrained on Tiny Shakespeare, learns Multi30k's captions."""

    steps = 192
    batch = 4
    rates = {1: 0.005, 2: 0.0071, 4: 0.01}

    def __init__(self, args: argparse.Namespace) -> None:
        captions = gzip.decompress(read_data(args, "multi30k/train.en.gz"))
        self.train, self.test = _upper_case_windows(captions)
        path = args.cache / "untuned_pretrained.pt"
        if not path.exists():
            pretraining = Text(args)
            pretraining.steps = 2000
            pretraining.batch = 16
            net, _ = train(pretraining, lr=0.01, seed=0)
            torch.save(net.state_dict(), path)
        self._weights = torch.load(path)

    def net(self) -> nn.Module:
        net = TinyGpt(Text.width)
        net.load_state_dict(self._weights)
        return net


class Larger(Task):
    """The larger GPT from scratch on Tiny Shakespeare, at a usual rate that was not tuned."""

    steps = 768
    batch = 6
    rates = {1: 1e-3, 2: 1e-3, 4: 1e-3}
    intervals = (16,)

    def __init__(self, args: argparse.Namespace) -> None:
        tokens = _as_tensor(read_data(args, SHAKESPEARE)).long()
        self.train, self.test = split_windows(tokens, context=32, test_size=768)

    def net(self) -> nn.Module:
        return LargerGpt()


TASKS = {"text": Text, "long": LongText, "images": Images, "finetune": Captions, "larger": Larger}
