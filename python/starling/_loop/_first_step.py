"""Decides at which step steps() begins after a checkpoint was loaded."""

import numbers
from collections.abc import Sequence
from typing import Protocol

import torch

from starling._base import _warnings
from starling._base._errors import ConfigError
from starling._checkpoints import _record_age
from starling._checkpoints._load_planner import KEY, is_record
from starling._checkpoints._saved_state import StepSource
from starling._model import _optimizer_state
from starling._stepping import _schedulers

REMEDY = "give the checkpoint's step to steps(total, start=step)"


class StepCounter(Protocol):
    """What counts a run's steps."""

    step_source: StepSource

    @property
    def updates(self) -> int: ...
    @property
    def steps_made(self) -> int: ...
    @property
    def may_change_start(self) -> bool: ...
    def start_at(self, steps: int) -> None: ...
    def note_new_run(self) -> None: ...


def _loaded_step(optimizer: torch.optim.Optimizer) -> int:
    """Returns the run's step as far as the loaded state of an optimizer tells it, or 0."""
    record = optimizer.param_groups[0].get(KEY)  # DDP leaves it there.
    if not is_record(record):
        return _optimizer_state.loaded_update_count(optimizer)
    if not _optimizer_state.update_count(optimizer.state):
        return 0
    return int(record["steps"]) + (_record_age.steps_since(record, optimizer.state) or 0)


def _resumed_step(
    optimizers: Sequence[torch.optim.Optimizer], total: float, saves_step: bool
) -> int:
    """Returns the optimizers' count, or 0 if that belongs to another run, such as a first stage."""
    loaded = max(map(_loaded_step, optimizers), default=0)
    # Plain all-reduce has stored checkpoints with only the count, whose run must not repeat.
    fits = loaded < total if saves_step else loaded <= total
    if not loaded or not fits:
        return 0
    groups = [group for optimizer in optimizers for group in optimizer.param_groups]
    return 0 if _schedulers.are_fresh(groups) else loaded


def _inferred(
    trainings: Sequence[StepCounter],
    optimizers: Sequence[torch.optim.Optimizer],
    total: float,
    saves_step: bool,
    warns: bool,
) -> int:
    known = [one.steps_made for one in trainings if one.step_source is not StepSource.UNKNOWN]
    if known:
        return max(known)
    first = trainings[0]
    step = first.steps_made
    resumed = _resumed_step(optimizers, total, saves_step)
    warning = ""
    if step < resumed:
        step = resumed
        warning = (
            f"steps() goes on at step {step}, by the loaded optimizer's count of updates. To begin "
            "a new run with that state, pass start=0"
        )
    elif step or any(map(_optimizer_state.has_trained_moments, optimizers)):
        warning = (
            f"steps() counts from {step}, although the optimizer has trained further. If this is "
            f"a resume, {REMEDY}"
        )
        counts = (_optimizer_state.update_count(optimizer.state) for optimizer in optimizers)
        if step == 0 and 0 < max(counts) <= total:
            first.note_new_run()
    if warning and warns:
        _warnings.warn(warning)
    return step


def settle(
    trainings: Sequence[StepCounter],
    optimizers: Sequence[torch.optim.Optimizer],
    total: float,
    start: int | None,
    saves_step: bool,
    warns: bool,
) -> None:
    """Moves the trainings to the first step. That of a current record never goes back.

    `saves_step` says whether all checkpoints of this method hold a record.
    """
    if start is not None:
        if isinstance(start, bool) or not isinstance(start, numbers.Integral) or start < 0:
            raise ConfigError(f"start is the number of steps made so far, not {start!r}")
    first = trainings[0]
    step = first.steps_made
    if not first.may_change_start:
        if start is not None and start > step:
            raise ConfigError(f"start is {start}, but this job has already trained to step {step}")
        return
    if first.step_source is StepSource.RECORD and (start or 0) <= step:
        return
    target = _inferred(trainings, optimizers, total, saves_step, warns) if start is None else start
    if start is None and target == 0:
        return
    for training in trainings:
        steps = training.steps_made
        if steps < target or (steps > target and training.step_source is not StepSource.RECORD):
            training.start_at(int(target))
