"""Lets AccumAdamW and torch's AdamW go on from each other's checkpoints.

AdamW corrects its moments for one update in each step, and AccumAdamW for one in each window. So a
state_dict has them scaled for AdamW, until the next step. That is done in place and by powers of
two, so that it needs no memory and changes no later bit.
"""

import functools
import math
from typing import TYPE_CHECKING, Any

import torch

if TYPE_CHECKING:
    from torch.distributed.checkpoint import DefaultLoadPlanner

SCALED_AT = "scaled_at"  # the step of that, which tells whether AdamW has trained on since
_STEP_MODULUS = 251  # A load converts that number to the parameter's type, which may be bfloat16.
_MOMENTS = "exp_avg", "exp_avg_sq"
# The keys that AdamW's checkpoints lack, or those of an earlier AccumAdamW.
_OPTIONAL_IN_STATE = {"accum_grad", SCALED_AT}
_OPTIONAL_IN_GROUP = {"window", "foreach", "fused", "decoupled_weight_decay"}

State = dict[str, Any]


def _ratios_of_corrections(steps: int, group: State) -> list[float]:
    """Returns for each moment how much smaller it is here than under AdamW."""
    windows = steps // group["window"]
    if windows == 0:  # The moments are still 0.
        return [math.inf, math.inf]
    return [(1 - float(beta) ** steps) / (1 - float(beta) ** windows) for beta in group["betas"]]


def _powers_of_two(ratios: list[float]) -> list[float]:
    return [2.0 ** round(math.log2(ratio)) if ratio < math.inf else 1 for ratio in ratios]


def scale_for_adamw(state: State, group: State) -> None:
    steps = int(state["step"])
    factors = _powers_of_two(_ratios_of_corrections(steps, group))
    for name, factor in zip(_MOMENTS, factors, strict=True):
        if factor != 1:
            state[name].mul_(factor)
    state[SCALED_AT] = torch.tensor(steps % _STEP_MODULUS, dtype=torch.float32, device="cpu")


def scale_for_windows(state: State, group: State) -> None:
    """Undoes `scale_for_adamw`, or takes over the moments if AdamW has updated them."""
    steps = int(state["step"])
    factors = _ratios_of_corrections(steps, group)
    if int(state.pop(SCALED_AT, -1)) == steps % _STEP_MODULUS and "accum_grad" in state:
        factors = _powers_of_two(factors)
    else:
        state["accum_grad"] = torch.zeros_like(state["exp_avg"])
    for name, factor in zip(_MOMENTS, factors, strict=True):
        if factor != 1:  # A load may share the tensor with the optimizer that has saved it.
            state[name] = state[name] / factor


def _item(container: Any, key: Any) -> Any:
    """Flattening has made a string of each parameter's number."""
    is_number = isinstance(container, dict) and key not in container
    return container[int(key) if is_number else key]


def fit_to_checkpoint(planner: "DefaultLoadPlanner") -> None:
    """Keeps torch.distributed.checkpoint from asking for optional keys that a checkpoint lacks."""
    if planner.metadata is None:
        return
    for name, (*path, key) in list(getattr(planner, "mappings", {}).items()):
        is_optional = key in _OPTIONAL_IN_STATE or key in _OPTIONAL_IN_GROUP
        if not is_optional or name in planner.metadata.state_dict_metadata:
            continue
        parent = functools.reduce(_item, path, planner.original_state_dict)
        if key in _OPTIONAL_IN_STATE or "betas" in parent:
            del parent[key]
            del planner.mappings[name]
            planner.state_dict.pop(name, None)
