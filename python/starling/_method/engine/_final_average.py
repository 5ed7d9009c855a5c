"""The average with which the last update of steps() ends, and the own model that it replaces."""

import json
from typing import NamedTuple

import torch

from starling._base.gpu._pieces import on_host
from starling._method.engine._kept_average import checksums_of, restore_buffers
from starling._method.engine._stepper import Phase
from starling._model._parameters import Parameters

FINAL_AVERAGE = "final_average"  # the checksums of any average that the model holds at a save


def record_of_average(parameters: Parameters) -> dict[str, str]:
    """Returns the entry by which a resume recognizes the average in the checkpoint's model."""
    return {FINAL_AVERAGE: json.dumps(checksums_of(parameters))}


class LocalModelBackup(NamedTuple):
    """A worker's own weights and buffers, saved while the average takes their place."""

    x: torch.Tensor
    buffers: dict[str, torch.Tensor]
    phase: Phase
    # Whether x borrows the gradient buffer, which is zeroed when averaged() ends.
    in_gradient_buffer: bool


class FinalAverage:
    """Keeps a worker's own model in host memory, so that a finished run can be extended exactly.

    Construct it before the average, and call `seal` after it.
    """

    def __init__(self, parameters: Parameters, is_compressed: bool) -> None:
        self._parameters = parameters
        self.is_compressed = is_compressed
        buffers = on_host(parameters.buffers(), copy=True)
        self.own_model = LocalModelBackup(parameters.copy_to_host(), buffers, Phase.IDLE, False)
        self._checksums: list[float] = []

    def seal(self) -> None:
        self._checksums = checksums_of(self._parameters)

    def is_held_by(self, parameters: Parameters) -> bool:
        """False once the script has loaded or edited weights, which then take precedence."""
        return parameters is self._parameters and checksums_of(parameters) == self._checksums

    def restore_own_model(self) -> None:
        self._parameters.assign(self.own_model.x)
        restore_buffers(self._parameters, self.own_model.buffers)
