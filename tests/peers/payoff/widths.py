"""Measures what a step of quantized all-reduce is worth at each width, in one process.

    PYTHON -m tests.peers.payoff.widths --data=DATA SUITE [--bits 4 2] [--seeds 1 2 3]

  workers     text and images with 2 to 16 workers, for the table of cluster/step_speedup.cc
  regimes     the tasks and workers of the twenty cells of regimes.py
  ordinary    the programs of ordinary_suite.py at their three rates, with 2 and 4 workers
  fragile     the programs of fragile_programs.py, with 1, 2, 4 and 16 workers
  pretrained  the tasks of real_model.py, with two workers

Each worker is a node, and every step is quantized. The rate is that of exact all-reduce. The first
three suites print the speed-up in steps over one worker. The others print the test loss, with a
star if exact all-reduce is ahead of one worker and that width is behind it.
Runs that --results holds are not repeated, so name a new file after a change to Starling.
"""

import argparse
import copy
import itertools
import json
import math
from collections.abc import Iterator
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

import torch
from starling import _engine
from starling._base.gpu._tile_codec import TileCodec

from tests.peers.payoff import fragile_programs, ordinary_suite
from tests.peers.payoff.ordinary_programs import PROGRAMS
from tests.peers.payoff.regime_baselines import Baselines, BaselinesAtOneRate
from tests.peers.payoff.regime_tasks import CELLS, MORE_CELLS, TASKS
from tests.peers.payoff.scores import starred_losses
from tests.peers.payoff.tasks import add_data_flag
from tests.peers.payoff.training import Task, configure_torch, evaluate, train

_EXACT = 0  # in place of bits
REGIME_BASELINES = Path(__file__).with_name("regime_baselines.json")


class Row(NamedTuple):
    """A training that runs at every width."""

    name: str
    task: Task
    workers: int
    lr: float
    baselines: Baselines | None


class QuantizedMean:
    """What comm/quantized_all_reduce.h computes of flat gradients, without any exchange."""

    def __init__(self, bits: int, shapes: list[torch.Size]) -> None:
        self._codec = TileCodec(bits, _engine.FlatTensors(shapes))

    def _stage(self, gradients: list[torch.Tensor], seed: int) -> torch.Tensor:
        messages = [self._codec.encode(one, seed) for one in gradients]
        self._codec.decode_mean(messages, seed, gradients[0])
        return gradients[0]

    def __call__(self, gradients: list[torch.Tensor], seed: int) -> torch.Tensor:
        mean = self._stage(gradients, 2 * seed)
        return mean if len(gradients) == 2 else self._stage([mean], 2 * seed + 1)


def train_quantized(row: Row, bits: int, seed: int) -> torch.nn.Module:
    task = row.task
    torch.manual_seed(seed)
    net = task.net()
    optimizers = task.optimizers(net, row.lr)
    parameters = [parameter for parameter in net.parameters() if parameter.requires_grad]
    sizes = [parameter.numel() for parameter in parameters]
    average = QuantizedMean(bits, [parameter.shape for parameter in parameters])
    inputs, targets = task.train

    def gradient(examples: torch.Tensor) -> torch.Tensor:
        loss = task.loss(net(inputs[examples]), targets[examples])
        return torch.cat([one.flatten() for one in torch.autograd.grad(loss, parameters)])

    by_worker = [task.rows(task.steps, seed, rank, False) for rank in range(row.workers)]
    for step, batches in enumerate(zip(*by_worker, strict=True)):
        mean = average([*map(gradient, batches)], seed * task.steps + step)
        for parameter, values in zip(parameters, mean.split(sizes), strict=True):
            parameter.grad = values.view_as(parameter)
        for optimizer in optimizers:
            optimizer.param_groups[0]["lr"] = row.lr * task.schedule((step + 0.5) / task.steps)
            optimizer.step()
    return net


def _tuned_rows(args: argparse.Namespace, cells: list[tuple[str, int]]) -> Iterator[Row]:
    for name, workers in dict.fromkeys(cells):
        task = TASKS[name](args)
        baselines = Baselines(REGIME_BASELINES, name, task, args.seeds)
        yield Row(name, task, workers, baselines.rate(workers, task.steps), baselines)


def _rows_by_workers(args: argparse.Namespace) -> Iterator[Row]:
    return _tuned_rows(args, [*itertools.product(["text", "images"], [2, 4, 8, 16])])


def _rows_of_regimes(args: argparse.Namespace) -> Iterator[Row]:
    cells = (cell.split("/") for cell in CELLS + MORE_CELLS)
    return _tuned_rows(args, [(name, int(workers)) for name, workers, _ in cells])


def _ordinary_rows(args: argparse.Namespace) -> Iterator[Row]:
    for name in args.tasks or PROGRAMS:
        program = PROGRAMS[name](args)
        for divisor in ordinary_suite.DIVISORS_OF_THE_RATE:
            task = copy.copy(program)
            task.rates = {1: program.rates[1] / divisor}
            label = f"{name}/{divisor}"
            baselines = BaselinesAtOneRate(ordinary_suite.BASELINES, label, task, args.seeds)
            yield from (Row(label, task, workers, task.rates[1], baselines) for workers in (2, 4))


def _fragile_rows(args: argparse.Namespace) -> Iterator[Row]:
    for name in args.tasks or fragile_programs.PROGRAMS:
        task = fragile_programs.PROGRAMS[name](args)
        yield from (Row(name, task, workers, task.rates[1], None) for workers in (1, 2, 4, 16))


def _pretrained_rows(args: argparse.Namespace) -> Iterator[Row]:
    from tests.peers.payoff import real_model  # It needs Hugging Face's libraries.

    args.tasks = args.tasks or ["full", "lora"]
    for name, task in real_model.load_tasks(args).items():
        yield from (Row(name, task, workers, task.rates[workers], None) for workers in (1, 2))


_SUITES = {
    "workers": _rows_by_workers,
    "regimes": _rows_of_regimes,
    "ordinary": _ordinary_rows,
    "fragile": _fragile_rows,
    "pretrained": _pretrained_rows,
}


def _test_loss(results: Path, row: Row, bits: int, seed: int) -> float:
    key = [row.name, row.workers, bits, seed]
    for line in results.read_text().splitlines() if results.exists() else []:
        if (record := json.loads(line))["run"] == key:
            return float(record["loss"])
    if bits == _EXACT:
        net, _ = train(row.task, row.lr, seed, range(row.workers))
    else:
        net = train_quantized(row, bits, seed)
    loss = evaluate(row.task, net)
    with results.open("a") as file:
        print(json.dumps({"run": key, "loss": loss}), file=file)
    return loss


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("suite", choices=_SUITES)
    add("--bits", nargs="+", type=int, default=[8, 4, 3, 2, 1])
    add("--seeds", nargs="+", type=int, default=[1])
    add("--tasks", nargs="+", help="of the last three suites")
    add("--steps", type=int, help="of `pretrained`; by default each task's own")
    add("--fashion", type=Path, default="/usr/share/datasets/fashion-mnist")
    add("--results", type=Path, default="widths.jsonl")
    return parser.parse_args()


def main() -> None:
    args = _parse_arguments()
    configure_torch()
    print(f"{'task':24} workers      exact", *(f"{bits:5} bits" for bits in args.bits))
    alone = math.inf  # the loss of the task's row with one worker
    for row in _SUITES[args.suite](args):
        losses = [
            fmean(_test_loss(args.results, row, bits, seed) for seed in args.seeds)
            for bits in ([_EXACT, *args.bits] if row.workers > 1 else [_EXACT])
        ]
        if row.workers == 1:
            alone = losses[0]
        if row.baselines:
            cells = [f"{row.baselines.speed_up(loss):10.2f}" for loss in losses]
        else:
            cells = starred_losses(losses, alone)
        print(f"{row.name:24} {row.workers:7}", *cells, flush=True)


if __name__ == "__main__":
    main()
