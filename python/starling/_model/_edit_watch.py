"""Notices a script that changes its weights between steps, as pruning and clamping do."""

import contextlib
from collections.abc import Iterator

import torch

from starling._base import _torch_internals
from starling._model._parameters import Parameters, local

# Edits through `data` advance no version counter, so the values are compared now and then.
_STEPS_PER_CHECK = 16
_FIRST_CHECKED_STEPS = 4
_LEAST_CHANGE = 1e-5  # of a tensor's norm; less is rounding, as from a perturbation that is undone


def _norms(parameters: Parameters) -> torch.Tensor:
    tensors = [local(parameter).detach() for parameter in parameters.params]
    return torch.stack(_torch_internals.norms(tensors, parameters.dtype))


def _versions(parameters: Parameters) -> int:
    return sum(map(_torch_internals.version, parameters.params))


class EditWatch:
    """Compares the weights at the end of a step with those at the beginning of the next."""

    def __init__(self) -> None:
        self.has_found = False
        self._steps = 0
        self._is_suspicious = False
        self._versions: int | None = None
        self._own_writes = 0  # since the step
        self._norms: torch.Tensor | None = None

    def _is_check_due(self, is_urgent: bool, is_last: bool) -> bool:
        if self._steps <= _FIRST_CHECKED_STEPS or self._is_suspicious:
            return True
        if is_urgent:
            return self._steps % _STEPS_PER_CHECK == 0
        return is_last or self._steps.bit_count() == 1

    def after_step(self, parameters: Parameters, is_urgent: bool, is_last: bool) -> None:
        """`is_urgent` says that the outer step depends on the result, and not only an average."""
        if self.has_found:
            return
        self._steps += 1
        self._versions = _versions(parameters)
        self._own_writes = 0
        self._norms = _norms(parameters) if self._is_check_due(is_urgent, is_last) else None

    def before_step(self, parameters: Parameters) -> None:
        if self._versions is not None:
            self._is_suspicious = _versions(parameters) != self._versions
        if self._norms is not None:
            changes = (_norms(parameters) - self._norms).abs()
            self.has_found = bool((changes > _LEAST_CHANGE * self._norms).any())
        self.excuse()

    def sees_edits(self, parameters: Parameters) -> bool:
        """As `has_found`, but any write since the last step counts too, however little it does."""
        if self.has_found:
            return True
        if self._versions is None:
            return False
        if _versions(parameters) != self._versions + self._own_writes:
            return True
        return self._norms is not None and not _norms(parameters).equal(self._norms)

    @contextlib.contextmanager
    def restoring(self, parameters: Parameters) -> Iterator[None]:
        """Encloses Starling's own writes, after which the weights are as they were."""
        before = _versions(parameters)
        try:
            yield
        finally:
            self._own_writes += _versions(parameters) - before

    def excuse(self) -> None:
        """Says that the weights are replaced with Starling's knowledge, as by a load."""
        self._versions = None
        self._norms = None

    def restore(self, has_found: bool) -> None:
        self.has_found |= has_found
