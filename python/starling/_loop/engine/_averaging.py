"""Replaces a worker's model by the average of all workers' models, temporarily or permanently."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._gpu._pieces import on_host, pieces
from starling._loop.engine._state_reconciler import StateReconciler
from starling._loop.engine._stepper import Phase, Stepper
from starling._loop.plan import _engine_state


class LocalModelBackup(NamedTuple):
    """A worker's own weights and buffers, saved while the average takes their place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]
    phase: Phase
    in_gradient_buffer: (
        bool  # whether x borrows the gradient buffer, which is zeroed when averaged() ends
    )


def _barrier(stepper: Stepper, reconciler: StateReconciler) -> None:
    stepper.session.check_usable()
    reconciler.apply_script_changes()
    stepper.barrier_for_average()


def _has_model_of_run(stepper: Stepper) -> bool:
    """Returns whether the average is known to be this site's own model."""
    session = stepper.session
    x = stepper.session.parameters.x
    if session.membership.has_parted:
        return False
    if session.facts.workers_are_equal:
        return True
    anchor = stepper.entries().get(_engine_state.ANCHOR)
    return isinstance(anchor, torch.Tensor) and all(
        start.equal(weights.to(start.device))
        for start, weights in zip(pieces(anchor), pieces(x), strict=True)
    )


def _replace_by_average(stepper: Stepper) -> None:
    session = stepper.session
    with session.abort_on_error():
        if not session.facts.workers_are_equal:
            session.average_weights()
        session.buffers.average(stepper.session.comm)
        session.synchronize()
    session.membership.check_counted(stepper.steps, lambda: _has_model_of_run(stepper))


def _is_g_free(stepper: Stepper) -> bool:
    """Returns whether the flat gradient buffer is free to hold a backup of the weights."""
    parameters = stepper.session.parameters
    if not parameters.has_g or stepper.phase is Phase.REDUCED:
        return False
    # Each of the two makes a temporary of a byte or more per entry on the other kind of device.
    has_values = torch.count_nonzero if parameters.device.type == "cpu" else torch.any
    return not (parameters.has_new_gradients and has_values(parameters.g))


def average(stepper: Stepper, reconciler: StateReconciler) -> None:
    if not stepper.is_average:
        _barrier(stepper, reconciler)
        _replace_by_average(stepper)
        stepper.set_average(True)


@contextlib.contextmanager
def averaged(stepper: Stepper, reconciler: StateReconciler) -> Iterator[LocalModelBackup | None]:
    """Yields None if the model is the average already, which needs no other worker."""
    if stepper.is_average or stepper.phase is Phase.AVERAGED:
        yield None
        return
    _barrier(stepper, reconciler)
    session = stepper.session
    parameters = stepper.session.parameters
    x = parameters.x
    saved_x = x
    in_gradient_buffer = not session.facts.workers_are_equal and _is_g_free(stepper)
    if in_gradient_buffer:
        parameters.release_g()
        saved_x = parameters.g.data.copy_(x)
    elif not session.facts.workers_are_equal:
        saved_x = on_host(x, copy=True)
    buffers = on_host(parameters.buffers(), copy=True)
    backup = LocalModelBackup(saved_x, buffers, stepper.phase, in_gradient_buffer)
    stepper.enter(Phase.AVERAGED)
    try:
        _replace_by_average(stepper)
        yield backup
    finally:
        stepper.enter(backup.phase)
        if saved_x is not x:
            parameters.read()
            parameters.x.copy_(saved_x)
            parameters.write()
            if in_gradient_buffer:
                parameters.release_g()
                saved_x.zero_()
        for name, buffer in parameters.buffers().items():
            if name in buffers and buffer.shape == buffers[name].shape:
                buffer.copy_(buffers[name])
