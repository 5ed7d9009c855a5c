"""The datasets and the tasks that several benchmarks share."""

import argparse
import gzip
import os
from collections.abc import Iterable
from pathlib import Path

import torch
from torch import nn

from tests.peers.payoff.models import LargerGpt
from tests.peers.payoff.training import Examples, Task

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


def split_sources(corpora: list[torch.Tensor], context: int, test_size: int) -> list[Examples]:
    """Like `split_windows`, but both sets consist of an equal part of each corpus."""
    splits = [split_windows(tokens, context, test_size // len(corpora)) for tokens in corpora]
    joined = []
    for parts in zip(*splits, strict=True):
        size = min(len(inputs) for inputs, _ in parts)
        inputs = torch.cat([inputs[:size] for inputs, _ in parts])
        targets = torch.cat([targets[:size] for _, targets in parts])
        joined.append((inputs, targets))
    return joined


def read_captions(args: argparse.Namespace, language: str) -> bytes:
    return gzip.decompress(read_data(args, f"multi30k/train.{language}.gz"))


def as_tensor(data: bytes) -> torch.Tensor:
    return torch.frombuffer(bytearray(data), dtype=torch.uint8)


def upper_case_tokens(text: bytes) -> torch.Tensor:
    """Maps a text to 64 characters."""
    return (as_tensor(text.upper()).long() - 31).clamp(0, 63)


class FineTuningTask(Task):
    """A task with Adam and linear decay."""

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        trainable = [parameter for parameter in parameters if parameter.requires_grad]
        return torch.optim.AdamW(trainable, lr, weight_decay=0, fused=True)

    def schedule(self, progress: float) -> float:
        return 1 - progress


class Larger(Task):
    """The larger GPT from scratch on Tiny Shakespeare, at a usual rate that was not tuned."""

    steps = 768
    batch = 6
    rates = {1: 1e-3, 2: 1e-3, 4: 1e-3}

    def __init__(self, args: argparse.Namespace) -> None:
        tokens = as_tensor(read_data(args, SHAKESPEARE)).long()
        self.train, self.test = split_windows(tokens, context=32, test_size=768)

    def net(self) -> nn.Module:
        return LargerGpt()
