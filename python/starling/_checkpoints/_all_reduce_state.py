"""Starling's record during a SynchronousTraining, in the form of _saved_state.py.

It holds the step and the regimes so far, and for starling.Optimizer the weights. Any process's
record serves all. A load may bring that of a later regime, which only a training can resume from.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

import torch

from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._checkpoints import _load_planner, _record_age, _saved_state
from starling._checkpoints._saved_state import KEY, REGIMES, Record, StepSource
from starling._method._shard_layout import unwrapped_name
from starling._method.engine._session import Session
from starling._method.plan import _engine_state, _regimes
from starling._method.plan._loop_plan import Plan
from starling._method.plan._regimes import Method, Regime
from starling._model import _optimizer_state
from starling._model._parameters import Groups, Parameters, local

_SHARD = "shard 0 of 1"


class LoadedRecord(NamedTuple):
    """What a loaded state says of its run."""

    steps: int
    step_source: StepSource
    regimes: list[Regime]
    bytes_sent: int = 0
    keeps_local_steps: bool = False  # It then has the state of the recipe.

    @property
    def is_current(self) -> bool:
        return self.step_source is StepSource.RECORD


def record_of(
    moments: Mapping[Any, Any], steps: int, regimes: list[Regime], bytes_sent: int
) -> Record:
    # An optimizer that shards its state may add that only afterwards.
    updates = _optimizer_state.update_count(moments) if moments else steps
    shared = {"steps": steps, "engine": {"steps": torch.tensor([steps], device="cpu")}}
    return {
        "format": _saved_state.FORMAT_IN_GROUP,
        "steps": steps,
        "method": _regimes.ALL_REDUCE,
        "workers": torch.distributed.get_world_size(),
        REGIMES: _regimes.to_text(regimes),
        _load_planner.STAMP: [*_record_age.Stamp(steps, updates, None)],
        _SHARD: {"shared": shared, "worker 0": {"steps": steps, "bytes_sent": bytes_sent}},
    }


def prepare_distributed_loads(session: Session) -> None:
    mesh = session.mesh
    shard = f"shard {mesh.rank_in_worker} of {len(mesh.worker_ranks)}"
    _load_planner.set_place_of_shard((mesh.worker, shard) if session.parameters.sharded else None)
    _saved_state.prepare_distributed_saves()
    _torch_internals.before_load_plans(_load_planner.fit_to_checkpoint)


def _laid_out(session: Session, groups: Groups, also: set[str]) -> tuple[Parameters, int]:
    """Returns the parameters in the layout of the recipe's flat vector, and its length."""
    plan = Plan(session.mesh.for_trial(), session.options, session.model, None, groups, also)
    plan.parameters.lay_out(plan.facts.offsets)
    return plan.parameters, plan.facts.bucket_ends[-1]


def add_weights(record: Record, session: Session, groups: Groups) -> None:
    parameters, size = _laid_out(session, groups, set())
    vector = torch.zeros(size, dtype=parameters.dtype, device="cpu")
    for part, parameter in zip(parameters.views_of(vector), parameters.params, strict=True):
        part.copy_(local(parameter))
    record[_SHARD]["shared"] |= {
        "tensors": parameters.describe(),
        "weight_decays": len(groups) * [None],
    }
    record[_SHARD]["worker 0"] |= {"parameters": vector, "buffers": parameters.buffers()}


def _own_part(state: Mapping[str, Any]) -> Record:
    """Returns the record's entries in one dict, with those of the one worker that it holds."""
    if KEY in state:
        return {**state[KEY], "steps": state[KEY]["engine"]["steps"]}
    in_group = _saved_state.in_first_group(state)
    parts = in_group.get(_SHARD, {}).values()
    return {key: value for part in (*parts, in_group) for key, value in part.items()}


def restore_weights(state: Mapping[str, Any], session: Session, groups: Groups) -> None:
    """Gives the model the weights and buffers of a record of any regime, if that has them."""
    record = _own_part(state)
    if "parameters" not in record:
        return
    saved_tensors = [*map(unwrapped_name, record["tensors"])]
    parameters, size = _laid_out(session, groups, {one.split(" [")[0] for one in saved_tensors})
    buffers = {unwrapped_name(name): one for name, one in record.get("buffers", {}).items()}
    fits = saved_tensors == [*map(unwrapped_name, parameters.describe())] and all(
        _engine_state.fits(buffers.get(unwrapped_name(name)), buffer)
        for name, buffer in parameters.buffers().items()
    )
    if not fits or len(record["parameters"]) != size:
        raise ConfigError("the state is that of another model")
    saved_weights = parameters.views_of(record["parameters"])
    for parameter, values in zip(parameters.params, saved_weights, strict=True):
        local(parameter).copy_(values)
    for name, buffer in parameters.buffers().items():
        buffer.copy_(buffers[unwrapped_name(name)])


def read(
    state: Mapping[str, Any], moments: Mapping[Any, Any], session: Session, is_fresh: bool
) -> LoadedRecord:
    """Takes a state with a record. With `is_fresh`, that cannot be older than the moments."""
    _saved_state.check_formats(state)
    try:
        record = _own_part(state)
        steps = int(record["steps"])
        regimes = _regimes.from_text(record[REGIMES]) if record.get(REGIMES) else []
        age = None
        if not (is_fresh or KEY in state):
            age = _record_age.steps_since(_saved_state.in_first_group(state), moments)
        method = record["method"]
        bytes_sent = int(record.get("bytes_sent", 0))
    except (KeyError, TypeError, AttributeError) as error:
        raise ConfigError(f"the state is damaged: {error!r}") from error
    exact = [Regime(0, Method.EXACT)]
    if age is not None:  # A job without Starling has trained on.
        return LoadedRecord(steps + age, StepSource.OPTIMIZER if age else StepSource.UNKNOWN, exact)
    if session.plan.is_plain_ddp:  # It goes on from any method's checkpoint, as DDP does.
        return LoadedRecord(steps, StepSource.RECORD, exact, bytes_sent)
    if '"overlapped_diloco"' in method:
        regimes = regimes or [Regime(0, Method.PROCESSES)]
        return LoadedRecord(steps, StepSource.RECORD, regimes, bytes_sent, keeps_local_steps=True)
    if not regimes and '"allreduce"' not in method:
        session.plan.engine_plan.check_same_method(method)
    return LoadedRecord(steps, StepSource.RECORD, regimes or exact, bytes_sent)
