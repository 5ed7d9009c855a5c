"""Keeps a mean gradient that is not finite out of the weights, where no outer step screens it."""

from collections.abc import Callable, Sequence

import torch

from starling._base import _warnings
from starling._base._errors import RunError
from starling._comm._communicator import Communicator
from starling._method._buffers import BufferSync
from starling._method._checks import AsyncHostFlags

_MOST_IN_A_ROW = 32
_STEPS_BETWEEN_BUFFER_BACKUPS = 50


def _norm(vector: torch.Tensor) -> torch.Tensor:
    if vector.is_cpu and vector.element_size() > 2:
        return vector.dot(vector).sqrt_()  # It is several times faster there.
    return torch.linalg.vector_norm(vector, dtype=torch.promote_types(vector.dtype, torch.float32))


class FiniteCheck:
    """Zeroes such a gradient on its device, and tells the host in the next step at the latest."""

    def __init__(self, comm: Communicator, buffers: Callable[[], list[BufferSync]]) -> None:
        self._flags = AsyncHostFlags(1, comm)
        self._buffers = buffers
        self._warns = comm.progress.mesh.is_first
        self._steps = 0
        self._in_a_row = 0
        self.dropped = 0
        self.norm = torch.zeros((), device="cpu")  # of the last mean

    def screen(self, vectors: Sequence[torch.Tensor]) -> None:
        self._note(self._flags.receive(waits=True))
        if not vectors:
            return
        norms = [*map(_norm, vectors)]
        self.norm = norms[0] if len(norms) == 1 else torch.linalg.vector_norm(torch.stack(norms))
        is_bad = ~self.norm.isfinite()
        if not is_bad.is_cpu or is_bad:
            for vector in vectors:
                vector.masked_fill_(is_bad, 0)
        self._note(self._flags.send(is_bad.view(1)))

    def _note(self, is_bad: torch.Tensor | None) -> None:
        if is_bad is None:
            return
        if is_bad:
            self._after_bad_step()
        else:
            self._in_a_row = 0
            if self._steps % _STEPS_BETWEEN_BUFFER_BACKUPS == 0:
                for buffers in self._buffers():
                    buffers.backup.renew()
        self._steps += 1

    def _after_bad_step(self) -> None:
        self.dropped += 1
        self._in_a_row += 1
        for buffers in self._buffers():
            buffers.backup.repair(after_spike=False)
        if self.dropped == 1 and self._warns:
            _warnings.warn(
                "the mean gradient of a step was not finite, so the step got a gradient of zero. "
                "metrics() counts such steps as rejections. If this recurs, check the data, clip "
                "the gradients, or halve the learning rate"
            )
        if self._in_a_row >= _MOST_IN_A_ROW:
            raise RunError(
                f"the mean gradient was not finite in the last {self._in_a_row} steps, so the run "
                "has diverged. Check the data, or resume from an earlier checkpoint with half the "
                "learning rate"
            )
