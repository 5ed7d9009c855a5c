"""Decides at which step steps() begins after a checkpoint was loaded."""

import numbers
from collections.abc import Sequence

import torch

from starling import _warnings
from starling._errors import ConfigError
from starling._loop._training import Training
from starling._loop.checkpoints import _record_age
from starling._loop.checkpoints._load_planner import KEY, is_record
from starling._loop.checkpoints._saved_state import StepSource
from starling._loop.model import _optimizer_state

REMEDY = "give the checkpoint's step to steps(total, start=step)"


def _counted_step(optimizer: torch.optim.Optimizer) -> int:
    """Returns the run's step as far as the state of an optimizer tells it, or 0."""
    record = optimizer.param_groups[0].get(KEY)  # Plain all-reduce leaves it there, as DDP does.
    if not is_record(record):
        return _optimizer_state.loaded_update_count(optimizer.state)
    if not _optimizer_state.update_count(optimizer.state):
        return 0
    return int(record["steps"]) + (_record_age.steps_since(record, optimizer.state) or 0)


def _inferred(
    trainings: Sequence[Training], optimizers: Sequence[torch.optim.Optimizer], total: float
) -> int:
    known = [one.stepper.steps for one in trainings if one.step_source is not StepSource.UNKNOWN]
    if known:
        return max(known)
    first = trainings[0]
    step = first.stepper.steps
    counted = max(map(_counted_step, optimizers), default=0)
    warning = ""
    if step < counted <= total:  # A larger count is that of another run, such as a pre-training.
        step = counted
        warning = (
            f"steps() goes on at step {step}, by the loaded optimizer's count of updates. To begin "
            "a new run with that state, pass start=0"
        )
    elif step or any(map(_optimizer_state.has_trained_moments, optimizers)):
        warning = (
            f"steps() counts from {step}, although the optimizer has trained further. If this is "
            f"a resume, {REMEDY}"
        )
    if warning and first.session.mesh.is_first:
        _warnings.warn(warning)
    return step


def settle(
    trainings: Sequence[Training],
    optimizers: Sequence[torch.optim.Optimizer],
    total: float,
    start: int | None,
) -> None:
    """Moves the trainings to the first step. That of a current record never goes back."""
    if start is not None:
        if isinstance(start, bool) or not isinstance(start, numbers.Integral) or start < 0:
            raise ConfigError(f"start is the number of steps made so far, not {start!r}")
    first = trainings[0]
    step = first.stepper.steps
    if step != first.stepper.resumed_at or first.session.membership.has_joined:
        if start is not None and start > step:
            raise ConfigError(f"start is {start}, but this job has already trained to step {step}")
        return
    if first.step_source is StepSource.RECORD and (start or 0) <= step:
        return
    target = _inferred(trainings, optimizers, total) if start is None else int(start)
    if start is None and target == 0:
        return
    for training in trainings:
        steps = training.stepper.steps
        if steps < target or (steps > target and training.step_source is not StepSource.RECORD):
            training.start_at(target)
