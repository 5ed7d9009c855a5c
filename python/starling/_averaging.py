"""Puts the average of the workers' models into the model, for a while or for good."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling import _wire
from starling._phase import Phase
from starling._stepper import Stepper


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
            weights = wire.sum(torch.tensor([weight], dtype=torch.float64, device="cpu"))
            wire.sum(parameters.x).div_(weights.item())
            parameters.write()
        stepper.buffers.average(wire, stepper.team.workers)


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
    x, g = parameters.x, parameters.g
    kept = x
    if not stepper.facts["workers_are_equal"]:
        if stepper.phase is Phase.REDUCED or (stepper.holds_new_gradients() and g.count_nonzero()):
            kept = x.clone()
        else:
            parameters.release_g()
            kept = g.data.copy_(x)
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
            if kept.data_ptr() == g.data_ptr():
                parameters.release_g()
                kept.zero_()
        for name, buffer in parameters.buffers().items():
            if name in buffers and buffer.shape == buffers[name].shape:
                buffer.copy_(buffers[name])
