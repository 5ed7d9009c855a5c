"""Refuses the uses of CUDA graphs whose replays would give wrong results in silence."""

import functools
import types
from collections.abc import Iterable, Iterator
from typing import NoReturn

import torch

from starling._base._errors import RunError

_ADVICE = (
    "Call optimizer.step() outside the graph. torch.cuda.make_graphed_callables can capture the "
    "passes of submodules, after Starling has wrapped the model"
)


def refuse_captured_step() -> None:
    raise RunError(
        "optimizer.step() was called while a CUDA graph is being captured. The host decides what "
        f"each step of this method does, which the graph's replays would skip. {_ADVICE}"
    )


def _is_graphed(forward: object) -> bool:
    return getattr(forward, "__module__", None) == "torch.cuda.graphs"


def _replay_cells(forward: object) -> Iterator[types.CellType]:
    """Yields the variables through which a graphed forward calls the replays of its graphs.

    It replays only in the training mode of its capture. In the other mode it calls the forward
    that it has replaced, which may be graphed too.
    """
    if not (isinstance(forward, types.FunctionType) and _is_graphed(forward)):
        return
    for name, cell in zip(forward.__code__.co_freevars, forward.__closure__ or (), strict=True):
        if name == "graphed":
            yield cell
        elif name in ("orig_call", "orig_fwd"):
            yield from _replay_cells(cell.cell_contents)


def _refuse_stale_graph(name: str, *_: object, **__: object) -> NoReturn:
    subject = f"the module {name}" if name else "the model"
    raise RunError(
        f"{subject} is a CUDA graph from torch.cuda.make_graphed_callables, which has captured the "
        "addresses that its weights had before Starling's flat buffer took them. Its replay would "
        "read freed memory. Call make_graphed_callables only after the model is wrapped and its "
        "optimizer is built"
    )


def disable_graphs_of(model: torch.nn.Module, moving: Iterable[torch.Tensor]) -> None:
    """Makes each graph that holds the address of a moving weight raise in place of its replay.

    A script that never replays such a graph is right, and keeps running.
    """
    moving_ids = set(map(id, moving))
    for name, module in model.named_modules():
        forward = vars(module).get("forward")
        if not _is_graphed(forward) or moving_ids.isdisjoint(map(id, module.parameters())):
            continue
        cells = list(_replay_cells(forward))
        if not cells:  # This version of torch would replay unseen.
            _refuse_stale_graph(name)
        for cell in cells:
            cell.cell_contents = functools.partial(_refuse_stale_graph, name)
