"""Notices a script that changes its weights between steps, as pruning and clamping do."""

import torch

from starling import _torch_internals
from starling._loop.model._parameters import Parameters, local

# Edits through `data` advance no version counter, so the values are compared now and then.
_STEPS_PER_CHECK = 16
_FIRST_CHECKED_STEPS = 4
_LEAST_CHANGE = 1e-5  # of a tensor's norm; less is rounding, as from a perturbation that is undone


def _norms(parameters: Parameters) -> torch.Tensor:
    tensors = map(local, parameters.params)
    return torch.stack([torch.linalg.vector_norm(one, dtype=parameters.dtype) for one in tensors])


def _versions(parameters: Parameters) -> int:
    return sum(map(_torch_internals.version, parameters.params))


class EditWatch:
    """Compares the weights at the end of a step with those at the beginning of the next."""

    def __init__(self) -> None:
        self.has_found = False
        self._steps = 0
        self._is_suspicious = False
        self._versions: int | None = None
        self._norms: torch.Tensor | None = None

    def after_step(self, parameters: Parameters) -> None:
        if self.has_found:
            return
        self._steps += 1
        self._versions = _versions(parameters)
        is_due = self._steps <= _FIRST_CHECKED_STEPS or self._steps % _STEPS_PER_CHECK == 0
        self._norms = _norms(parameters) if is_due or self._is_suspicious else None

    def before_step(self, parameters: Parameters) -> None:
        if self._versions is not None:
            self._is_suspicious = _versions(parameters) != self._versions
        if self._norms is not None:
            changes = (_norms(parameters) - self._norms).abs()
            self.has_found = bool((changes > _LEAST_CHANGE * self._norms).any())
        self.excuse()

    def excuse(self) -> None:
        """Says that the weights are replaced with Starling's knowledge, as by a load."""
        self._versions = None
        self._norms = None

    def restore(self, has_found: bool) -> None:
        self.has_found |= has_found
