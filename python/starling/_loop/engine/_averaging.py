"""Replaces a worker's model by the average of all workers' models, temporarily or permanently."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling import _engine
from starling._errors import RunError
from starling._gpu._pieces import on_host, pieces
from starling._loop.engine._state_reconciler import StateReconciler
from starling._loop.engine._stepper import AverageTerms, Phase, Stepper
from starling._loop.plan import _engine_state

_FEWEST_COMPRESSED = 1 << 13  # A model with fewer parameters is sent exactly on any link.


class LocalModelBackup(NamedTuple):
    """A worker's own weights and buffers, saved while the average takes their place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]
    phase: Phase
    # Whether x borrows the gradient buffer, which is zeroed when averaged() ends.
    in_gradient_buffer: bool


def _absent_members(stepper: Stepper) -> list[int]:
    return stepper.current_iteration.absent_members if stepper.current_iteration else []


def _holds_outer_model(stepper: Stepper, reconciler: StateReconciler) -> bool:
    """Returns whether this process's weights are those that all workers had in an outer step."""
    session = stepper.session
    # Until the next step, workers may have loaded different states.
    if reconciler.is_first_step or session.options.legacy or session.membership.has_parted:
        return False
    anchor = stepper.outer_model()
    return anchor is not None and session.parameters.equal(anchor)


def _may_compress(stepper: Stepper, reconciler: StateReconciler) -> bool:
    """Returns whether the weights differ from the run's outer model only by some local steps."""
    session = stepper.session
    if not session.plan.asked.compresses_average or not session.facts.compresses:
        return False
    if reconciler.is_first_step or session.options.legacy or session.membership.has_parted:
        return False
    size = sum(parameter.numel() for parameter in session.parameters.of_worker)
    return size >= _FEWEST_COMPRESSED and not any(reconciler.changed())


def _barrier(stepper: Stepper, reconciler: StateReconciler, accepts_few_bits: bool) -> AverageTerms:
    session = stepper.session
    facts = session.facts
    if absent := _absent_members(stepper):
        period = _engine.IDLE_PERIOD
        raise RunError(
            f"site {absent[0]} idles in this step, so it cannot take part in an exact average. "
            f"Average where (step + 1) % {period} == 0, or pass idle_steps=False to steps()"
        )
    may_be_equal = facts.has_outer_step and not facts.stays_in_flight
    are_equal, may_compress = stepper.barrier_for_average(
        may_be_equal and _holds_outer_model(stepper, reconciler),
        accepts_few_bits and _may_compress(stepper, reconciler),
    )
    sum_over_shards = session.plan.sum_over_shards
    has_choice = may_be_equal or session.plan.asked.compresses_average
    if has_choice and sum_over_shards is not None:  # A worker's processes must decide alike.
        with session.abort_on_error():
            session.comm.intra_worker_barrier()
            if may_be_equal:
                are_equal = sum_over_shards.total(not are_equal) == 0
            else:
                may_compress = sum_over_shards.total(not may_compress) == 0
    return AverageTerms(are_equal or facts.workers_are_equal, may_compress and not may_be_equal)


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


def _replace_by_average(stepper: Stepper, with_weights: bool, compresses: bool) -> None:
    session = stepper.session
    with session.abort_on_error():
        if with_weights and compresses:
            session.average_differences(len(session.membership.members))
        elif with_weights:
            session.average_weights()
        session.buffers.average(session.comm)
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


class Averager:
    """Implements average() and averaged(), and holds the worker's own model during the latter."""

    def __init__(self, stepper: Stepper, reconciler: StateReconciler) -> None:
        self._stepper = stepper
        self._reconciler = reconciler
        self.backup: LocalModelBackup | None = None  # inside averaged()
        self._holds_exact_average = False

    def average(self, accepts_few_bits: bool) -> None:
        """Inside averaged(), it also ends that block early, so that the average stays."""
        stepper = self._stepper
        if stepper.is_average:
            return
        stepper.session.check_usable()
        has_average = self._holds_exact_average  # It may hold the script's edits.
        if not has_average:
            self._restore_own_model()
        self._drop_backup()
        self._reconciler.apply_script_changes()
        terms = _barrier(stepper, self._reconciler, accepts_few_bits and not has_average)
        _replace_by_average(stepper, not terms.are_equal, terms.may_compress)
        stepper.set_average(True)

    @contextlib.contextmanager
    def averaged(self, exact: bool, accepts_few_bits: bool) -> Iterator[None]:
        """Needs no other worker if the model is the average already.

        Without `exact`, the last outer model takes the place of the average, if the method has one.
        """
        stepper = self._stepper
        reconciler = self._reconciler
        if stepper.is_average or stepper.phase is Phase.AVERAGED:
            yield
            return
        stepper.session.check_usable()
        reconciler.apply_script_changes()
        is_alone = not exact and bool(_absent_members(stepper))
        terms = AverageTerms(are_equal=False, may_compress=False)
        if not is_alone:
            terms = _barrier(stepper, reconciler, accepts_few_bits)
        # Weights that the script has loaded reach the outer model only in the next step.
        outer_model = None if exact or any(reconciler.changed()) else stepper.outer_model()
        with self._backed_up():
            if outer_model is not None:
                stepper.session.parameters.assign(outer_model)
            if not is_alone:
                with_weights = outer_model is None and not terms.are_equal
                _replace_by_average(stepper, with_weights, terms.may_compress)
            self._holds_exact_average = outer_model is None and not is_alone
            yield

    @contextlib.contextmanager
    def own_model_saved(self) -> Iterator[None]:
        """Like `averaged`, for a caller that has the average and puts it into the model."""
        if self.backup is not None:
            yield
            return
        self._stepper.session.parameters.read()
        with self._backed_up():
            yield

    @contextlib.contextmanager
    def _backed_up(self) -> Iterator[None]:
        """The parameters must have been read."""
        stepper = self._stepper
        session = stepper.session
        parameters = session.parameters
        in_gradient_buffer = not session.facts.workers_are_equal and _is_g_free(stepper)
        if in_gradient_buffer:
            parameters.release_g()
            saved_x = parameters.g.data.copy_(parameters.x)
        elif session.facts.workers_are_equal:
            saved_x = parameters.x
        else:
            saved_x = parameters.copy_to_host()
        buffers = on_host(parameters.buffers(), copy=True)
        backup = LocalModelBackup(saved_x, buffers, stepper.phase, in_gradient_buffer)
        stepper.enter(Phase.AVERAGED)
        self.backup = backup
        try:
            yield
        finally:
            try:
                self._restore_own_model()
            finally:
                self._drop_backup()

    def _restore_own_model(self) -> None:
        backup = self.backup
        if backup is None:
            return
        session = self._stepper.session
        if not session.facts.workers_are_equal:
            session.parameters.assign(backup.x)
        for name, buffer in session.parameters.buffers().items():
            if name in backup.buffers and buffer.shape == backup.buffers[name].shape:
                buffer.copy_(backup.buffers[name])

    def _drop_backup(self) -> None:
        backup = self.backup
        if backup is None:
            return
        self.backup = None
        self._holds_exact_average = False
        self._stepper.enter(backup.phase)
        if backup.in_gradient_buffer:
            self._stepper.session.parameters.release_g()
            backup.x.zero_()
