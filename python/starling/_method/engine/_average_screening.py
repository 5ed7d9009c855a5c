"""Leaves a worker out of an average if the outer step would reject it (optim/outliers.h)."""

import math
from collections.abc import Callable, Iterable

import torch

from starling import _engine
from starling._base import _warnings
from starling._base._errors import RunError
from starling._base.gpu._pieces import pieces
from starling._method.engine._stepper import Stepper
from starling._method.engine._unaligned_buffers import AlignedAverage
from starling._model import _buffer_backup


def _squared_norm(tensors: Iterable[torch.Tensor]) -> float:
    norms = [torch.linalg.vector_norm(one, dtype=torch.float64) for one in tensors]
    return float(torch.stack(norms).square().sum())


class AverageScreen:
    """Averages the weights and buffers of the workers that are fit for it."""

    def __init__(self, stepper: Stepper) -> None:
        self._stepper = stepper
        self._session = stepper.session
        self._left_out: set[int] = set()  # for their weights, in the average of `_screened_at`
        self._screened_at = -1
        self._repaired_at = -1
        self._told: set[int] = set()
        self._aligned_average = AlignedAverage(self._session)

    def _are_weights_finite(self) -> bool:
        weights = self._session.parameters.weights()
        return math.isfinite(_squared_norm(piece for one in weights for piece in pieces(one)))

    def is_wanted(self) -> bool:
        """Has the same result in all processes of the worker."""
        session = self._session
        facts = session.facts
        is_asked = self._stepper.screens or session.plan.asked.is_auto or facts.keeps_local_steps
        applies = facts.has_outer_step and is_asked
        if not applies:
            return False
        screens_always = facts.keeps_local_steps or facts.algorithm_number("spike_factor")
        if screens_always or not facts.is_elastic:
            return True
        # A history counts collectives, so a sound run makes none for this in mid-run.
        iteration = self._stepper.current_iteration
        if iteration is None or iteration.is_last:
            return True
        magnitudes = _buffer_backup.magnitudes(session.buffers.averaged_buffers())
        is_finite = self._are_weights_finite() and all(map(math.isfinite, magnitudes))
        return session.sum_in_worker(not is_finite) > 0

    def _norm_in_worker(self, tensors: Iterable[torch.Tensor]) -> float:
        session = self._session
        squares = _squared_norm(tensors)
        if session.parameters.sharded:
            squares = session.sum_in_worker(squares)
        return math.sqrt(squares)

    def _graded_distance(self, anchor: torch.Tensor, is_loaded: bool) -> list[float]:
        session = self._session
        parameters = session.parameters
        distance = self._norm_in_worker(
            own - outer.to(own)
            for weights, part in zip(parameters.weights(), parameters.views_of(anchor), strict=True)
            for own, outer in zip(pieces(weights), pieces(part), strict=True)
        )
        norm_of_anchor = self._norm_in_worker(pieces(anchor))
        if session.plan.asked.is_auto and not math.isfinite(norm_of_anchor) and not is_loaded:
            raise RunError("the outer model is not finite; resume from an earlier checkpoint")
        if session.sum_in_worker(is_loaded):  # The script has chosen these weights.
            return [0 if math.isfinite(distance) else distance, _engine.USUAL_NORM]
        if session.sum_in_worker(self._repaired_at == self._stepper.steps):
            return [math.inf, _engine.USUAL_NORM]
        control = session.local_engine.stream_control()
        return [
            distance,
            control.grade_distance(distance, norm_of_anchor) if control else _engine.USUAL_NORM,
        ]

    def _outliers(self, rows: dict[int, list[float]]) -> set[int]:
        facts = self._session.facts
        graded = [(distance, int(grade)) for distance, grade in rows.values()]
        distances = [distance for distance, _ in graded]
        limit = _engine.norm_limit(distances, facts.algorithm_number("reject_above"))
        are_spikes = _engine.find_spikes(graded, facts.algorithm_number("spike_factor"))
        verdicts = zip(rows, distances, are_spikes, strict=True)
        return {worker for worker, distance, is_spike in verdicts if is_spike or distance > limit}

    def average_weights(self, average: Callable[[], None], is_loaded: bool) -> None:
        """Calls `average`, in which an outlier takes part with the outer model."""
        session = self._session
        parameters = session.parameters
        anchor = self._stepper.outer_model()
        if anchor is None:
            average()
            return
        rows = session.gather(self._graded_distance(anchor, is_loaded))
        self._left_out = self._outliers(rows)
        self._screened_at = self._stepper.steps
        self._tell(self._left_out, "weights")
        counted = len(rows) - len(self._left_out)
        if session.plan.worker in self._left_out:
            parameters.assign(anchor)
        if counted:
            average()
        if counted and self._left_out:
            parameters.read()
            outer = anchor.to("cpu")
            progress = parameters.copy_to_host() - outer
            parameters.assign(progress.mul_(len(rows) / counted).add_(outer))

    def average_buffers(self) -> None:
        session = self._session
        magnitudes = _buffer_backup.magnitudes(session.buffers.averaged_buffers())
        if not magnitudes:
            return
        rows = session.gather(magnitudes)
        grade = (
            _engine.UNUSUAL_NORM
            if session.facts.algorithm_number("spike_factor")
            else _engine.USUAL_NORM
        )
        spoiled: set[int] = set()
        for of_buffer in zip(*rows.values(), strict=True):
            graded = [(magnitude, grade) for magnitude in of_buffer]
            are_spikes = _engine.find_spikes(graded, _buffer_backup.SPIKE_FACTOR)
            if not all(are_spikes):
                spoiled.update(
                    one for one, is_spike in zip(rows, are_spikes, strict=True) if is_spike
                )
        self._tell(spoiled, "buffers")
        if self._screened_at == self._stepper.steps:
            spoiled |= self._left_out
        is_spoiled = session.plan.worker in spoiled
        session.buffers.backup.repair(after_spike=is_spoiled)
        counted = sorted(rows.keys() - spoiled or rows)
        self._aligned_average.average(counted)

    def _tell(self, workers: set[int], what: str) -> None:
        session = self._session
        for worker in sorted(workers - self._told):
            self._told.add(worker)
            if session.mesh.is_first:
                _warnings.warn(
                    f"the average after {self._stepper.steps} steps leaves out "
                    f"{session.name_of(worker)}, whose {what} are not finite or too large"
                )

    def repair_own_model(self) -> None:
        """Makes this process's model finite, for a script that may never average."""
        session = self._session
        session.buffers.backup.renew()
        session.parameters.read()
        if self._are_weights_finite() or (anchor := self._stepper.outer_model()) is None:
            return
        session.parameters.assign(anchor)
        if not self._are_weights_finite():
            raise RunError("the outer model is not finite; resume from an earlier checkpoint")
        self._repaired_at = self._stepper.steps
        _warnings.warn(
            f"the weights of {session.name_of(session.plan.worker)} were not finite after its last "
            "steps, so it has the outer model in their place"
        )
