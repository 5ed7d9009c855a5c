"""Compares methods with one worker and all-reduce on models that had no part in fitting a recipe.

    PYTHON -m tests.peers.payoff.real_model --data=DATA --tasks gpt two_corpora --intervals 2 32
        [--methods methods/slow_link 'methods/diloco,mixing.compressor.name=one_bit']

`gpt` trains 0.83 M parameters from scratch, and the other tasks fine-tune distilgpt2. There are two
workers. All arms have the same steps, the same local batch and a usual learning rate that was not
tuned. Dropout is off, so that one process with both batches equals all-reduce. The gain kept is
(alone - method) / (alone - all-reduce), in test loss, and `sd` is the standard deviation over the
seeds. Runs that --results holds are not repeated, so name a new file after a change to Starling.
"""

import argparse
import os
from pathlib import Path
from statistics import fmean

import peft
import torch
from huggingface_hub import snapshot_download
from torch import nn
from transformers import AutoTokenizer, GPT2LMHeadModel, logging

from tests.peers.payoff.runs import BASELINES, Cell, train_missing
from tests.peers.payoff.scores import Scores, spread
from tests.peers.payoff.tasks import (
    SHAKESPEARE,
    FineTuningTask,
    Larger,
    add_data_flag,
    read_captions,
    read_data,
    split_sources,
)
from tests.peers.payoff.training import Task, configure_torch

_MODEL = "distilbert/distilgpt2"
_FILES = ["config.json", "model.safetensors", "tokenizer*", "vocab.json", "merges.txt"]
_CONTEXT = 32
_TEST_WINDOWS = 64


class Logits(nn.Module):
    """Maps tokens to a language model's logits, with one row for each token."""

    def __init__(self, model: nn.Module) -> None:
        super().__init__()
        self.model = model

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        return self.model(tokens, use_cache=False).logits.flatten(0, 1)


class Full(FineTuningTask):
    """Trains all weights, at the default rate of Hugging Face's Trainer."""

    steps = 24
    batch = 2
    rates = {1: 5e-5, 2: 5e-5}

    def __init__(self, args: argparse.Namespace) -> None:
        self._folder = snapshot_download(_MODEL, allow_patterns=_FILES)
        tokenizer = AutoTokenizer.from_pretrained(self._folder)
        texts = [text.decode() for text in self.texts(args)]
        corpora = [torch.tensor(tokenizer.encode(text, verbose=False)) for text in texts]
        self.train, self.test = split_sources(corpora, _CONTEXT, _TEST_WINDOWS)

    def texts(self, args: argparse.Namespace) -> list[bytes]:
        return [read_data(args, SHAKESPEARE)]

    def language_model(self) -> nn.Module:
        return GPT2LMHeadModel.from_pretrained(
            self._folder, attn_pdrop=0.0, embd_pdrop=0.0, resid_pdrop=0.0
        )

    def net(self) -> nn.Module:
        return Logits(self.language_model()).train()


class Lora(Full):
    """Trains adapters of rank 8 on all linear layers of the blocks."""

    steps = 32
    rates = {1: 3e-4, 2: 3e-4}

    def language_model(self) -> nn.Module:
        config = peft.LoraConfig(
            r=8, lora_alpha=32, target_modules="all-linear", fan_in_fan_out=True
        )
        return peft.get_peft_model(super().language_model(), config)


class WidenedLogits(Logits):
    """Takes weights in bfloat16, and computes in float32, which most CPUs do faster."""

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        widened = {name: weight.float() for name, weight in self.model.named_parameters()}
        output = torch.func.functional_call(self.model, widened, tokens, {"use_cache": False})
        return output.logits.flatten(0, 1)


class TwoCorpora(Full):
    """Trains the blocks in bfloat16. One lab has Shakespeare, and the other German captions."""

    steps = 160
    batch = 1
    sources = 2

    def texts(self, args: argparse.Namespace) -> list[bytes]:
        return [read_data(args, SHAKESPEARE), read_captions(args, "de")]

    def net(self) -> nn.Module:
        model = self.language_model().requires_grad_(False)
        model.transformer.h.bfloat16().requires_grad_(True)
        return WidenedLogits(model).train()


_TASKS = {"gpt": Larger, "two_corpora": TwoCorpora, "full": Full, "lora": Lora}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("--tasks", nargs="+", choices=_TASKS, default=list(_TASKS))
    add("--methods", nargs="*", default=["methods/slow_link"], help="each with any ,path=value")
    add("--intervals", nargs="+", type=int, default=[2])
    add("--seeds", nargs="+", type=int, default=[1, 2, 3])
    add("--steps", type=int, help="by default each task's own")
    add("--results", type=Path, default="real_model.jsonl")
    return parser.parse_args()


def load_tasks(args: argparse.Namespace) -> dict[str, Task]:
    """Names each task with its steps, so that a results file never mixes them."""
    tasks = {}
    for name in args.tasks:
        task = _TASKS[name](args)
        task.steps = args.steps or task.steps
        tasks[f"{name}, {task.steps} steps"] = task
    return tasks


def print_row(label: str, values: list[float], digits: int) -> None:
    numbers = [fmean(values), spread(values), *values]
    print(f"  {label:36}", *(f"{number:8.{digits}f}" for number in numbers))


def print_table(scores: Scores, cell: Cell, methods: list[str]) -> None:
    title = f"{cell.task}, interval {cell.interval}"
    print(f"{title:38}     mean       sd  by seed")
    for method in [*BASELINES, *methods]:
        losses = scores.by_seed(cell, method)
        print_row(f"loss, {method}", list(losses.values()), digits=4)
    print_row("all-reduce's gain", scores.allreduce_gains(cell), digits=4)
    for method in methods:
        print_row(f"gain kept in %, {method}", scores.gains_kept(cell, method), digits=0)


def main() -> None:
    args = parse_arguments()
    os.environ["TOKENIZERS_PARALLELISM"] = "false"  # The workers are forked.
    logging.disable_progress_bar()
    configure_torch()
    tasks = load_tasks(args)
    cells = [Cell(name, 2, interval) for name in tasks for interval in args.intervals]
    train_missing(tasks, cells, [*BASELINES, *args.methods], args.seeds, args.results)
    scores = Scores(args.results, args.seeds)
    for cell in cells:
        print_table(scores, cell, args.methods)


if __name__ == "__main__":
    main()
