"""Refuses the uses of CUDA graphs whose replays would give wrong results in silence."""

from collections.abc import Iterable

import torch

from starling import _warnings
from starling._errors import RunError

_ADVICE = (
    "Call optimizer.step() outside the graph. torch.cuda.make_graphed_callables can capture the "
    "passes of submodules, after Starling has wrapped the model"
)


def is_capturing(device: torch.device) -> bool:
    return device.type == "cuda" and torch.cuda.is_current_stream_capturing()


def refuse_captured_step() -> None:
    raise RunError(
        "optimizer.step() was called while a CUDA graph is being captured. This method decides in "
        f"each step whether and what to exchange, which the graph's replays would skip. {_ADVICE}"
    )


def warn_of_captured_step() -> None:
    _warnings.warn(
        "optimizer.step() was called while a CUDA graph is being captured. The graph's replays "
        "repeat this step's peers and random numbers, which is right only if the method does the "
        f"same in every step. {_ADVICE}"
    )


def _is_graphed(module: torch.nn.Module) -> bool:
    forward = vars(module).get("forward")
    return getattr(forward, "__module__", None) == "torch.cuda.graphs"


def check_weights_may_move(model: torch.nn.Module, moving: Iterable[torch.Tensor]) -> None:
    """A graph keeps the addresses that the weights had during its capture."""
    moving_ids = set(map(id, moving))
    for name, module in model.named_modules():
        if _is_graphed(module) and not moving_ids.isdisjoint(map(id, module.parameters())):
            subject = f"the module {name}" if name else "the model"
            raise RunError(
                f"{subject} is a CUDA graph from torch.cuda.make_graphed_callables. Starling must "
                "move its weights into a flat buffer, and the graph would go on reading their "
                "freed memory. Call make_graphed_callables after the model is wrapped and its "
                "optimizer is built"
            )
