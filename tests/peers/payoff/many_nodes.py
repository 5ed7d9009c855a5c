"""Compares how soon 16 nodes reach a loss, on a link that sends the model in two steps.

    PYTHON -m tests.peers.payoff.many_nodes --data=DATA [--program=STARLING] [--seeds 1 2 3]

A speed-up is over one worker. It is what a step is worth, over the step's time in passes.

The worth comes from real training of the task `text` in regime_tasks.py. PowerSGD has rank 4, and
the gossip is Decent-DP's rule on the one-peer exponential graph. These two are written out here in
PyTorch, and take the best of 1/2, 1, 2 and 4 times all-reduce's learning rate. The bfloat16 hook
counts as exact. Runs that --results holds are not repeated.

The times come from the backend `sim`, for a GPT-2 of 85 M parameters on 10 Gbit/s. They leave out
the time of any compression. `auto` has the width that `starling advise --auto` names for that job.
"""

import argparse
import copy
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from statistics import fmean

import torch
from torch import nn

from tests.peers.payoff import runs, widths
from tests.peers.payoff.regime_baselines import Baselines
from tests.peers.payoff.regime_tasks import Text
from tests.peers.payoff.tasks import add_data_flag
from tests.peers.payoff.training import Task, configure_torch, evaluate

_NODES = 16
_RANK = 4
_MODEL_BYTES = 4 * 85_155_072
_GBPS = 10
_PASSES_MS = 8e-6 * _MODEL_BYTES / _GBPS / 2
_CLUSTER = f'name: "many" workers_per_node: 1 nic_gbps: {_GBPS} hop_latency_us: 25'
_TIMED_RUN = f"""
workers: {_NODES} workers_per_node: 1
backend {{ name: "sim" config {{ mode: TIME_ONLY cluster: "cluster" compute_ms: {_PASSES_MS} }} }}
model {{ name: "gpt2" config {{ layers: 12 heads: 12 width: 768 }} }}
dataset {{ name: "text" config {{ context: 64 }} }}
optimizer {{ name: "adamw" }}
train {{ local_batch_size: 1 max_steps: 400 eval_every_steps: 0 }}
"""
_ALL_REDUCE = 'algorithm { name: "allreduce" }'
_POWERSGD = f'algorithm {{ name: "powersgd" config {{ rank: {_RANK} start_step: 2 }} }}'
_GOSSIP = 'algorithm { name: "gossip" } topology { name: "one_peer_exp" }'

Trainer = Callable[[Task, float, int], nn.Module]  # takes the learning rate and the seed


def _gradients(task: Task, net: nn.Module, examples: torch.Tensor) -> tuple[torch.Tensor, ...]:
    inputs, targets = task.train
    loss = task.loss(net(inputs[examples]), targets[examples])
    return torch.autograd.grad(loss, list(net.parameters()))


def _batches(task: Task, seed: int) -> torch.Tensor:
    """Returns the indices of the examples by step and worker."""
    return torch.stack([task.rows(task.steps, seed, rank, False) for rank in range(_NODES)], 1)


def _set_rate(task: Task, optimizer: torch.optim.Optimizer, lr: float, step: int) -> None:
    optimizer.param_groups[0]["lr"] = lr * task.schedule((step + 0.5) / task.steps)


def _train_with_powersgd(task: Task, lr: float, seed: int) -> nn.Module:
    torch.manual_seed(seed)
    net = task.net()
    optimizer = task.optimizer(net.parameters(), lr)
    # The method is linear, so the workers' errors count only by their mean.
    errors = {one: torch.zeros_like(one) for one in net.parameters() if one.dim() == 2}
    factors = {matrix: torch.randn(matrix.shape[1], _RANK) for matrix in errors}
    for step, by_worker in enumerate(_batches(task, seed)):
        means = _gradients(task, net, by_worker.flatten())
        for parameter, mean in zip(net.parameters(), means, strict=True):
            parameter.grad = mean
            if parameter in errors and step >= 2:
                wanted = mean + errors[parameter]
                basis = torch.linalg.qr(wanted @ factors[parameter]).Q
                factors[parameter] = wanted.T @ basis
                parameter.grad = basis @ factors[parameter].T
                errors[parameter] = wanted - parameter.grad
        _set_rate(task, optimizer, lr, step)
        optimizer.step()
    return net


def _train_with_gossip(task: Task, lr: float, seed: int) -> nn.Module:
    torch.manual_seed(seed)
    first = task.net()
    nets = [copy.deepcopy(first) for _ in range(_NODES)]
    # Each worker's tensors are rows of these, so that one optimizer serves all.
    stacked = [torch.stack(_NODES * [one.detach()]).requires_grad_() for one in first.parameters()]
    for rank, net in enumerate(nets):
        for parameter, of_all in zip(net.parameters(), stacked, strict=True):
            parameter.data = of_all.data[rank]
    optimizer = task.optimizer(stacked, lr)
    for step, by_worker in enumerate(_batches(task, seed)):
        gradients = [_gradients(task, *pair) for pair in zip(nets, by_worker, strict=True)]
        partners = torch.arange(_NODES) ^ 1 << step % (_NODES.bit_length() - 1)
        for of_all, by_rank in zip(stacked, zip(*gradients, strict=True), strict=True):
            of_all.grad = torch.stack(by_rank)
            of_all.data.lerp_(of_all.data[partners], 0.5)
        _set_rate(task, optimizer, lr, step)
        optimizer.step()
    for parameter, of_all in zip(first.parameters(), stacked, strict=True):
        parameter.data = of_all.data.mean(0)
    return first


class _Losses:
    """The mean test losses of the methods, whose runs are kept in a file."""

    def __init__(self, args: argparse.Namespace) -> None:
        self._args = args
        self._task = Text(args)
        self.baselines = Baselines(widths.REGIME_BASELINES, "text", self._task, args.seeds)
        self._lr = self.baselines.rate(_NODES, self._task.steps)

    def _loss(self, name: str, train: Trainer, lr: float, seed: int) -> float:
        run = runs.Run("text", _NODES, 1, f"{name} at {lr}", seed)
        if run not in runs.read_records(self._args.results):
            loss = evaluate(self._task, train(self._task, lr, seed))
            with self._args.results.open("a") as file:
                print(json.dumps({"run": run, "loss": loss}), file=file)
        return float(runs.read_records(self._args.results)[run]["loss"])

    def exact(self) -> float:
        return fmean(self.baselines.losses(_NODES, self._task.steps))

    def of_peer(self, name: str, train: Trainer) -> float:
        seeds = self._args.seeds
        rates = [factor * self._lr for factor in (0.5, 1, 2, 4)]
        lr = min(rates, key=lambda lr: self._loss(name, train, lr, seeds[0]))
        return fmean(self._loss(name, train, lr, seed) for seed in seeds)

    def quantized(self, bits: int) -> float:
        def train(task: Task, lr: float, seed: int) -> nn.Module:
            return widths.train_quantized(widths.Row("text", task, _NODES, lr, None), bits, seed)

        return fmean(self._loss(f"{bits} bits", train, self._lr, seed) for seed in self._args.seeds)


def _starling(args: argparse.Namespace, folder: str, *words: str) -> str:
    Path(folder, "cluster").write_text(_CLUSTER)
    environment = {**os.environ, "STARLING_DATA": os.path.abspath(args.data)}
    ended = subprocess.run(
        [args.program, *words],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        sys.exit(ended.stderr)
    return ended.stdout


def _step_time(args: argparse.Namespace, method: str) -> float:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "config").write_text(_TIMED_RUN + method)
        _starling(args, folder, "train", "--config=config", "--run_dir=run")
        summary = json.loads(Path(folder, "run/summary.json").read_text())
    return float(summary["sim_step_ms"]) / _PASSES_MS


def _bits_of_auto(args: argparse.Namespace) -> int:
    job = f"--workers={_NODES}", f"--model_bytes={_MODEL_BYTES}", f"--compute_ms={_PASSES_MS}"
    with tempfile.TemporaryDirectory() as folder:
        advice = _starling(args, folder, "advise", "--auto", "--cluster=cluster", *job)
    return int(advice.partition("It changes to all-reduce in ")[2].split()[0])


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_data_flag(parser)
    add = parser.add_argument
    add("--program", type=os.path.abspath, default=Path(sys.executable).with_name("starling"))
    add("--seeds", nargs="+", type=int, default=[1, 2, 3])
    add("--results", type=Path, default="many_nodes.jsonl")
    args = parser.parse_args()
    configure_torch()
    losses = _Losses(args)
    bits = _bits_of_auto(args)
    codec = f'compressor {{ name: "tiled_hadamard" config {{ bits: {bits} }} }} memory: 0'
    methods = {
        f"auto, {bits} bits": (
            lambda: losses.quantized(bits),
            f"{_ALL_REDUCE} mixing {{ {codec} }}",
        ),
        "DDP": (losses.exact, _ALL_REDUCE),
        "its bfloat16 hook": (losses.exact, _ALL_REDUCE + " mixing { precision: BF16 }"),
        "PowerSGD": (lambda: losses.of_peer("PowerSGD", _train_with_powersgd), _POWERSGD),
        "Decent-DP": (lambda: losses.of_peer("gossip", _train_with_gossip), _GOSSIP),
    }
    print(f"{'':20}{'worth':>8}{'time':>8}{'speed-up':>10}")
    for name, (loss, config) in methods.items():
        time = _step_time(args, config)
        worth = losses.baselines.speed_up(loss())
        print(f"{name:20}{worth:8.2f}{time:8.2f}{worth / time:10.2f}", flush=True)


if __name__ == "__main__":
    main()
