"""Puts the average of the workers' models into the model, for a while or for good."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._comm import _wire
from starling._loop.engine._renewal import Renewal
from starling._loop.engine._session import Session
from starling._loop.engine._stepper import Phase, Stepper


class OwnModel(NamedTuple):
    """Where a worker's model is kept while the average takes its place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]
    phase: Phase


def _meet(stepper: Stepper, renewal: Renewal) -> None:
    stepper.session.check_usable()
    renewal.catch_up()
    stepper.meet(_wire.AVERAGED, in_same_step=not stepper.session.options.legacy)


def _replace(session: Session) -> None:
    parameters, wire = session.parameters, session.wire
    with session.failing():
        if not session.facts.workers_are_equal:
            weight = session.engine.estimate_in_place()
            wire.average(parameters.x, weight)
            parameters.write()
        session.buffers.average(wire)
        wire.settle()


def _is_g_free(stepper: Stepper) -> bool:
    parameters = stepper.session.parameters
    if not parameters.has_g or stepper.phase is Phase.REDUCED:
        return False
    return not (parameters.has_new_gradients and parameters.g.count_nonzero())


def average(stepper: Stepper, renewal: Renewal) -> None:
    if not stepper.is_average:
        _meet(stepper, renewal)
        _replace(stepper.session)
        stepper.set_average(True)


@contextlib.contextmanager
def averaged(stepper: Stepper, renewal: Renewal) -> Iterator[OwnModel | None]:
    """Yields None if the model is the average already, which needs no other worker."""
    if stepper.is_average or stepper.phase is Phase.AVERAGED:
        yield None
        return
    _meet(stepper, renewal)
    session, parameters = stepper.session, stepper.session.parameters
    x = kept = parameters.x
    in_g = not session.facts.workers_are_equal and _is_g_free(stepper)
    if in_g:
        parameters.release_g()
        kept = parameters.g.data.copy_(x)
    elif not session.facts.workers_are_equal:
        kept = x.clone()
    buffers = {name: buffer.clone() for name, buffer in parameters.buffers().items()}
    own = OwnModel(kept, buffers, stepper.phase)
    stepper.enter(Phase.AVERAGED)
    try:
        _replace(session)
        yield own
    finally:
        stepper.enter(own.phase)
        if kept is not x:
            parameters.read()
            x.copy_(kept)
            parameters.write()
            if in_g:
                parameters.release_g()
                kept.zero_()
        for name, buffer in parameters.buffers().items():
            if name in buffers and buffer.shape == buffers[name].shape:
                buffer.copy_(buffers[name])
