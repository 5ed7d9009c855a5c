"""Starling's elementwise optimizers in torch's operations, for a model on a GPU.

Each takes the numbers of its RuleOf in optim/optimizers, which has the equations and is the
reference, and then x, the gradient and the state. None changes the gradient.
"""

from collections.abc import Callable

import torch


def _penalized(g: torch.Tensor, x: torch.Tensor, weight_decay: float) -> torch.Tensor:
    return g.add(x, alpha=weight_decay) if weight_decay else g


def _shrink(x: torch.Tensor, factor: float) -> None:
    if factor != 1:
        x.mul_(factor)


def _sgd(numbers: list[float], x: torch.Tensor, g: torch.Tensor, *state: torch.Tensor) -> None:
    lr, weight_decay, momentum, nesterov = numbers
    g = _penalized(g, x, weight_decay)
    for velocity in state:
        torch.add(g, velocity, alpha=momentum, out=velocity)
        g = g.add(velocity, alpha=momentum) if nesterov else velocity
    x.add_(g, alpha=-lr)


def _sign_sgd(numbers: list[float], x: torch.Tensor, g: torch.Tensor, *state: torch.Tensor) -> None:
    lr, weight_decay, momentum = numbers
    for mean in state:
        g = mean.lerp_(g, 1 - momentum)
    _shrink(x, 1 - lr * weight_decay)
    x.add_(torch.where(g.isnan(), g, g.sign()), alpha=-lr)  # torch's sign would hide a NaN.


def _adam(
    numbers: list[float], x: torch.Tensor, g: torch.Tensor, m: torch.Tensor, v: torch.Tensor
) -> None:
    beta1, beta2, eps, shrink, l2, step_size, root_second = numbers
    _shrink(x, shrink)
    g = _penalized(g, x, l2)
    m.lerp_(g, 1 - beta1)
    v.mul_(beta2).addcmul_(g, g, value=1 - beta2)
    x.addcdiv_(m, v.sqrt().add_(eps / root_second), value=-step_size / root_second)


def _accum_adam(
    numbers: list[float], x: torch.Tensor, g: torch.Tensor, *state: torch.Tensor
) -> None:
    *of_adam, share, ends_window = numbers
    beta1, beta2, _, _, l2, *_ = of_adam
    mean, m, v = state
    mean.add_(_penalized(g, x, l2), alpha=share)
    _adam(of_adam, x, g, m.clone(), v.clone())
    if ends_window:
        m.lerp_(mean, 1 - beta1)
        v.mul_(beta2).addcmul_(mean, mean, value=1 - beta2)
        mean.zero_()


RULES: dict[str, Callable[..., None]] = {
    "accum_adam": _accum_adam,
    "adam": _adam,
    "sgd": _sgd,
    "sign_sgd": _sign_sgd,
}
