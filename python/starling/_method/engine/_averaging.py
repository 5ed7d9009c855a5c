"""Replaces a worker's model by the average of all workers' models, temporarily or permanently."""

import contextlib
from collections.abc import Callable, Iterator
from typing import NamedTuple

import torch

from starling import _engine
from starling._base import _warnings
from starling._base._errors import RunError
from starling._base.gpu._pieces import on_host, pieces
from starling._method.engine import _frozen_weights
from starling._method.engine._average_screening import AverageScreen
from starling._method.engine._final_average import FinalAverage, LocalModelBackup
from starling._method.engine._kept_average import KeptAverage, checksums_of, restore_buffers
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import AverageFlag, AverageTerms, Phase, Stepper
from starling._method.plan import _engine_state
from starling._model._constraints import look_constrained
from starling._model._parameters import local

_SAMPLED_WEIGHTS = 1 << 14
_FEWEST_COMPRESSED = 1 << 13  # A model with fewer parameters is sent exactly on any link.
_STALE_UNTIL_WARNING = 3


class AverageRequest(NamedTuple):
    """Which model a caller of averaged() wants."""

    accepts_outer_model: bool = False
    accepts_few_bits: bool = False
    evaluates: bool = False  # It must then not get the outer model of an earlier evaluation.
    keeps: bool = False  # Later calls after the same step get the result without an exchange.


def _absent_members(stepper: Stepper) -> list[int]:
    return stepper.current_iteration.absent_members if stepper.current_iteration else []


def _holds_outer_model(stepper: Stepper, reconciler: StateReconciler) -> bool:
    """Returns whether this process's weights are those that all workers had in an outer step."""
    session = stepper.session
    # Until the next step, workers may have loaded different states.
    if reconciler.is_first_step or session.membership.has_parted:
        return False
    anchor = stepper.outer_model()
    return anchor is not None and session.parameters.equal(anchor)


def _may_be_constrained(stepper: Stepper) -> bool:
    """Only an exact average keeps a mask or a bound that all workers meet."""
    parameters = stepper.session.parameters
    is_edited = stepper.edit_watch.sees_edits(parameters)
    return is_edited or look_constrained(map(local, parameters.params))


def _may_compress(stepper: Stepper, reconciler: StateReconciler) -> bool:
    """Returns whether the weights differ from the run's outer model only by some local steps."""
    session = stepper.session
    if not session.plan.asked.compresses_average or not session.facts.compresses:
        return False
    if reconciler.is_first_step or session.membership.has_parted:
        return False
    size = sum(parameter.numel() for parameter in session.parameters.of_worker)
    if size < _FEWEST_COMPRESSED or any(reconciler.changed()):
        return False
    return not _may_be_constrained(stepper)


def _barrier(
    stepper: Stepper, reconciler: StateReconciler, accepts_few_bits: bool, flags: AverageFlag
) -> AverageTerms:
    session = stepper.session
    facts = session.facts
    if absent := _absent_members(stepper):
        period = _engine.IDLE_PERIOD
        raise RunError(
            f"site {absent[0]} idles in this step, so it cannot take part in an exact average. "
            f"Average where (step + 1) % {period} == 0, or leave out idle_steps=True"
        )
    may_be_equal = facts.has_outer_step and not facts.stays_in_flight
    terms = stepper.barrier_for_average(
        may_be_equal and _holds_outer_model(stepper, reconciler),
        accepts_few_bits and _may_compress(stepper, reconciler),
        flags,
    )
    are_equal = terms.are_equal
    may_compress = terms.may_compress
    have_kept = terms.have_kept_average
    sum_over_shards = session.plan.sum_over_shards
    has_choice = may_be_equal or session.plan.asked.compresses_average or not facts.is_elastic
    if has_choice and sum_over_shards is not None:  # A worker's processes must decide alike.
        with session.abort_on_error():
            session.comm.intra_worker_barrier()
            if may_be_equal:
                are_equal = sum_over_shards.total(not are_equal) == 0
            else:
                may_compress = sum_over_shards.total(not may_compress) == 0
            have_kept = sum_over_shards.total(not have_kept) == 0
    return AverageTerms(
        are_equal=are_equal or facts.workers_are_equal,
        may_compress=may_compress and not may_be_equal,
        screens=terms.screens,
        is_outer_model_stale=terms.is_outer_model_stale,
        have_kept_average=have_kept,
    )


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


def _has_partners(session: Session) -> bool:
    """Returns whether there are workers with other models, and this one can still reach them."""
    if session.facts.workers == 1 or session.facts.workers_are_equal or session.has_ended:
        return False
    return not session.facts.is_elastic or session.sum_in_worker(session.membership.is_cut_off) == 0


def _is_g_free(stepper: Stepper) -> bool:
    """Returns whether the flat gradient buffer is free to hold a backup of the weights."""
    parameters = stepper.session.parameters
    if not parameters.has_g or stepper.phase is Phase.REDUCED:
        return False
    # Each of the two makes a temporary of a byte or more per entry on the other kind of device.
    has_values = torch.count_nonzero if parameters.device.type == "cpu" else torch.any
    return not (parameters.has_new_gradients and has_values(parameters.g))


def _sample(session: Session) -> torch.Tensor:
    """Returns a copy of some evenly spread weights. An odd stride meets all columns of a matrix."""
    x = session.parameters.x
    return x[:: len(x) // _SAMPLED_WEIGHTS | 1].clone()


class Averager:
    """Implements average() and averaged(), and holds the worker's own model during the latter."""

    def __init__(
        self, stepper: Stepper, reconciler: StateReconciler, synchronized: Callable[[], set[int]]
    ) -> None:
        """`synchronized` returns the ids of the parameters that any method trains."""
        self._synchronized = synchronized
        self._stepper = stepper
        self._reconciler = reconciler
        self.backup: LocalModelBackup | None = None  # inside averaged()
        self._holds_exact_average = False
        self.screen = AverageScreen(stepper)
        self._kept: KeptAverage | None = None
        self._final: FinalAverage | None = None
        self._evaluated_at = 0
        self._was_stale_at = -1
        self._stale_evaluations = 0
        self._samples: tuple[torch.Tensor, torch.Tensor] | None = None  # before and after

    def distance_to_average(self) -> float | None:
        """Returns how far this worker was from the last average, over the norm of that."""
        if self._samples is None:
            return None
        own, average = (sample.cpu().double() for sample in self._samples)
        return 0.0 if own.equal(average) else float((own - average).norm() / average.norm())

    @property
    def kept(self) -> KeptAverage | None:
        return self._kept if self._kept and self._kept.steps == self._stepper.steps else None

    def forget_kept(self) -> None:
        self._kept = None

    @property
    def final(self) -> FinalAverage | None:
        """The average that has ended steps(), while the model holds it."""
        is_held = self._final and self._final.is_held_by(self._stepper.session.parameters)
        return self._final if is_held else None

    @property
    def has_ended_with_average(self) -> bool:
        """True also if the script has edited that average since."""
        return self._final is not None

    def forget_final(self) -> None:
        self._final = None

    def keep_final(self) -> None:
        """Lets a step outside steps() go on from the average, at which it has its gradient."""
        if self._final is not None:
            self._stepper.edit_watch.excuse()
        self.forget_final()

    def undo_final(self) -> None:
        """Gives the worker its own model again, for a run that goes on after all."""
        if final := self.final:
            final.restore_own_model()
        self.forget_final()

    def end_with_average(self) -> None:
        """Makes the model the run's result. Unlike after `average`, a checkpoint stays exact."""
        stepper = self._stepper
        session = stepper.session
        if stepper.is_average or self._final or not _has_partners(session):
            return
        self._reconciler.apply_script_changes()
        stepper.rejections.before_result()
        terms = self._agree(AverageRequest(accepts_few_bits=True))
        if terms.are_equal and session.facts.is_elastic:
            return  # As under DDP, each site has the result's weights and buffers of its own.
        final = FinalAverage(session.parameters, terms.may_compress)
        self._replace_by_average(terms, with_weights=not terms.are_equal)
        final.seal()
        self._final = final

    def _keep_model(self, source: list[float] | None = None, is_compressed: bool = False) -> None:
        self.forget_kept()  # first, so that its memory is free
        stepper = self._stepper
        self._kept = KeptAverage(stepper.session.parameters, stepper.steps, source, is_compressed)

    def _may_reuse_kept(self, accepts_few_bits: bool) -> bool:
        session = self._stepper.session
        if self._final is not None:
            return session.sum_in_worker(self.final is None) == 0
        if self.kept is None:
            return False
        serves = self.kept.serves(session.parameters, accepts_few_bits)
        if session.facts.is_elastic:  # A site's lanes must all send the same flags.
            return session.plan.asked.compresses_average and session.sum_in_worker(not serves) == 0
        return serves

    def _is_outer_model_stale(self, request: AverageRequest) -> bool:
        """Returns whether any fragment is as in the last evaluation, or even older than its model.

        A checkpoint holds the model that was evaluated in its step.
        """
        stepper = self._stepper
        last = max(self._evaluated_at, stepper.resumed_at)
        is_renewed = stepper.mixed_at > last and stepper.steps - last >= stepper.interval
        was_seen = stepper.steps > last and not is_renewed
        if request.evaluates:
            return was_seen or self._was_stale_at == stepper.steps
        return request.keeps and self._was_stale_at == stepper.steps

    def _agree(self, request: AverageRequest) -> AverageTerms:
        stepper = self._stepper
        iteration = stepper.current_iteration
        if stepper.timetable and iteration and iteration.may_have_absent_members:
            if not (request.accepts_outer_model or iteration.is_last or iteration.absent_members):
                stepper.timetable.note_exact_average(iteration.step)
        flags = AverageFlag(0)
        with stepper.session.abort_on_error():
            if self.screen.is_wanted():
                flags |= AverageFlag.WANTS_SCREENING
            if self._may_reuse_kept(request.accepts_few_bits):
                flags |= AverageFlag.HAS_KEPT_AVERAGE
        if self._is_outer_model_stale(request):
            flags |= AverageFlag.HAS_SEEN_OUTER_MODEL
        return _barrier(stepper, self._reconciler, request.accepts_few_bits, flags)

    def _average_weights(self, terms: AverageTerms) -> None:
        session = self._stepper.session
        average = session.average_differences if terms.may_compress else session.average_weights
        if terms.have_kept_average and self._final:
            return  # The model holds it.
        if terms.have_kept_average and self.kept:
            self.kept.load_weights()
        elif terms.screens:
            self.screen.average_weights(average, is_loaded=any(self._reconciler.changed()))
        else:
            average()

    def _replace_by_average(self, terms: AverageTerms, with_weights: bool) -> None:
        stepper = self._stepper
        session = stepper.session
        with session.abort_on_error():
            if with_weights and terms.have_kept_average:
                self._average_weights(terms)
            elif with_weights:
                own = _sample(session)
                self._average_weights(terms)
                self._samples = own, _sample(session)
            elif terms.are_equal:
                own = _sample(session)
                self._samples = own, own
            if terms.screens:
                self.screen.average_buffers()
            else:
                session.buffers.average(session.comm)
            if not session.facts.is_elastic and _has_partners(session):
                _frozen_weights.average_if_unequal(session, self._synchronized())
            session.synchronize()
        session.membership.check_counted(stepper.steps, lambda: _has_model_of_run(stepper))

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
        self._undo_compressed_final(accepts_few_bits or has_average)
        self._reconciler.apply_script_changes()
        stepper.rejections.before_result()
        terms = self._agree(AverageRequest(accepts_few_bits=accepts_few_bits and not has_average))
        self._replace_by_average(terms, with_weights=not terms.are_equal)
        stepper.set_average(True)
        self.forget_kept()
        self.forget_final()

    def _undo_compressed_final(self, accepts_few_bits: bool) -> None:
        if self._final and self._final.is_compressed and not accepts_few_bits:
            self.undo_final()

    @contextlib.contextmanager
    def averaged(self, request: AverageRequest) -> Iterator[None]:
        """Needs no other worker if the model is the average already."""
        stepper = self._stepper
        session = stepper.session
        if stepper.is_average or stepper.phase is Phase.AVERAGED:
            yield
            return
        session.check_usable()
        self._undo_compressed_final(request.accepts_few_bits or request.accepts_outer_model)
        self._reconciler.apply_script_changes()
        if not request.accepts_outer_model:
            stepper.rejections.before_result()
        is_alone = request.accepts_outer_model and bool(_absent_members(stepper))
        if is_alone:
            terms = AverageTerms(is_outer_model_stale=self._is_outer_model_stale(request))
        else:
            terms = self._agree(request)
        outer_model = self._choose_outer_model(request, terms)
        if stepper.timetable:
            stepper.timetable.note_evaluation(is_common=not is_alone)
        with_weights = outer_model is None and not (is_alone or terms.are_equal)
        keeps = request.keeps and with_weights and not terms.have_kept_average
        source = checksums_of(session.parameters) if keeps else None
        with self._backed_up():
            if outer_model is not None:
                session.parameters.assign(outer_model)
            if not is_alone:
                self._replace_by_average(terms, with_weights)
            if keeps:
                self._keep_model(source, terms.may_compress)
            self._holds_exact_average = outer_model is None and not is_alone
            yield

    def _choose_outer_model(
        self, request: AverageRequest, terms: AverageTerms
    ) -> torch.Tensor | None:
        """Returns the outer model if that is to take the place of the average."""
        stepper = self._stepper
        if request.evaluates:
            self._evaluated_at = stepper.steps
        if terms.is_outer_model_stale and request.accepts_outer_model:
            self._note_stale_model()
            return None
        # Weights that the script has loaded reach the outer model only in the next step.
        if not request.accepts_outer_model or any(self._reconciler.changed()):
            return None
        return stepper.outer_model()

    def _note_stale_model(self) -> None:
        stepper = self._stepper
        if self._was_stale_at == stepper.steps:
            return
        self._was_stale_at = stepper.steps
        self._stale_evaluations += 1
        if self._stale_evaluations == _STALE_UNTIL_WARNING and stepper.session.mesh.is_first:
            _warnings.warn(
                f"evaluations come more often than once in the interval of {stepper.interval} "
                "steps, so they average the weights, which costs the traffic of several "
                "intervals. Evaluate less often"
            )

    @contextlib.contextmanager
    def averaged_once(self, request: AverageRequest) -> Iterator[None]:
        """As `averaged`, but a second call after a step gives the same model, and asks nobody."""
        with contextlib.ExitStack() as stack:
            if kept := self.kept:
                if self.backup is None:
                    self._stepper.session.parameters.read()
                    stack.enter_context(self._backed_up())
                kept.load()
            else:
                stack.enter_context(self.averaged(request))
                if self.kept is None:
                    self._keep_model()
            yield
            if self.kept is None:  # The caller has called average().
                self._keep_model()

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
        with stepper.edit_watch.restoring(parameters):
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
        restore_buffers(session.parameters, backup.buffers)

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
