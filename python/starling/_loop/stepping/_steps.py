"""steps(): counts a run's steps, and lets its members change between them."""

import math
from collections.abc import Iterator
from typing import Any

import torch

from starling._errors import ConfigError, RunError
from starling._loop._training import Training
from starling._loop.checkpoints._hand_over import HandOver, check_share
from starling._loop.engine._membership import Membership
from starling._loop.engine._stepper import Stepper
from starling._loop.stepping._pace import Pace


def steps(training: Training, total: int, share: Any) -> Iterator[int]:
    stepper = training.stepper
    stepper.check_usable()
    if isinstance(total, bool) or not isinstance(total, int | float) or not 0 <= total <= math.inf:
        raise ConfigError(f"steps() takes the number of steps of the whole run, not {total!r}")
    objects = check_share(share, travels=stepper.membership is not None)
    pace = Pace(stepper, total, objects)
    if stepper.membership is None:
        return _count(stepper, total, pace)
    return _among_members(stepper, stepper.membership, total, pace, HandOver(training, objects))


def _count(stepper: Stepper, total: int, pace: Pace) -> Iterator[int]:
    while (step := stepper.engine.steps()) < total:
        yield from _iteration(stepper, step, pace)


def _iteration(stepper: Stepper, step: int, pace: Pace) -> Iterator[int]:
    pace.before(step)
    stepper.may_step = True
    try:
        yield step
    finally:
        stepper.may_step = not stepper.needs_steps
    with stepper.failing():
        _end_iteration(stepper, step)
        pace.after(step)


def _end_iteration(stepper: Stepper, step: int) -> None:
    if stepper.engine.steps() != step:
        return
    if not stepper.defers:
        raise RunError(
            f"iteration {step} of steps() has made no step; each calls step() or skip_step() once"
        )
    stepper.engine.skip_steps(1)  # Under plain all-reduce, only updates count themselves.


def _among_members(
    stepper: Stepper, membership: Membership, total: int, pace: Pace, hand_over: HandOver
) -> Iterator[int]:
    if not membership.has_joined:
        with stepper.failing(), torch.no_grad():
            stepper.read()
            stepper.renewal.before_step()
    step: int | None
    while (step := stepper.engine.steps()) < total:
        with stepper.failing(), torch.no_grad():
            step = membership.of_engine.before_step(step, hand_over)
            hand_over.end()
        membership.has_joined = True
        if step is None or step >= total:
            return
        stepper.forget_until(step)
        yield from _iteration(stepper, step, pace)
    if membership.has_joined and membership.has_been_dropped:
        raise RunError(
            "this site was late or out of reach in the last steps, so its model is not the run's; "
            "the other sites have that"
        )
