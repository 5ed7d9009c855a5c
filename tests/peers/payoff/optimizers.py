"""Lion, Muon and Prodigy in plain PyTorch, as a script would bring them."""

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


class Prodigy(torch.optim.Optimizer):
    """Adam, times a growing estimate d of the distance to go (Mishchenko and Defazio, 2024)."""

    def __init__(self, parameters: Iterable[nn.Parameter], lr: float) -> None:
        super().__init__(parameters, {"lr": lr, "d": 1e-6, "numerator": 0.0})

    @torch.no_grad()
    def step(self) -> None:
        (group,) = self.param_groups
        distance = group["d"]
        weight = group["lr"] * distance**2
        decay = 0.999**0.5
        group["numerator"] *= decay
        denominator = 0.0
        for parameter in group["params"]:
            state = self.state[parameter]
            if not state:
                state["first"] = parameter.clone()
                for name in "exp_avg", "exp_avg_sq", "sum_of_gradients":
                    state[name] = torch.zeros_like(parameter)
            gradient = parameter.grad
            group["numerator"] += weight * (gradient * (state["first"] - parameter)).sum().item()
            state["sum_of_gradients"].mul_(decay).add_(gradient, alpha=weight)
            denominator += state["sum_of_gradients"].abs().sum().item()
            scaled = distance * gradient
            state["exp_avg"].lerp_(scaled, 0.1)
            state["exp_avg_sq"].lerp_(scaled.square(), 0.001)
            root = state["exp_avg_sq"].sqrt().add_(1e-8 * distance)
            parameter.addcdiv_(state["exp_avg"], root, value=-group["lr"] * distance)
        if denominator > 0:
            group["d"] = max(distance, group["numerator"] / denominator)
