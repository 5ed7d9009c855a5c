"""Puts the average of the workers' models into the model, for a while or for good."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._comm import _wire
from starling._loop.engine._phase import Phase
from starling._loop.engine._stepper import Stepper


class OwnModel(NamedTuple):
    """Where a worker's model is kept while the average takes its place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]
    phase: Phase


def _meet(stepper: Stepper) -> None:
    stepper.check_usable()
    stepper.renewal.reclaim()
    stepper.read()
    stepper.renewal.start_from_model()
    stepper.meet(_wire.AVERAGED)


def _replace(stepper: Stepper) -> None:
    parameters, wire = stepper.parameters, stepper.wire
    with stepper.failing():
        if not stepper.facts["workers_are_equal"]:
            weight = stepper.engine.estimate_in_place()
            wire.average(parameters.x, weight)
            parameters.write()
        stepper.buffers.average(wire)
        wire.settle()


def _is_g_free(stepper: Stepper) -> bool:
    if stepper.parameters.g_version is None or stepper.phase is Phase.REDUCED:
        return False
    return not (stepper.holds_new_gradients() and stepper.parameters.g.count_nonzero())


def average(stepper: Stepper) -> None:
    if not stepper.is_average:
        _meet(stepper)
        _replace(stepper)
        stepper.is_average = True


@contextlib.contextmanager
def averaged(stepper: Stepper) -> Iterator[OwnModel | None]:
    """Yields None if the model is the average already, which needs no other worker."""
    if stepper.is_average or stepper.phase is Phase.AVERAGED:
        yield None
        return
    _meet(stepper)
    parameters = stepper.parameters
    x = kept = parameters.x
    in_g = not stepper.facts["workers_are_equal"] and _is_g_free(stepper)
    if in_g:
        parameters.release_g()
        kept = parameters.g.data.copy_(x)
    elif not stepper.facts["workers_are_equal"]:
        kept = x.clone()
    buffers = {name: buffer.clone() for name, buffer in parameters.buffers().items()}
    own = OwnModel(kept, buffers, stepper.phase)
    stepper.enter(Phase.AVERAGED)
    try:
        _replace(stepper)
        yield own
    finally:
        if not stepper.phase.is_final:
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
