"""Lion and Muon in plain PyTorch, as a script would bring them."""

from collections.abc import Iterable, Iterator

import torch
from torch import nn


class _WithMomentum(torch.optim.Optimizer):
    """An optimizer with decoupled weight decay, whose only state is a momentum."""

    def __init__(self, parameters: Iterable[nn.Parameter], lr: float, weight_decay: float) -> None:
        super().__init__(parameters, {"lr": lr, "weight_decay": weight_decay})

    def _decayed(self) -> Iterator[tuple[nn.Parameter, torch.Tensor, float]]:
        """Decays each parameter, and yields it with its momentum and its rate."""
        for group in self.param_groups:
            for parameter in group["params"]:
                momentum = self.state[parameter].setdefault("momentum", torch.zeros_like(parameter))
                parameter.mul_(1 - group["lr"] * group["weight_decay"])
                yield parameter, momentum, group["lr"]


class Lion(_WithMomentum):
    """Steps by the sign of a momentum (Chen et al., 2023)."""

    @torch.no_grad()
    def step(self) -> None:
        for parameter, momentum, lr in self._decayed():
            parameter.sub_(momentum.lerp(parameter.grad, 0.1).sign_(), alpha=lr)
            momentum.lerp_(parameter.grad, 0.01)


def _orthogonalized(matrix: torch.Tensor) -> torch.Tensor:
    is_tall = len(matrix) > matrix.shape[1]
    x = (matrix.T if is_tall else matrix) / (matrix.norm() + 1e-7)
    for _ in range(5):
        gram = x @ x.T
        polynomial = torch.addmm(gram, gram, gram, beta=-4.775, alpha=2.0315)
        x = torch.addmm(x, polynomial, x, beta=3.4445)
    return x.T if is_tall else x


class Muon(_WithMomentum):
    """Muon at AdamW's step size, in float32, because torch's bfloat16 is slow on most CPUs."""

    @torch.no_grad()
    def step(self) -> None:
        for parameter, momentum, lr in self._decayed():
            momentum.mul_(0.95).add_(parameter.grad)
            update = _orthogonalized(parameter.grad.add(momentum, alpha=0.95))
            parameter.sub_(update, alpha=0.2 * lr * max(parameter.shape) ** 0.5)
