"""Resumes training from a checkpoint's record (_saved_state.py), as exactly as that allows."""

import ast
import contextlib
import itertools
import json
import re
import time
from collections.abc import Callable, Mapping
from typing import Any, TypedDict

import torch

from starling._base import _torch_internals, _warnings
from starling._base._errors import ConfigError, RunError
from starling._checkpoints import _record_age, _saved_state
from starling._checkpoints._saved_state import Record
from starling._comm._store import poll
from starling._method._shard_layout import unwrapped_name
from starling._method.engine._schedule import AutoSchedule
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import LoadedWeights, StateReconciler
from starling._method.engine._stepper import Phase, Stepper
from starling._method.plan import _engine_state
from starling._model._parameters import local
from starling._stored import _records

# How long a worker waits for the others' load reports before it continues without them.
_TIMEOUT_SECONDS = 60.0
_IN_WORDS = {_engine_state.LEFT_OUT: "error feedback", _engine_state.ROW_WEIGHTS: "row weights"}


def _describe_place(place: Mapping[str, int]) -> str:
    template = "worker {worker} of {workers}"
    if place["shards"] > 1:
        template = "shard {shard} of {shards} of " + template
    return template.format_map(place)


class _LoadReport(TypedDict):
    """Whose state a worker has loaded, and the checksums of its weights, if known."""

    worker: int | None
    sums: list[float] | None


class _LoadReports:
    """Tells the workers which checkpoint each of them has loaded.

    It uses the store instead of a collective, because workers may load one after the other.
    """

    def __init__(self, session: Session, number: int) -> None:
        self._store = session.comm.progress.store.scoped(f"resume/{number}")
        self._mesh = session.mesh
        self._timeout = min(_TIMEOUT_SECONDS, session.facts.timeout)

    def publish(self, report: _LoadReport) -> None:
        self._store.set(str(self._mesh.rank), json.dumps(report))

    def _await_report(self, worker: int, timeout: float) -> str | None:
        key = str(self._mesh.peer_ranks[worker])
        poll(lambda: self._store.get(key) is not None, timeout)
        return self._store.get(key)

    def collect(self, workers: range) -> list[_LoadReport]:
        """Returns the reports of those `workers` that publish one in time."""
        deadline = time.monotonic() + self._timeout
        reports = [self._await_report(worker, deadline - time.monotonic()) for worker in workers]
        return [json.loads(report) for report in reports if report is not None]

    def checksums(self) -> list[list[float]]:
        reports = self.collect(range(self._mesh.workers))
        return [report["sums"] for report in reports if report["sums"]]


def _check_model(session: Session, reconciler: StateReconciler, record: Record) -> None:
    parameters = session.parameters
    # The run may have unfrozen parameters that this script will unfreeze later.
    frozen = {_torch_internals.uncompiled(name) for name, _ in session.model.named_parameters()}
    frozen -= set(parameters.names)
    saved_names = {unwrapped_name(line.rpartition(" [")[0]) for line in record["tensors"]}
    trained = {name for name in frozen if unwrapped_name(name) in saved_names}
    if session.optimizer is not None:
        reconciler.grow(also=trained)
        parameters = session.parameters
    for saved_tensor, model_tensor in itertools.zip_longest(
        record["tensors"], parameters.describe()
    ):
        if unwrapped_name(str(saved_tensor)) != unwrapped_name(str(model_tensor)):
            raise ConfigError(
                f"the state is that of another model: it has {saved_tensor}, not {model_tensor}"
            )
    if list(record["weight_decays"]) != session.plan.weight_decays:
        raise ConfigError(
            f"the state's groups have the weight decays {record['weight_decays']}, not "
            f"{session.plan.weight_decays}"
        )
    if "parameters" not in record:
        return
    if not _engine_state.fits(record["parameters"], parameters.x):
        raise ConfigError("the state is damaged: its parameters have another size or type")
    by_unwrapped_name = {unwrapped_name(name): buffer for name, buffer in record["buffers"].items()}
    saved = dict(record["buffers"])
    record["buffers"] = saved
    for name, buffer in parameters.buffers().items():
        saved.setdefault(name, by_unwrapped_name.get(unwrapped_name(name)))
        if not _engine_state.fits(saved[name], buffer):
            raise ConfigError(f"the state is that of another model: it has no such buffer {name}")


def _check_record(
    stepper: Stepper, reconciler: StateReconciler, record: Record
) -> LoadedWeights | None:
    """Refuses a record that does not fit this worker, model and method."""
    session = stepper.session
    reports = _LoadReports(session, reconciler.count_resume())
    here = _saved_state.place(session)
    loaded = None
    of_other_worker = record.get("worker", here["worker"]) != here["worker"]
    of_other_worker &= record["workers"] == here["workers"] and not session.facts.replicated
    of_other_worker &= session.options.site is None  # Labs hand their checkpoints to one another.
    of_other_shard = any(record.get(key, here[key]) != here[key] for key in ("shard", "shards"))
    refusal = ConfigError(
        f"this is the state of {_describe_place({**here, **record})}, "
        f"and this process is {_describe_place(here)}; "
        "workers differ, so each process saves and loads its own, or all load that of worker 0"
    )
    try:
        session.plan.engine_plan.check_same_method(record["method"])
        if of_other_shard or (of_other_worker and record["worker"] != 0):
            raise refusal
        if "tensors" in record:
            _check_model(session, reconciler, record)
        if "parameters" in record:
            # A distributed checkpoint's model has tensors of workers that may be gone.
            is_certain = "moments" in record and record["workers"] != here["workers"]
            loaded = LoadedWeights(
                session.parameters, record, None if is_certain else reports.checksums
            )
    finally:
        checksums = None if loaded is None else loaded.checksums
        reports.publish({"worker": record.get("worker"), "sums": checksums})
    if of_other_worker and any(report["worker"] != 0 for report in reports.collect(range(1))):
        raise refusal
    return loaded


def _workers_per_node(method: str) -> int:
    """Returns 0 for a method without a topology, to which the nodes do not matter."""
    found = re.search(r"^workers_per_node: (\d+)", method, re.MULTILINE)
    return int(found[1]) if found else 0


def _inexact_reason(stepper: Stepper, record: Record) -> str:
    """Returns what a resume from `record` loses, in words."""
    session = stepper.session
    here = _saved_state.place(stepper.session)
    if session.facts.replicated or record.get("loss"):
        return str(record.get("loss", ""))
    entries = stepper.entries()
    if "engine" not in record:
        return (
            f"the checkpoint has nothing of shard {here['shard']} of {here['shards']} for these "
            "optimizers, so the method starts anew there, from the model's weights. An exact "
            "resume needs the same shards, saved by every process, as by "
            "torch.distributed.checkpoint without full_state_dict"
        )
    kept = _engine_state.portable(entries, session.facts)
    others = _engine_state.tensors_except(entries, [*kept, _engine_state.INTERVAL_START])
    saved_per_node, per_node = map(_workers_per_node, (record["method"], session.facts.method))
    if record["workers"] != here["workers"]:
        cause = f"the run had {record['workers']} workers and has {here['workers']}"
    elif record.get("worker") != here["worker"] and session.options.site is not None:
        cause = "the checkpoint is that of another site"
    elif record.get("worker") != here["worker"]:
        cause = (
            "the checkpoint has only the state of worker 0, so the others lose their own weights "
            "and optimizer state. For an exact resume save a file in each process"
        )
    elif saved_per_node != per_node and others:  # A worker may have other neighbours now.
        cause = f"the run had {saved_per_node} workers on a node and has {per_node}"
    else:
        return ""
    lost = [_IN_WORDS.get(name, name.removeprefix("algorithm/")) for name in others]
    if _engine_state.ANCHOR in kept:
        cause += ". The outer step's anchor and momentum are kept"
    if lost:
        cause += f". This state of the method starts anew: {', '.join(lost)}"
    return cause


def _origin(session: Session, record: Record) -> str:
    """Returns the state's Origin (comm/live/notes.proto), with its writer if it is a copy."""
    origin = str(record.get(_saved_state.ORIGIN, ""))
    writer = record.get("worker", session.plan.worker)
    if not origin or writer == session.plan.worker or " saved_by: " in origin:
        return origin
    return f"{origin} saved_by: {writer}"


def _load_moments(optimizer: torch.optim.Optimizer, moments: Mapping[str, Any]) -> None:
    """Replaces the state that torch.distributed.checkpoint has taken from any worker."""
    parameters = [p for group in optimizer.param_groups for p in group["params"]]
    for number, values in moments.items():
        state = optimizer.state[parameters[int(number)]]
        for name, value in values.items():
            if isinstance(value, torch.Tensor) and isinstance(state.get(name), torch.Tensor):
                local(state[name]).copy_(value)
            else:
                state[name] = value


def load(
    stepper: Stepper,
    reconciler: StateReconciler,
    optimizer_state: Mapping[str, Any],
    record: Record,
    load_optimizer_state: Callable[[Any], object] | None,
) -> None:
    """Resumes from `record`.

    If `load_optimizer_state` is None, the torch optimizer has already loaded `optimizer_state`.
    """
    session = stepper.session
    session.check_usable()
    if stepper.phase is Phase.AVERAGED:
        raise RunError("load_state_dict() was called inside averaged()")
    reconciler.check_before_joining("load_state_dict()")
    record = _saved_state.for_method_of(session, record)
    if session.plan.asked.is_auto:
        record = _records.for_auto(record, session.facts.method)
    record = _records.with_compressor_of(session.facts.method, record)
    if session.facts.is_elastic and not session.facts.has_topology:
        record = {**record, "workers": session.facts.workers}  # It is only an upper bound.
    loaded = _check_record(stepper, reconciler, record)
    saved_schedule = record.get(_saved_state.AUTO)
    session.site_properties.restore(record.get(_saved_state.PROPERTIES) or "{}")
    schedule = AutoSchedule.from_text(saved_schedule) if saved_schedule else None
    session.membership.restore_origin(_origin(session, record))
    if "engine" in record:
        saved_lanes = record.get(_saved_state.LANES) or 0
    else:  # A method that starts anew, as on other shards, may use any number of lanes.
        saved_lanes = session.next_lanes
    if type(saved_lanes) is not int or saved_lanes < 0:
        raise ConfigError(f"the state is damaged: it has {saved_lanes!r} lanes")
    lanes, has_same_lanes = session.exchange_layout.count_for(saved_lanes)
    inexact_reason = _inexact_reason(stepper, record)
    if "sum_of_moments" in record and not session.parameters.sharded:
        if _record_age.have_moments_changed(record, optimizer_state["state"]):
            _warnings.warn(
                "the torch optimizer's state differs from the one that this worker has saved. With "
                "torch.distributed.checkpoint, save and load through get_state_dict()"
            )
    if load_optimizer_state is not None:
        load_optimizer_state(optimizer_state)
    if session.optimizer is not None:
        _load_moments(session.optimizer, record.get("moments", {}))

    session.parameters.read()
    stepper.restart()
    if record.get("engine"):
        entries = _records.engine_entries(record, stepper.entries(), warns=session.mesh.is_first)
    else:
        entries = {"steps": torch.tensor([record["steps"]], device="cpu")}
    with session.abort_on_error():
        is_exact = not inexact_reason and loaded is not None
        kept = entries if is_exact else _engine_state.portable(entries, session.facts)
        if not has_same_lanes:
            kept = _engine_state.without_pending_step(kept)
        _engine_state.restore(session.engine, kept, is_exact)
    session.resume_in(lanes)
    stepper.resume_at(int(entries["steps"]), record.get("tokens", 0) if is_exact else 0)
    stepper.edit_watch.restore(bool(record.get(_saved_state.EDITS)))
    if stepper.timetable is not None:
        stepper.timetable.restore(schedule, stepper.steps, has_own_progress=is_exact)
    session.restore_bytes_sent(record.get("bytes_sent", 0))
    checksums = None
    with contextlib.suppress(ValueError):
        checksums = ast.literal_eval(record.get("sums_before_load", "None"))
    reconciler.after_resume(loaded, inexact_reason, checksums)
