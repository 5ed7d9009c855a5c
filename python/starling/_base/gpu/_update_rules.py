"""Starling's elementwise optimizers in torch's operations, for a model on a GPU.

Each takes the numbers of its RuleOf in optim/optimizers, which has the equations and is the
reference, and then x, the gradient and the state. None changes the gradient.
"""

from collections.abc import Callable

import torch

from starling._base._torch_internals import for_each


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


def accum_adam(numbers: list[float], *operands: list[torch.Tensor]) -> None:
    """Takes a list of tensors in place of each tensor."""
    beta1, beta2, eps, shrink, l2, step_size, root_second, share, ends_window = numbers
    x, g, mean, m, v = operands
    if shrink != 1:
        for_each("mul_", x, shrink)
    if l2:
        g = [_penalized(one, weights, l2) for one, weights in zip(g, x, strict=True)]
    for_each("add_", mean, g, alpha=share)
    first = for_each("mul", m, beta1)
    for_each("add_", first, g, alpha=1 - beta1)
    root = for_each("mul", v, beta2)
    for_each("addcmul_", root, g, g, value=1 - beta2)
    for_each("sqrt_", root)
    for_each("add_", root, eps / root_second)
    for_each("addcdiv_", x, first, root, value=-step_size / root_second)
    if ends_window:
        for_each("mul_", m, beta1)
        for_each("add_", m, mean, alpha=1 - beta1)
        for_each("mul_", v, beta2)
        for_each("addcmul_", v, mean, mean, value=1 - beta2)
        for_each("zero_", mean)


RULES: dict[str, Callable[..., None]] = {
    "accum_adam": lambda numbers, *tensors: accum_adam(numbers, *([one] for one in tensors)),
    "adam": _adam,
    "sgd": _sgd,
    "sign_sgd": _sign_sgd,
}
