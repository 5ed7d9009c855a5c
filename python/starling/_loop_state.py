"""What starling.Optimizer does between steps: averaging the model, saving and loading state."""

import contextlib
import itertools
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import torch

from starling import _device
from starling._errors import ConfigError, RunError
from starling._stepper import Stepper

_FORMAT = 1


class OwnModel(NamedTuple):
    """Where a worker's model is kept while the average takes its place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]


@contextlib.contextmanager
def averaged(stepper: Stepper) -> Iterator[OwnModel]:
    parameters, wire = stepper.parameters, stepper.wire
    x, g = parameters.x, parameters.g
    stepper.check_usable()
    stepper.read()
    with stepper.failing():
        # A forward pass of one worker alone has started an exchange that the others must join.
        if any(wire.gather(stepper.begun)):
            stepper.begin()
    stepper.quiesce()
    kept = x
    if not stepper.facts["workers_are_equal"]:
        if stepper.holds_gradients():
            kept = x.clone()
        else:
            parameters.drop_gradients()
            kept = g.data.copy_(x)
    borrows_g = kept.data_ptr() == g.data_ptr()
    buffers = parameters.buffers()
    own = OwnModel(kept, {name: buffer.clone() for name, buffer in buffers.items()})
    stepper.paused = True
    try:
        with stepper.failing():
            if kept is not x:
                weight = stepper.engine.estimate_in_place()
                weights = wire.sum(torch.tensor([weight], dtype=torch.float64, device="cpu"))
                wire.sum(x).div_(weights.item())
                parameters.write()
            for buffer in buffers.values():
                if buffer.is_floating_point() and buffer.numel():
                    # In float64, so that a buffer that all workers share stays as it is.
                    total = wire.sum(buffer.flatten().double() / stepper.team.workers)
                    buffer.copy_(total.view(buffer.shape))
        yield own
    finally:
        stepper.paused = False
        if kept is not x:
            parameters.read()
            x.copy_(kept)
            parameters.write()
        if borrows_g:
            parameters.drop_gradients()
            kept.zero_()
        for name, buffer in parameters.buffers().items():
            if name in own.buffers and buffer.shape == own.buffers[name].shape:
                buffer.copy_(own.buffers[name])


def _place(stepper: Stepper) -> dict[str, int]:
    team, sharded = stepper.team, stepper.parameters.sharded
    return {
        "worker": team.worker,
        "workers": team.workers,
        "shard": team.position if sharded else 0,
        "shards": len(team.lanes) if sharded else 1,
    }


def _name(place: Mapping[str, int]) -> str:
    shard = "shard {shard} of {shards} of " * (place["shards"] > 1)
    return (shard + "worker {worker} of {workers}").format_map(place)


def save(stepper: Stepper, own: OwnModel | None) -> dict[str, Any]:
    parameters = stepper.parameters
    if stepper.begun and stepper.facts["in_python"]:
        raise RunError(
            "a forward pass has begun the algorithm's next step; save after step(), and evaluate "
            "in torch.no_grad()"
        )
    stepper.quiesce()
    if own is None:
        stepper.read()
    engine = stepper.engine
    entries: dict[str, torch.Tensor | str] = {}

    def visit(name: str, state: _device.Buffer | bytes) -> bytes | None:
        if isinstance(state, bytes):
            entries[name] = state.hex()  # which torch.load takes with weights_only
            return state
        entries[name] = _device.view(state, owner=engine)
        return None

    engine.visit_state(visit)
    return {
        "format": _FORMAT,
        **_place(stepper),
        "method": stepper.facts["method"],
        "tensors": parameters.describe(),
        "weight_decays": stepper.weight_decays,
        "parameters": parameters.x if own is None else own.x.clone(),
        "buffers": parameters.buffers() if own is None else own.buffers,
        "engine": entries,
        "bytes_sent": stepper.bytes_sent,
    }


def _fits(saved: Any, tensor: torch.Tensor) -> bool:
    return (
        isinstance(saved, torch.Tensor)
        and saved.shape == tensor.shape
        and saved.dtype == tensor.dtype
    )


def check(stepper: Stepper, state: Any) -> Mapping[str, Any]:
    """Returns Starling's part of a state_dict, if it fits this worker, model and method."""
    stepper.check_usable()
    saved = state.get("starling") if isinstance(state, Mapping) else None
    if not isinstance(saved, Mapping):
        raise ConfigError(
            "this is not the state_dict of a starling.Optimizer; load that of a torch optimizer "
            "into the torch optimizer"
        )
    if saved.get("format") != _FORMAT:
        raise ConfigError(
            f"the state has format {saved.get('format')}; this release reads {_FORMAT}"
        )
    parameters, place = stepper.parameters, _place(stepper)
    needed = {*place, *"method tensors weight_decays parameters buffers engine bytes_sent".split()}
    if missing := needed - saved.keys():
        raise ConfigError(f"the state is damaged: it lacks {', '.join(sorted(missing))}")
    stepper.check_same_method(saved["method"])
    keys = ("shard", "shards") if stepper.facts["replicated"] else place
    if any(saved[key] != place[key] for key in keys):
        raise ConfigError(
            f"this is the state of {_name(saved)}, and this process is {_name(place)}; workers "
            "differ, so each process saves and loads its own"
        )
    for theirs, ours in itertools.zip_longest(saved["tensors"], parameters.describe()):
        if theirs != ours:
            raise ConfigError(f"the state is that of another model: it has {theirs}, not {ours}")
    if list(saved["weight_decays"]) != stepper.weight_decays:
        raise ConfigError(
            f"the state's groups have the weight decays {saved['weight_decays']}, not "
            f"{stepper.weight_decays}"
        )
    if not _fits(saved["parameters"], parameters.x):
        raise ConfigError("the state is damaged: its parameters have another size or type")
    for name, buffer in parameters.buffers().items():
        if not _fits(saved["buffers"].get(name), buffer):
            raise ConfigError(f"the state is that of another model: it has no such buffer {name}")
    return saved


def load(stepper: Stepper, saved: Mapping[str, Any]) -> None:
    """Loads what `check` has returned."""
    parameters, entries = stepper.parameters, dict(saved["engine"])
    stepper.restart()
    engine = stepper.engine

    def visit(name: str, state: _device.Buffer | bytes) -> bytes | None:
        entry = entries.pop(name, None)
        if isinstance(state, bytes):
            if isinstance(entry, str):
                return bytes.fromhex(entry)
        elif _fits(entry, own := _device.view(state)):
            own.copy_(entry)
            return None
        raise ConfigError(f"the state is damaged, or of another optimizer: {name} does not fit")

    with stepper.failing():
        engine.visit_state(visit)
        if entries:
            raise ConfigError(f"the state is of another optimizer: it has {', '.join(entries)}")
    parameters.read()
    parameters.x.copy_(saved["parameters"])
    parameters.write()
    for name, buffer in parameters.buffers().items():
        buffer.copy_(saved["buffers"][name])
    stepper.first_step = int(saved["engine"]["steps"])
    stepper.earlier_bytes = saved["bytes_sent"] - engine.bytes_sent()
