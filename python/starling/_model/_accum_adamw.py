"""AccumAdam as a torch optimizer. optim/optimizers/accum_adam has the equations and the kernel."""

import collections
import operator
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import torch

from starling._base import _torch_internals
from starling._base.gpu import _kernel_checks, _list_kernels
from starling._model import _adamw_checkpoints
from starling._model._parameters import is_sharded, local

_STATES = "accum_grad", "exp_avg", "exp_avg_sq"  # in the rule's order
_LEAST_EPS = 1e-30  # as in accum_adam.proto
_UNSUPPORTED = "amsgrad", "capturable", "differentiable"

# The parameters, their gradients and each of their states. Python's share of a step with many small
# tensors is least if `map` goes through whole columns.
_Columns = Sequence[Sequence[torch.Tensor]]
_states_of = operator.itemgetter(*_STATES)
_memory_of = operator.attrgetter("dtype", "device", "nbytes")
_PLAIN_CLASSES = {torch.Tensor, torch.nn.Parameter}  # A subclass may have no memory of its own.


def _check(group: dict[str, Any]) -> None:
    for name in _UNSUPPORTED:
        if group.get(name):
            raise ValueError(f"AccumAdamW does not support {name}=True")
    if not group["eps"] >= _LEAST_EPS:
        raise ValueError(f"eps must be at least {_LEAST_EPS}, not {group['eps']}")
    for name in "lr", "weight_decay":
        if not group[name] >= 0:
            raise ValueError(f"{name} must be at least 0, not {group[name]}")
    if len(group["betas"]) != 2 or not all(0 <= beta < 1 for beta in group["betas"]):
        raise ValueError(f"betas must be two numbers from 0 to below 1, not {group['betas']}")
    if type(group["window"]) is not int or group["window"] < 1:
        raise ValueError(f"window must be a whole number of steps, not {group['window']!r}")


def _operands(
    parameters: list[torch.Tensor], states: list[dict[str, Any]], maximize: bool
) -> _Columns:
    gradients = [*map(operator.attrgetter("grad"), parameters)]
    if any(gradient.is_sparse for gradient in gradients):
        raise RuntimeError("AccumAdamW does not support sparse gradients")
    if maximize:
        gradients = [-gradient for gradient in gradients]
    columns: _Columns = [parameters, gradients, *zip(*map(_states_of, states), strict=True)]
    if any(map(is_sharded, parameters)):
        columns = [parameters, [*map(_laid_out_as, parameters, gradients)], *columns[2:]]
        columns = [[*map(local, column)] for column in columns]
    if any(map(torch.Tensor.is_complex, parameters)):
        columns = [[*map(_as_real, column)] for column in columns]
    return columns


def _laid_out_as(parameter: torch.Tensor, gradient: torch.Tensor) -> torch.Tensor:
    """Under tensor parallelism, a replicated parameter's gradient may be a partial sum."""
    if is_sharded(parameter) and is_sharded(gradient):
        if gradient.placements != parameter.placements:
            return gradient.redistribute(placements=parameter.placements)
    return gradient


def _as_real(tensor: torch.Tensor) -> torch.Tensor:
    return torch.view_as_real(tensor) if tensor.is_complex() else tensor


def _fit_kernel(columns: _Columns) -> list[bool]:
    """Says for each parameter whether all its operands are like arrays of one type."""
    memories = zip(*(map(_memory_of, column) for column in columns), strict=True)
    layouts = zip(*(map(torch.Tensor.is_contiguous, column) for column in columns), strict=True)
    classes = zip(*(map(type, column) for column in columns), strict=True)
    return [
        all(contiguous) and len({*memory}) == 1 and _PLAIN_CLASSES.issuperset(kinds)
        for memory, contiguous, kinds in zip(memories, layouts, classes, strict=True)
    ]


def _update_unlike_arrays(step: _list_kernels.AccumAdamStep, row: Sequence[torch.Tensor]) -> None:
    """Updates a tensor in the order of its memory, such as channels_last, or else on copies."""
    x = row[0]
    axes = sorted(range(x.dim()), key=x.stride, reverse=True)
    dtype = torch.promote_types(x.dtype, torch.float32)

    def is_array(one: torch.Tensor) -> bool:
        is_alike = one.dtype == x.dtype and one.device == x.device
        return type(one) in _PLAIN_CLASSES and one.is_contiguous() and is_alike

    views = [operand.permute(axes) for operand in row]
    arrays = [
        one if is_array(one) else torch.empty(one.shape, dtype=dtype, device=x.device).copy_(one)
        for one in views
    ]
    _list_kernels.accum_adam(step, [arrays])
    for index, (view, updated) in enumerate(zip(views, arrays, strict=True)):
        if index != 1 and updated is not view:
            view.copy_(updated)


class AccumAdamW(torch.optim.Optimizer):
    """AdamW whose moments take in the mean gradient of each `window` of steps.

    It is the optimizer of `"gossip_accum_adam"` (docs/paper_method.md). It has AdamW's arguments,
    groups and names of state, and each loads the other's checkpoint. A window of 1 gives AdamW.

    Args:
        params: The parameters, or their groups.
        lr: The learning rate.
        betas: The decay of the two moments, which is applied once in each window.
        eps: It is added to the root of the second moment.
        weight_decay: It shrinks the weights, as in AdamW.
        amsgrad: Must be False.
        window: The number of steps. It should grow with the number of workers.
        maximize: Follows the gradient upwards.
        foreach: Has no effect.
        capturable: Must be False.
        differentiable: Must be False.
        fused: Has no effect.
    """

    def __init__(
        self,
        params: Iterable[Any],
        lr: float | torch.Tensor = 1e-3,
        betas: tuple[float, float] = (0.9, 0.999),
        eps: float = 1e-8,
        weight_decay: float = 1e-2,
        amsgrad: bool = False,
        *,
        window: int = 4,
        maximize: bool = False,
        foreach: bool | None = None,
        capturable: bool = False,
        differentiable: bool = False,
        fused: bool | None = None,
    ) -> None:
        defaults = {
            "lr": lr,
            "betas": betas,
            "eps": eps,
            "weight_decay": weight_decay,
            "amsgrad": amsgrad,
            "window": window,
            "maximize": maximize,
            "capturable": capturable,
            "differentiable": differentiable,
            # AdamW looks for these in a checkpoint.
            "foreach": foreach,
            "fused": fused,
            "decoupled_weight_decay": True,
        }
        super().__init__(params, defaults)

    def add_param_group(self, param_group: dict[str, Any]) -> None:
        """Adds a group, as in torch."""
        _check({**self.defaults, **param_group})
        super().add_param_group(param_group)

    def __setstate__(self, state: dict[str, Any]) -> None:
        defaults = state.get("defaults") or self.defaults
        for group in state["param_groups"]:
            group.setdefault("window", defaults["window"])
            group.setdefault("maximize", False)
            _check(group)
        super().__setstate__(state)
        for of_parameter in self.state.values():
            if "step" in of_parameter and not torch.is_tensor(of_parameter["step"]):
                of_parameter["step"] = torch.tensor(float(of_parameter["step"]), device="cpu")

    def state_dict(self) -> dict[str, Any]:
        """Returns the state as in torch, in a form from which AdamW can go on too."""
        for group in self.param_groups:
            for parameter in group["params"]:
                if self.state.get(parameter):
                    _adamw_checkpoints.scale_for_adamw(self._state_of(parameter, group), group)
        _torch_internals.before_load_plans(_adamw_checkpoints.fit_to_checkpoint)
        return super().state_dict()

    def _state_of(self, parameter: torch.Tensor, group: dict[str, Any]) -> dict[str, Any]:
        state: dict[str, Any] = self.state[parameter]
        if not state:
            state["step"] = torch.zeros((), dtype=torch.float32, device="cpu")
            state.update({name: torch.zeros_like(parameter) for name in _STATES})
        if not state["step"].is_cpu:  # Reading it would wait for the GPU in every step.
            state["step"] = state["step"].cpu()
        if _adamw_checkpoints.SCALED_AT in state or "accum_grad" not in state:
            _adamw_checkpoints.scale_for_windows(state, group)
        return state

    def _update(self, group: dict[str, Any]) -> None:
        parameters = [parameter for parameter in group["params"] if parameter.grad is not None]
        if not parameters:
            return
        states = [self._state_of(parameter, group) for parameter in parameters]
        columns = _operands(parameters, states, group["maximize"])
        counters = [state["step"] for state in states]
        # With a number in its place, torch would make a tensor of it for each counter.
        _torch_internals.for_each("add_", counters, torch.ones((), device="cpu"), alpha=1)
        steps = map(torch.Tensor.item, counters)
        batches = collections.defaultdict(list)
        operands = zip(*columns, strict=True)
        for one, number, fits_kernel in zip(operands, steps, _fit_kernel(columns), strict=True):
            batches[int(number), one[0].device, one[0].dtype, fits_kernel].append(one)
        constants = *group["betas"], group["eps"], group["window"]
        for (number, device, _, fits_kernel), rows in batches.items():
            _kernel_checks.require_kernels(device, "AccumAdamW")
            settings = *constants, number, group["lr"], group["weight_decay"]
            step = _list_kernels.AccumAdamStep(*map(float, settings))
            if fits_kernel:
                _list_kernels.accum_adam(step, rows)
            else:
                for row in rows:
                    _update_unlike_arrays(step, row)

    @torch.no_grad()
    def step(self, closure: Callable[[], Any] | None = None) -> Any:
        """Updates the parameters that have a gradient, and returns what `closure` has returned."""
        loss = None
        if closure is not None:
            with torch.enable_grad():
                loss = closure()
        for group in self.param_groups:
            self._update(group)
        return loss
