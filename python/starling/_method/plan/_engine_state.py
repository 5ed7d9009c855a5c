"""The engine's state as named tensors, and which of them all workers share."""

from collections.abc import Callable, Container, Mapping
from typing import Any, Protocol, TypeGuard

import torch

from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._method.plan._facts import Facts

Entries = dict[str, torch.Tensor | str]
_Visited = _device.Buffer | torch.Tensor | bytes
# It edits a buffer in place, and may return the replacement of a tensor or of bytes.
Visitor = Callable[[str, _Visited], torch.Tensor | bytes | None]

ANCHOR = "algorithm/anchor"
INTERVAL_START = "algorithm/interval_start"  # a worker's own weights after its last mixing
ROW_WEIGHTS = "algorithm/row_weights"  # a worker's own, with one number for each row of a tensor
_SHARED_OVERLAP_COUNTERS = {
    f"algorithm/{name}" for name in ("effective_workers", "last_mixing_step", "last_turn", "scales")
}
OVERLAP_COUNTERS = _SHARED_OVERLAP_COUNTERS | {
    "algorithm/fragment_tokens",
    "algorithm/recent_norms",
}
# Vectors that are laid out as the parameters are, and can be split by parameter.
LEFT_OUT = "algorithm/left_out"  # error feedback
BY_TENSOR = (ANCHOR, INTERVAL_START, "algorithm/outer_momentum", LEFT_OUT)
_OUTER_STEP_ENTRIES = {
    f"algorithm/{name}"
    for name in "anchor due_step outer_momentum slow_momentum under_way under_way_round".split()
} | _SHARED_OVERLAP_COUNTERS
COUNTERS = {"steps", "lr_max"}
_ATTRIBUTES = "algorithm/python_attributes"  # absent if the algorithm has none to save


class Stateful(Protocol):
    """An engine that exposes its state to a visitor."""

    def visit_state(self, visit: Visitor) -> None: ...


def entries(engine: Stateful) -> Entries:
    """Returns tensors that share the engine's memory, and its other state as hex strings."""
    found: Entries = {}

    def visit(name: str, state: _Visited) -> bytes | None:
        if isinstance(state, bytes):
            if state or name != _ATTRIBUTES:
                found[name] = state.hex()  # torch.load accepts strings with weights_only.
            return state
        found[name] = (
            state if isinstance(state, torch.Tensor) else _device.view(state, owner=engine)
        )
        return None

    engine.visit_state(visit)
    return found


def fits(saved: object, tensor: torch.Tensor) -> TypeGuard[torch.Tensor]:
    return (
        isinstance(saved, torch.Tensor)
        and saved.shape == tensor.shape
        and saved.dtype == tensor.dtype
    )


def restore(engine: Stateful, saved: Mapping[str, object], whole: bool) -> None:
    """Loads `saved`. Unless that is the `whole` state, the other entries stay as they are."""
    remaining = dict(saved)

    def visit(name: str, state: _Visited) -> torch.Tensor | bytes | None:
        if name not in remaining and (not whole or name == _ATTRIBUTES):
            return state if isinstance(state, bytes) else None
        entry = remaining.pop(name, None)
        if isinstance(state, bytes):
            if isinstance(entry, str):
                return bytes.fromhex(entry)
        elif isinstance(state, torch.Tensor):
            if fits(entry, state):
                return entry
        else:
            tensor = _device.view(state)
            if fits(entry, tensor):
                tensor.copy_(entry)
                return None
        raise ConfigError(f"the state is damaged, or of another optimizer: {name} does not fit")

    engine.visit_state(visit)
    if remaining:
        raise ConfigError(f"the state is of another optimizer: it has {', '.join(remaining)}")


def shared(names: Mapping[str, object], facts: Facts) -> set[str]:
    """Returns those of an engine's entries that are equal in all workers."""
    # With eager updates each worker has an anchor of its own.
    is_shared = facts.state_is_shared and "algorithm/own_share" not in names
    return names.keys() & (COUNTERS | (_OUTER_STEP_ENTRIES if is_shared else set()))


def portable(saved: Mapping[str, Any], facts: Facts) -> Entries:
    """Returns the entries that do not depend on the other workers' state."""
    common = shared(saved, facts)
    return {k: v for k, v in saved.items() if k in common or k.startswith("optimizer/")}


def without_pending_step(saved: Mapping[str, Any]) -> Entries:
    """Drops a delayed outer step, whose fragment covers other elements once the lanes change.

    The workers keep their progress in that fragment, and exchange it in its next turn.
    """
    return {k: torch.full_like(v, -1) if k == "algorithm/due_step" else v for k, v in saved.items()}


def tensors_except(saved: Mapping[str, object], kept: Container[str]) -> list[str]:
    """Returns the names of the algorithm's tensors that are not `kept`."""
    return [
        name
        for name, entry in saved.items()
        if name.startswith("algorithm/") and name not in kept and not isinstance(entry, str)
    ]
