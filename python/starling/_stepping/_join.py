"""Lets workers that have run out of batches take part in the steps of the others."""

import contextlib
from collections.abc import Callable, Iterator

from starling._base._errors import ConfigError, RunError
from starling._comm._communicator import Call
from starling._method.engine._session import Session
from starling._model._parameters import local
from starling._stepping import _schedulers
from starling._stepping._mode import StepMode


class Join:
    """Handles uneven inputs as DDP's join() does: a finished worker shadows the others' steps.

    `modes` returns the step modes that train the model, in the same order in all workers.
    """

    def __init__(
        self, base: Session, modes: Callable[[], list[StepMode]], throws: bool, of_active: bool
    ) -> None:
        if base.facts.is_elastic:
            raise ConfigError("join() takes no site=; a site without batches calls skip_step()")
        if base.facts.needs_steps:
            raise ConfigError("join() takes no train.sync_seconds; call skip_step() instead")
        self._base = base
        self._modes = modes
        self._throws = throws
        self._of_active = of_active
        self._active = list(range(base.mesh.workers))  # in the last step

    def include(self, mode: StepMode) -> None:
        mode.join(lambda: self._announce(mode), self._of_active)

    def _barrier(self, mode_number: int) -> int:
        """Agrees on the mode that steps next. Modes count from 1, and 0 stands for none."""
        with self._base.abort_on_error():
            rows = self._base.comm.checked_barrier(Call.JOIN, mode_number, len(self._modes()))
            numbers = {number for number, _ in rows} - {0}
            if len(numbers) > 1 or len({count for _, count in rows}) > 1:
                raise RunError(
                    "the workers are out of step: inside join(), each must step every optimizer at "
                    "least once, and in the same order"
                )
        if not numbers:
            return 0
        self._active = [worker for worker, (number, _) in enumerate(rows) if number]
        if self._throws and len(self._active) < len(rows):
            raise RunError("a worker has run out of batches, and throw_on_early_termination is set")
        return numbers.pop()

    def _announce(self, mode: StepMode) -> list[int]:
        self._barrier(self._modes().index(mode) + 1)
        return self._active

    def _shadow(self) -> None:
        for mode in self._modes():
            mode.join(lambda: self._active, self._of_active)
        while True:
            number = self._barrier(0)
            if number == 0:
                break
            self._modes()[number - 1].shadow_step()
        if self._base.facts.workers_are_equal:  # Those that waited have missed updates.
            for parameter in self._base.model.parameters():
                if parameter.requires_grad and local(parameter).numel():
                    self._base.comm.broadcast(local(parameter), max(self._active))
            for mode in self._modes():
                mode.broadcast_buffers()
        elif len(self._active) < self._base.mesh.workers:  # Their schedules have fallen behind.
            mesh = self._base.mesh
            for mode in self._modes():
                _schedulers.broadcast(mode.groups(), mesh.peer_groups[0][max(self._active)], mesh)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        for mode in self._modes():
            self.include(mode)
        try:
            yield
            self._shadow()
        finally:
            for mode in self._modes():
                mode.join(None)
