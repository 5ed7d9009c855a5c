"""Starling's state inside the state_dict of an optimizer.

A record is a flat dict with all that one process needs to resume. starling.Optimizer puts it under
the top-level key "starling". torch drops that key, and keeps those of a parameter group. So the
first group holds the same values once more, which costs nothing in a file:

    "starling": {"format": 2, "steps": ..., "workers": ..., "method": ...,
                 "shard 0 of 1": {"shared": {...}, "worker 3": {...}}}

torch.distributed.checkpoint stores each key once. It therefore keeps one copy of what all workers
share, such as DiLoCo's anchor, and each worker's own state.
"""

import enum
from collections.abc import Mapping
from typing import Any

import torch

from starling._base import _nested, _torch_internals
from starling._base._errors import ConfigError, RunError
from starling._base.gpu._pieces import on_host
from starling._checkpoints import _load_planner, _record_age, _save_planner
from starling._method.engine._final_average import LocalModelBackup
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import Phase, Stepper
from starling._method.plan import _engine_state
from starling._model._optimizer_set import optimizers_in
from starling._model._optimizer_state import sum_of_moments
from starling._model._parameters import local

KEY = _load_planner.KEY
AUTO = _load_planner.AUTO
EDITS = _load_planner.EDITS
LANES = _load_planner.LANES
ORIGIN = _load_planner.ORIGIN
PROPERTIES = _load_planner.PROPERTIES
REGIMES = _load_planner.REGIMES
STEP_SOURCE = "step_source"  # only in a record that replaces an outdated one
Record = dict[str, Any]

_FORMAT_OF_RECORD = 1
FORMAT_IN_GROUP = 2
_RUN_KEYS = ("method", "workers")
_SHARD_KEYS = ("tensors", "weight_decays")
_REQUIRED_KEYS = {
    *_RUN_KEYS,
    *_SHARD_KEYS,
    *"worker shard shards parameters buffers engine bytes_sent".split(),
}


class StepSource(enum.Enum):
    """How a training knows the step at which it begins."""

    RECORD = "from a current record, or from the script"
    OPTIMIZER = "from an outdated record, and the optimizer's count since"
    NEW_RUN = "It begins at 0, because the optimizer's count is that of an earlier stage."
    UNKNOWN = "It has at most an outdated record's step."


def place(session: Session) -> dict[str, int]:
    mesh = session.mesh
    sharded = session.parameters.sharded
    return {
        "worker": session.plan.worker,
        "workers": session.facts.workers,
        "shard": mesh.rank_in_worker if sharded else 0,
        "shards": len(mesh.peer_groups) if sharded else 1,
    }


def _shard_key(session: Session) -> str:
    """A record for all of a model's optimizers fits no job in which each has its own."""
    key = "shard {shard} of {shards}".format_map(place(session))
    count = len(optimizers_in(session.optimizer))
    return f"{key}, {count} optimizers" if count > 1 else key


def bare_record(session: Session, steps: int, cause: str) -> Record:
    """Returns a record with which the method starts from the model's weights, after `steps`."""
    facts = session.facts
    record: Record = {"method": facts.method, "workers": facts.workers, "steps": steps}
    if not facts.replicated:
        record["loss"] = cause
    return record


def _steps_of(record: Record) -> int:
    return int(record["steps"] if "steps" in record else record["engine"]["steps"])


def _from_model_of(session: Session, record: Record, of_what: str) -> Record:
    cause = f"the checkpoint is of {of_what}, so the method starts from its model"
    of_model = {
        key: record[key] for key in (*_SHARD_KEYS, "parameters", "buffers") if key in record
    }
    return of_model | bare_record(session, _steps_of(record), cause)


def for_method_of(session: Session, record: Record) -> Record:
    """Lets any method continue from method="auto" while that was all-reduce, as it can from DDP.

    "auto" also continues across a change between one worker, who runs all-reduce, and several.
    """
    if not record.get(REGIMES) or record.get(AUTO):
        algorithms = {"allreduce", "overlapped_diloco"} - {session.facts.algorithm}
        is_of_other = len(algorithms) == 1 and f'"{algorithms.pop()}"' in record["method"]
        if is_of_other and session.options.method == "auto":
            if 1 in (record["workers"], session.facts.workers):
                return _from_model_of(session, record, "another number of workers")
        return record
    steps = _steps_of(record)
    if session.options.takes_over and not session.local_engine.steps():  # It then loses nothing.
        engine = {"steps": torch.tensor([steps], device="cpu")}
        own = {"worker": session.plan.worker, LANES: session.next_lanes, "engine": engine}
        return bare_record(session, steps, "") | own | {"bytes_sent": record.get("bytes_sent", 0)}
    return _from_model_of(session, record, "all-reduce")


def prepare_distributed_saves() -> None:
    _torch_internals.edit_saved_states(_save_planner.without_repeated_records)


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
        record[_load_planner.TOKENS] = stepper.tokens.count
    if origin is not None:
        record[ORIGIN] = origin
        record[PROPERTIES] = session.site_properties.to_text()
    if session.facts.keeps_local_steps:
        record[EDITS] = stepper.edit_watch.has_found
    if stepper.timetable is not None:
        record[AUTO] = stepper.timetable.schedule.to_text()
    return record


def _copy_with_string_keys(value: object) -> _nested.Container | None:
    return {str(key): item for key, item in value.items()} if isinstance(value, Mapping) else None


def _local_if_tensor(value: object) -> object:
    return local(value) if isinstance(value, torch.Tensor) else value


def _is_left_out_when_flattened(session: Session) -> bool:
    """Flattening repeats the record for each parameter, so nothing may copy it."""
    if session.optimizer is None:
        raise ConfigError("flatten_optimizer_state_dict would lose Starling's state; leave it off")
    if session.facts.replicated:
        return True
    if _torch_internals.copies_state_dict():
        raise ConfigError(
            "flatten_optimizer_state_dict would lose Starling's state together with cpu_offload or "
            "full_state_dict; leave one of them off"
        )
    return False


def state_dict(
    stepper: Stepper,
    reconciler: StateReconciler,
    torch_state: dict[str, Any],
    backup: LocalModelBackup | None,
    at_top: bool,
    further: Record,
) -> dict[str, Any]:
    """Returns `torch_state`, the optimizer's own state_dict, with Starling's state added."""
    session = stepper.session
    # Rank 0's state is loaded into every process's, which must therefore have the same keys.
    is_flattened, is_for_all = _torch_internals.state_dict_options()
    if is_flattened and _is_left_out_when_flattened(session):
        return torch_state
    prepare_distributed_saves()
    _torch_internals.before_load_plans(_load_planner.fit_to_checkpoint)
    record = _record(stepper, reconciler, backup) | further
    if not {"state", "param_groups"} <= torch_state.keys():  # The optimizer has its own form.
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
        per_worker["sum_of_moments"] = sum_of_moments(torch_state["state"])
    worker = f"worker {0 if replicated or is_for_all else record['worker']}"
    in_group = {
        "format": FORMAT_IN_GROUP,
        "steps": steps,
        **{key: record[key] for key in _RUN_KEYS},
    }
    in_group |= {key: record[key] for key in _load_planner.OPTIONAL_KEYS if key in record}
    weights = session.parameters.params
    in_group[_load_planner.STAMP] = _record_age.make_stamp(steps, torch_state["state"], weights)
    if not (is_for_all and record["shards"] > 1):
        in_group[_shard_key(session)] = {"shared": shared, worker: per_worker}
    first, *others = torch_state["param_groups"]
    state = {**torch_state, "param_groups": [{**first, KEY: in_group}, *others]}
    return {**state, KEY: record} if at_top else state


def check_formats(state: Mapping[str, Any]) -> None:
    """Takes a state that has a record."""
    if KEY in state:
        _check_format(state[KEY], _FORMAT_OF_RECORD)
    else:
        _check_format(in_first_group(state), FORMAT_IN_GROUP)


def _check_format(saved: object, expected: int) -> None:
    found = saved.get("format") if isinstance(saved, Mapping) else None
    if found != expected:
        raise ConfigError(f"the state has format {found}; this Starling reads {expected}")


def _record_in(in_group: Mapping[str, Any], session: Session) -> Record:
    """Returns this worker's record, else another worker's, else only the run's common fields."""
    run = {key: in_group[key] for key in (*_RUN_KEYS, "steps")}
    run[ORIGIN] = in_group.get(ORIGIN, "")
    run[AUTO] = in_group.get(AUTO)
    run[EDITS] = in_group.get(EDITS)
    run[PROPERTIES] = in_group.get(PROPERTIES)
    run[LANES] = in_group.get(LANES)
    run[REGIMES] = in_group.get(REGIMES)
    if stamp := _record_age.stamp_of(in_group):
        run["model_checksum"] = stamp.model_checksum
    shard = in_group.get(_shard_key(session), {})
    # What a checkpoint lacks keeps the values of the optimizer that it was loaded into.
    current = {key: part for key, part in shard.items() if part["steps"] == run["steps"]}
    shared = current.pop("shared", None)
    if shared is None:
        return run
    fallback: Record = next(iter(current.values()), {})
    per_worker: Record = current.get(f"worker {session.plan.worker}") or fallback
    # Flattening a state_dict drops its empty dicts.
    engine = {**per_worker.get("engine", {}), **shared["engine"]}
    return {**run, **shared, "buffers": {}, **per_worker, "engine": engine}


def in_first_group(state: Mapping[str, Any]) -> Any:
    groups = state.get("param_groups")
    return groups[0].get(KEY) if groups else None


def has_record(state: Mapping[str, Any]) -> bool:
    return KEY in state or in_first_group(state) is not None


def without_record(state: Mapping[str, Any]) -> dict[str, Any]:
    plain = {key: value for key, value in state.items() if key != KEY}
    if groups := plain.get("param_groups"):
        plain["param_groups"] = [{k: v for k, v in one.items() if k != KEY} for one in groups]
    return plain


def with_record_of(
    source: Mapping[str, Any], torch_state: dict[str, Any], at_top: bool
) -> dict[str, Any]:
    state = dict(torch_state)
    if in_group := in_first_group(source):
        first, *others = torch_state["param_groups"]
        state["param_groups"] = [{**first, KEY: in_group}, *others]
    if KEY in source and (at_top or not in_group):
        state[KEY] = source[KEY]
    return state


def _in_place_of_outdated(session: Session, saved_at: int, steps_since: int) -> Record:
    cause = (
        f"the checkpoint was trained on without Starling after step {saved_at}, so the method "
        "starts from its model"
    )
    record = bare_record(session, saved_at + steps_since, cause)
    return record | {STEP_SOURCE: StepSource.OPTIMIZER if steps_since else StepSource.UNKNOWN}


def split_state(
    state: object, session: Session, last_record_id: int = 0
) -> tuple[dict[str, Any], Record | None]:
    """Returns the optimizer's plain state_dict, and Starling's record if there is one.

    `last_record_id` identifies the record in this optimizer's latest state_dict.
    """
    if not isinstance(state, Mapping):
        raise ConfigError(f"this is not the state_dict of an optimizer, but a {type(state)}")
    torch_state = without_record(state)
    in_group = in_first_group(state)
    filled = _load_planner.take_filled(last_record_id if in_group is None else id(in_group))
    in_group = filled or in_group
    if KEY in state:
        _check_format(state[KEY], _FORMAT_OF_RECORD)
        if missing := _REQUIRED_KEYS - state[KEY].keys():
            raise ConfigError(f"the state is damaged: it lacks {', '.join(sorted(missing))}")
        return torch_state, dict(state[KEY])
    if in_group is None:
        return torch_state, None
    _check_format(in_group, FORMAT_IN_GROUP)
    try:
        # torch.distributed.checkpoint never gives a record to an optimizer without Starling.
        age = None if filled else _record_age.steps_since(in_group, torch_state.get("state", {}))
        if age is None:
            return torch_state, _record_in(in_group, session)
        return torch_state, _in_place_of_outdated(session, in_group["steps"], age)
    except (KeyError, TypeError, AttributeError) as error:
        raise ConfigError(f"the state is damaged: {error!r}") from error
