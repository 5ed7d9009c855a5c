"""Starling's state inside the state_dict of an optimizer.

A record is a flat dict with all that one process needs to resume. starling.Optimizer puts it under
the top-level key "starling". torch drops that key, and keeps those of a parameter group. So the
first group holds the same values once more, which costs nothing in a file:

    "starling": {"format": 2, "steps": ..., "workers": ..., "method": ...,
                 "shard 0 of 1": {"shared": {...}, "worker 3": {...}}}

torch.distributed.checkpoint stores each key once. It therefore keeps one copy of what all workers
share, such as DiLoCo's anchor, and each worker's own state.
"""

from collections.abc import Mapping
from typing import Any

import torch

from starling import _nested, _torch_internals, _warnings
from starling._errors import ConfigError, RunError
from starling._gpu._pieces import on_host
from starling._loop.checkpoints import _load_planner, _save_planner
from starling._loop.engine._averaging import LocalModelBackup
from starling._loop.engine._session import Session
from starling._loop.engine._state_reconciler import StateReconciler
from starling._loop.engine._stepper import Phase, Stepper
from starling._loop.model._parameters import checksum, local
from starling._loop.plan import _engine_state

KEY = _load_planner.KEY
AUTO = _load_planner.AUTO
EDITS = _load_planner.EDITS
LANES = _load_planner.LANES
ORIGIN = _load_planner.ORIGIN
PROPERTIES = _load_planner.PROPERTIES
Record = dict[str, Any]

_FORMAT_OF_RECORD = 1
_FORMAT_IN_GROUP = 2
_RUN_KEYS = ("method", "workers")
_SHARD_KEYS = ("tensors", "weight_decays")
_REQUIRED_KEYS = {
    *_RUN_KEYS,
    *_SHARD_KEYS,
    *"worker shard shards parameters buffers engine bytes_sent".split(),
}


def place(session: Session) -> dict[str, int]:
    mesh = session.mesh
    sharded = session.parameters.sharded
    return {
        "worker": session.plan.worker,
        "workers": session.facts.workers,
        "shard": mesh.rank_in_worker if sharded else 0,
        "shards": len(mesh.peer_groups) if sharded else 1,
    }


def _record(
    stepper: Stepper, reconciler: StateReconciler, backup: LocalModelBackup | None
) -> Record:
    session = stepper.session
    parameters = session.parameters
    phase = backup.phase if backup else stepper.phase
    if phase is Phase.BEGUN and session.facts.in_python:
        raise RunError(
            "a forward pass has begun the algorithm's next step; save after step(), and evaluate "
            "in torch.no_grad()"
        )
    stepper.quiesce()
    if backup is None:
        reconciler.apply_script_changes()
    origin = session.membership.origin
    record: Record = {
        "format": _FORMAT_OF_RECORD,
        **place(session),
        "method": session.facts.method,
        LANES: session.next_lanes,
        "tensors": parameters.describe(),
        "weight_decays": session.plan.weight_decays,
        "parameters": parameters.x
        if backup is None
        else on_host(backup.x, copy=backup.in_gradient_buffer),
        "buffers": parameters.buffers() if backup is None else backup.buffers,
        "engine": stepper.entries(),
        "bytes_sent": session.bytes_sent,
        # What the first step after a resume still has to attend to.
        "loss": reconciler.inexact_reason,
        "sums_before_load": repr(reconciler.checksums),
    }
    # These keys are optional, as torch.distributed.checkpoint refuses a checkpoint that lacks one.
    if stepper.tokens.are_weights:
        record["tokens"] = stepper.tokens.count
    if origin is not None:
        record[ORIGIN] = origin
        record[PROPERTIES] = session.site_properties.to_text()
    if session.facts.keeps_local_steps:
        record[EDITS] = stepper.edit_watch.has_found
    if stepper.tuner is not None:
        record[AUTO] = stepper.tuner.schedule.to_text()
    return record


def _copy_with_string_keys(value: object) -> _nested.Container | None:
    return {str(key): item for key, item in value.items()} if isinstance(value, Mapping) else None


def _local_if_tensor(value: object) -> object:
    return local(value) if isinstance(value, torch.Tensor) else value


def sum_of_moments(torch_state: Mapping[str, Any]) -> float:
    """Returns a checksum that tells one worker's optimizer state from another's."""
    states = [state for state in torch_state["state"].values() if isinstance(state, Mapping)]
    tensors = [v for state in states for v in state.values() if isinstance(v, torch.Tensor)]
    return sum(checksum(tensor) for tensor in tensors if tensor.is_floating_point())


def _check_flattening(session: Session) -> None:
    """Refuses or warns if flatten_optimizer_state_dict would lose state that the method needs.

    A flattened state is rebuilt from the torch optimizer's own keys, so without Starling's.
    """
    if session.optimizer is not None and session.facts.replicated:
        return
    problem = "flatten_optimizer_state_dict would lose Starling's state; leave it off"
    # Release 0f58983e, which had only starling.Optimizer, left its torch optimizer alone.
    if session.optimizer is None or session.options.is_module:
        raise ConfigError(problem)
    _warnings.warn(problem)


def state_dict(
    stepper: Stepper,
    reconciler: StateReconciler,
    torch_state: dict[str, Any],
    backup: LocalModelBackup | None,
    at_top: bool,
) -> dict[str, Any]:
    """Returns `torch_state`, the optimizer's own state_dict, with Starling's state added."""
    session = stepper.session
    # Rank 0's state is loaded into every process's, which must therefore have the same keys.
    is_flattened, is_for_all = _torch_internals.state_dict_options()
    if is_flattened:
        _check_flattening(session)
        return torch_state
    _torch_internals.before_load_plans(_load_planner.fit_to_checkpoint)
    record = _record(stepper, reconciler, backup)
    if not {"state", "param_groups"} <= torch_state.keys():  # The optimizer has a form of its own.
        return {**torch_state, KEY: record}
    engine = record["engine"]
    replicated = session.facts.replicated
    names = _engine_state.shared(engine, session.facts)
    steps = int(engine["steps"])
    shared = {key: record[key] for key in _SHARD_KEYS}
    shared.update(steps=steps, engine={name: engine[name] for name in names})
    elsewhere = {"format", *_load_planner.OPTIONAL_KEYS, *_RUN_KEYS, *_SHARD_KEYS}
    per_worker = {k: v for k, v in record.items() if k not in elsewhere}
    per_worker.update(steps=steps, engine={k: v for k, v in engine.items() if k not in names})
    if _torch_internals.in_distributed_checkpoint():
        if stepper.tokens.count and not session.facts.is_elastic:
            _warnings.warn(
                "torch.distributed.checkpoint will not restore what add_tokens() has counted since "
                "the last outer step; for an exact resume, save right after one"
            )
        # That package takes each entry of "state" from any worker, so each also saves its own.
        moments = {} if replicated or is_for_all else {"moments": torch_state["state"]}
        per_worker = _nested.map_leaves(
            {**per_worker, **moments}, _local_if_tensor, _copy_with_string_keys
        )
        at_top = False
        if is_for_all or not _torch_internals.before_loads(_load_planner.unshare_memory):
            # A load in place needs keys that share no memory.
            per_worker = on_host(per_worker, copy=True)
        _torch_internals.before_load_plans(_load_planner.skip_duplicates, in_overrides=True)
        _torch_internals.edit_save_plans(
            _save_planner.mark_duplicates, _save_planner.drop_duplicates
        )
    elif not replicated:
        per_worker["sum_of_moments"] = sum_of_moments(torch_state)
    worker = f"worker {0 if replicated or is_for_all else record['worker']}"
    in_group = {
        "format": _FORMAT_IN_GROUP,
        "steps": steps,
        **{key: record[key] for key in _RUN_KEYS},
    }
    in_group |= {key: record[key] for key in _load_planner.OPTIONAL_KEYS if key in record}
    if not (is_for_all and record["shards"] > 1):
        in_group["shard {shard} of {shards}".format_map(record)] = {
            "shared": shared,
            worker: per_worker,
        }
    first, *others = torch_state["param_groups"]
    state = {**torch_state, "param_groups": [{**first, KEY: in_group}, *others]}
    return {**state, KEY: record} if at_top else state


def _check_format(saved: object, expected: int) -> None:
    found = saved.get("format") if isinstance(saved, Mapping) else None
    if found != expected:
        raise ConfigError(f"the state has format {found}; this release reads {expected}")


def _record_in(in_group: Mapping[str, Any], position: Mapping[str, int]) -> Record:
    """Returns this worker's record, else another worker's, else only the run's common fields."""
    run = {key: in_group[key] for key in (*_RUN_KEYS, "steps")}
    run[ORIGIN] = in_group.get(ORIGIN, "")
    run[AUTO] = in_group.get(AUTO)
    run[EDITS] = in_group.get(EDITS)
    run[PROPERTIES] = in_group.get(PROPERTIES)
    run[LANES] = in_group.get(LANES)
    shard = in_group.get("shard {shard} of {shards}".format_map(position), {})
    # What a checkpoint lacks keeps the values of the optimizer that it was loaded into.
    current = {key: part for key, part in shard.items() if part["steps"] == run["steps"]}
    shared = current.pop("shared", None)
    if shared is None:
        return run
    fallback: Record = next(iter(current.values()), {})
    per_worker: Record = current.get(f"worker {position['worker']}") or fallback
    # Flattening a state_dict drops its empty dicts.
    engine = {**per_worker.get("engine", {}), **shared["engine"]}
    return {**run, **shared, "buffers": {}, **per_worker, "engine": engine}


def split_state(state: object, session: Session) -> tuple[dict[str, Any], Record | None]:
    """Returns the optimizer's plain state_dict, and Starling's record if there is one."""
    if not isinstance(state, Mapping):
        raise ConfigError(f"this is not the state_dict of an optimizer, but a {type(state)}")
    torch_state = {key: value for key, value in state.items() if key != KEY}
    groups = [dict(group) for group in torch_state.get("param_groups", ())]
    in_group = groups[0].pop(KEY, None) if groups else None
    if groups:
        torch_state["param_groups"] = groups
    if KEY in state:
        _check_format(state[KEY], _FORMAT_OF_RECORD)
        if missing := _REQUIRED_KEYS - state[KEY].keys():
            raise ConfigError(f"the state is damaged: it lacks {', '.join(sorted(missing))}")
        return torch_state, dict(state[KEY])
    if in_group is None:
        return torch_state, None
    _check_format(in_group, _FORMAT_IN_GROUP)
    try:
        return torch_state, _record_in(in_group, place(session))
    except (KeyError, TypeError, AttributeError) as error:
        raise ConfigError(f"the state is damaged: {error!r}") from error
