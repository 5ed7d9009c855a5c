"""Federated and Byzantine-robust baselines, written to be copied. See docs/federated.md.

A communication round is `mixing.every_steps` local steps of the config's optimizer. There is no
server process: every worker gets the same messages, and computes the server's step itself.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Sequence
from typing import ClassVar

import torch

from starling._plugins._parts import Algorithm
from starling._plugins._worker import Worker

__all__ = [
    "ClippedGossip",
    "FedAdam",
    "FedAvg",
    "FedProx",
    "Krum",
    "Median",
    "RobustRule",
    "Scaffold",
    "TrimmedMean",
]


@dataclasses.dataclass(kw_only=True)
class FedAvg(Algorithm):
    """Federated averaging (McMahan et al., AISTATS 2017). Subclasses change one of its two steps.

    Args:
        server_lr: The factor by which the server applies the mean update.
        weighted: Whether workers count by their numbers of examples, or equally.
        examples: These numbers by rank. Only your own loop must give them.
    """

    server_lr: float = 1.0
    weighted: bool = True
    examples: Sequence[float] | None = None

    needs_topology = False
    keeps_average = False
    per_client_state: ClassVar[tuple[str, ...] | None] = ()

    def __post_init__(self) -> None:
        _expect(self, "server_lr", 0 < self.server_lr < math.inf, "positive")
        _expect(self, "examples", self.weighted or self.examples is None, "None without weights")

    def start(self, w: Worker) -> None:
        counts = self.examples if self.weighted else [1] * w.workers
        self.weights = w.examples if counts is None else counts
        self.average = w.averager(self.weights, buffers=True)
        self.model = w.state("server")
        self.local_steps = w.state("local_steps", scalar=True)  # of this round

    def step(self, w: Worker) -> None:
        if self.local_steps == 0:
            self.model.copy_(w.x)
        self.local_steps += 1
        w.update(self.local_gradient(w) if w.sampled else w.g)
        if w.mixes:
            # Updates are sent in place of models, because they can be compressed.
            w.x.copy_(self.model + self.server_step(w, self.average(w.x - self.model)))
            self.local_steps.zero_()

    def local_gradient(self, w: Worker) -> torch.Tensor:
        """Returns what a sampled worker gives its optimizer."""
        return w.g

    def server_step(self, w: Worker, update: torch.Tensor) -> torch.Tensor:
        """Returns the change of the server's model, given the workers' mean update."""
        return self.server_lr * update


@dataclasses.dataclass
class FedProx(FedAvg):
    """FedAvg with a proximal term (Li et al., MLSys 2020).

    Args:
        mu: The local loss gains mu / 2 times the squared distance to the server's model.
    """

    mu: float = 0.01

    per_client_state = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        _expect(self, "mu", 0 <= self.mu < math.inf, "at least 0")

    def local_gradient(self, w: Worker) -> torch.Tensor:
        return w.g + self.mu * (w.x - self.model)


@dataclasses.dataclass
class Scaffold(FedAvg):
    """FedAvg with control variates against client drift (Karimireddy et al., ICML 2020)."""

    vectors = 2
    per_client_state = ("own_c",)

    def start(self, w: Worker) -> None:
        super().start(w)
        self.average_variates = w.averager(self.weights)
        self.c = w.state("c")
        self.own_c = w.state("own_c")
        self.gradients = w.state("gradients")  # their sum in this round

    def local_gradient(self, w: Worker) -> torch.Tensor:
        self.gradients += w.g
        return w.g - self.own_c + self.c

    def server_step(self, w: Worker, update: torch.Tensor) -> torch.Tensor:
        # Under SGD the mean gradient is the paper's option II, and it suits other optimizers too.
        change = self.gradients / self.local_steps - self.own_c
        self.gradients.zero_()
        contributors = w.contributors
        if w.rank in contributors:  # Thus c stays the mean of all own_c, also if messages are lost.
            self.own_c += change
        share = sum(self.weights[rank] for rank in contributors) / sum(self.weights)
        self.c += share * self.average_variates(change)
        return super().server_step(w, update)


@dataclasses.dataclass(kw_only=True)
class FedAdam(FedAvg):
    """FedAvg with Adam on the server (Reddi et al., ICLR 2021).

    Args:
        server_lr: Adam's learning rate.
        beta1: The decay of the first moment.
        beta2: The decay of the second moment.
        tau: What is added to the root of the second moment.
        bias_correction: Whether to correct as Flower does, which counts rounds from 2.
    """

    server_lr: float = 0.01
    beta1: float = 0.9
    beta2: float = 0.99
    tau: float = 1e-3
    bias_correction: bool = False

    per_client_state = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        _expect(self, "beta1", 0 <= self.beta1 < 1, "at least 0 and below 1")
        _expect(self, "beta2", 0 <= self.beta2 < 1, "at least 0 and below 1")
        _expect(self, "tau", 0 < self.tau < math.inf, "positive")

    def start(self, w: Worker) -> None:
        super().start(w)
        self.m = w.state("m")
        self.v = w.state("v")
        self.rounds = w.state("rounds", scalar=True)

    def server_step(self, w: Worker, update: torch.Tensor) -> torch.Tensor:
        self.rounds += 1
        self.m.lerp_(update, 1 - self.beta1)
        self.v.lerp_(update.square(), 1 - self.beta2)
        lr = self.server_lr
        t = float(self.rounds) + 1
        if self.bias_correction:
            lr *= math.sqrt(1 - self.beta2**t) / (1 - self.beta1**t)
        return lr * self.m / (self.v.sqrt() + self.tau)


@dataclasses.dataclass(kw_only=True)
class RobustRule(Algorithm):
    """The base of Byzantine-robust methods: local steps, then `aggregate` in place of the mean.

    Args:
        server: If True, the rule takes the updates of all workers, as a server would. Otherwise
            each worker applies it to its own model and those of its neighbours in the topology.
    """

    server: bool = False

    gathers = True

    def __post_init__(self) -> None:
        self.needs_topology = not self.server

    def start(self, w: Worker) -> None:
        self.gather = w.gatherer()
        if self.server:
            self.model = w.state("server")

    def step(self, w: Worker) -> None:
        if self.server and w.step == 0:
            self.model.copy_(w.x)
        w.update()
        if not w.mixes:
            return
        values = self.gather(w.x - self.model if self.server else w.x).values
        finite = values.isfinite().all(1)
        w.log("discarded", (~finite).sum())
        if self.server:
            if finite.any():
                self.model += self.aggregate(values[finite])
            w.x.copy_(self.model)
        elif finite.any():
            w.x.copy_(self.aggregate(values[finite]))

    def aggregate(self, values: torch.Tensor) -> torch.Tensor:
        """Returns one vector for the rows of `values`, which are finite. There may be only one."""
        raise NotImplementedError("a robust rule defines aggregate(self, values)")


@dataclasses.dataclass
class Median(RobustRule):
    """Byzantine-robust aggregation by the coordinate-wise median (Yin et al., ICML 2018)."""

    def aggregate(self, values: torch.Tensor) -> torch.Tensor:
        return _trimmed_mean(values, len(values))


@dataclasses.dataclass
class TrimmedMean(RobustRule):
    """Byzantine-robust aggregation by the coordinate-wise trimmed mean (Yin et al., ICML 2018).

    Args:
        f: How many values are cut at each end. Of 2 f messages or fewer, it takes the median.
    """

    f: int = 1

    def __post_init__(self) -> None:
        super().__post_init__()
        _expect(self, "f", isinstance(self.f, int) and self.f >= 0, "a whole number of messages")

    def aggregate(self, values: torch.Tensor) -> torch.Tensor:
        return _trimmed_mean(values, self.f)


@dataclasses.dataclass
class Krum(RobustRule):
    """Byzantine-robust aggregation by Krum's rule (Blanchard et al., NeurIPS 2017).

    Of n messages, it selects the one that is closest to its n - f - 2 nearest neighbours.

    Args:
        f: How many of the messages may be Byzantine.
        m: Multi-Krum averages the best m messages, but at most n - f.
    """

    f: int = 1
    m: int = 1

    def __post_init__(self) -> None:
        super().__post_init__()
        _expect(self, "f", isinstance(self.f, int) and self.f >= 0, "a whole number of messages")
        _expect(self, "m", isinstance(self.m, int) and self.m >= 1, "a whole number, at least 1")

    def aggregate(self, values: torch.Tensor) -> torch.Tensor:
        honest = len(values) - self.f
        distances = torch.stack([(values - row).square().sum(1) for row in values])
        # The first of each sorted row is the distance to itself.
        scores = distances.sort(1).values[:, 1 : 1 + max(honest - 2, 1)].sum(1)
        best = scores.sort(stable=True).indices[: max(min(self.m, honest), 1)]
        return values[best].mean(0)


@dataclasses.dataclass
class ClippedGossip(Algorithm):
    """Gossip in which no neighbour pulls farther than tau (He, Karimireddy, Jaggi, 2022).

    Args:
        tau: The clipping radius, for the Euclidean distance between two whole models.
    """

    tau: float = 1.0

    gathers = True

    def __post_init__(self) -> None:
        _expect(self, "tau", 0 < self.tau < math.inf, "positive")

    def start(self, w: Worker) -> None:
        self.gather = w.gatherer()

    def step(self, w: Worker) -> None:
        w.update()
        if not w.mixes:
            return
        _, weights, values = self.gather(w.x)
        pulls = values - w.x
        distances = pulls.norm(dim=1)
        finite = distances.isfinite()
        w.log("discarded", (~finite).sum())
        w.log("clipped", (distances[finite] > self.tau).sum())
        weights = weights * (self.tau / distances).clamp(max=1)
        # Not a matrix product, whose order of additions depends on the BLAS library.
        w.x += (weights[:, None] * pulls)[finite].sum(0)


def _trimmed_mean(values: torch.Tensor, cut: int) -> torch.Tensor:
    """Returns each column's mean without the `cut` lowest and highest, or else its median."""
    cut = min(cut, (len(values) - 1) // 2)
    return values.sort(0).values[cut : len(values) - cut].mean(0)


def _expect(method: Algorithm, name: str, holds: bool, requirement: str) -> None:
    if not holds:
        found = getattr(method, name)
        raise ValueError(f"{type(method).__name__}: {name} is {found!r}, but must be {requirement}")
