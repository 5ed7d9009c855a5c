"""The average of one step, which is kept so that the workers send it only once."""

import torch

from starling._base.gpu._pieces import on_host
from starling._model._parameters import Parameters, checksum


def restore_buffers(parameters: Parameters, saved: dict[str, torch.Tensor]) -> None:
    for name, buffer in parameters.buffers().items():
        # A buffer may be a cache that has grown, or an expanded constant.
        if name in saved and buffer.shape == saved[name].shape and 0 not in buffer.stride():
            buffer.copy_(saved[name])


def checksums_of(parameters: Parameters) -> list[float]:
    return [*map(checksum, parameters.params)]


class KeptAverage:
    """A copy of the model in host memory, where a node holds equal weights once."""

    def __init__(
        self, parameters: Parameters, steps: int, source: list[float] | None, is_compressed: bool
    ) -> None:
        """`source` has the checksums of the own weights in the average, if this is one."""
        parameters.read()
        self.steps = steps
        self._parameters = parameters
        self._weights = parameters.copy_to_host(narrow=True)
        self._buffers = on_host(parameters.buffers(), copy=True)
        self._source = source
        self._is_compressed = is_compressed

    def serves(self, parameters: Parameters, accepts_few_bits: bool) -> bool:
        """Returns whether a new average would have this process's same part in it."""
        if self._source is None or parameters is not self._parameters:
            return False
        is_precise_enough = accepts_few_bits or not self._is_compressed
        return is_precise_enough and checksums_of(parameters) == self._source

    def load_weights(self) -> None:
        self._parameters.assign(self._weights)

    def load(self) -> None:
        self.load_weights()
        restore_buffers(self._parameters, self._buffers)
