"""A user's training script, for any task."""

import math
import os
import statistics
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import torch
import torch._dynamo  # Optimizers import it, which is slow and so must precede the forks.
import torch.nn.functional as F
from starling import DataParallel
from torch import nn

Examples = tuple[torch.Tensor, torch.Tensor]  # inputs and targets
Method = tuple[str, dict[str, Any]]  # DataParallel's `method` and `set`


class Task:
    """Data, a model and hyperparameters. The defaults are AdamW, warm-up and a cosine."""

    steps: int
    batch: int  # of one worker
    rates: dict[int, float]  # all-reduce's learning rate, by the number of workers
    sources = 1  # equal parts of the examples; worker r of several has part r modulo `sources`
    train: Examples
    test: Examples

    def net(self) -> nn.Module:
        raise NotImplementedError

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.AdamW(parameters, lr, betas=(0.9, 0.99), weight_decay=0.1, fused=True)

    def optimizers(self, net: nn.Module, lr: float) -> list[torch.optim.Optimizer]:
        return [self.optimizer(net.parameters(), lr)]

    def schedule(self, progress: float) -> float:
        return min(progress / 0.05, 0.5 + 0.5 * math.cos(math.pi * progress))

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.cross_entropy(output, target.flatten())

    def test_loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return self.loss(output, target)

    def rows(self, steps: int, seed: int, rank: int, has_all: bool) -> torch.Tensor:
        """Returns the indices of a worker's examples by step, from all sources or from its own."""
        sources = 1 if has_all else self.sources
        size = len(self.train[0]) // sources
        generator = torch.Generator().manual_seed(1000 * seed + rank)
        rows = torch.randint(size, (steps, self.batch), generator=generator)
        return rows + size * (rank % sources)


def configure_torch() -> None:
    """Gives each process one thread, and keeps gloo on loopback."""
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.backends.mkldnn.enabled = False  # It is slower on small tensors.


class Costs(NamedTuple):
    """What a method has cost one worker."""

    bytes_sent: int = 0
    rejections: int = 0


def train(
    task: Task, lr: float, seed: int, ranks: Sequence[int] = (0,), method: Method | None = None
) -> tuple[nn.Module, Costs]:
    """Returns the trained model. The batches of several `ranks` give DDP's result."""
    torch.manual_seed(seed)
    net = task.net()
    model = net
    if method:
        recipe, overrides = method
        model = DataParallel(net, method=recipe, set=overrides)
    optimizers = task.optimizers(net, lr)
    inputs, targets = task.train
    is_alone = len(ranks) == 1 and not method
    indices = torch.cat([task.rows(task.steps, seed, rank, is_alone) for rank in ranks], 1)
    for step, rows in enumerate(indices):
        loss = task.loss(model(inputs[rows]), targets[rows])
        loss.backward()
        for optimizer in optimizers:
            optimizer.param_groups[0]["lr"] = lr * task.schedule((step + 0.5) / task.steps)
            optimizer.step()
            optimizer.zero_grad()
    if not method:
        return net, Costs()
    costs = Costs(model.bytes_sent, int(model.metrics().get(f"rejections/{model.worker}", 0)))
    model.average()
    model.close()
    return net, costs


@torch.no_grad()
def evaluate(task: Task, net: nn.Module) -> float:
    inputs, targets = task.test
    net.eval()
    return task.test_loss(net(inputs), targets).item()


def search_rates(task: Task, workers: int, seeds: Sequence[int]) -> dict[float, float]:
    """Walks to all-reduce's best rate in factors of sqrt(2). Returns the test losses by rate."""

    def rate(index: int) -> float:
        return task.rates[workers] * 2 ** (index / 2)

    losses = {}
    best = 0
    while untried := {best - 1, best, best + 1} - losses.keys():
        for index in untried:
            nets = [train(task, rate(index), seed, range(workers))[0] for seed in seeds]
            loss = statistics.fmean(evaluate(task, net) for net in nets)
            # Among rates that diverge, the walk goes down.
            losses[index] = loss if math.isfinite(loss) else 1e9 + index
        best = min(losses, key=losses.get)
    return {rate(index): losses[index] for index in sorted(losses)}
