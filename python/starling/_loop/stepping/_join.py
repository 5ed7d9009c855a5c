"""Lets workers that have run out of batches take part in the steps of the others."""

import contextlib
from collections.abc import Callable, Iterator

from starling._comm import _wire
from starling._errors import ConfigError, RunError
from starling._loop.engine._stepper import Stepper
from starling._loop.model._parameters import local


class Join:
    """`steppers` returns those that train one model, in the same order in all workers."""

    def __init__(
        self, base: Stepper, steppers: Callable[[], list[Stepper]], throws: bool, of_active: bool
    ) -> None:
        if base.membership is not None:
            raise ConfigError("join() takes no site=; a site without batches calls skip_step()")
        if base.needs_steps:
            raise ConfigError("join() takes no train.sync_seconds; call skip_step() instead")
        self._base, self._steppers = base, steppers
        self._throws, self._of_active = throws, of_active
        self._active = list(range(base.team.workers))  # in the last step

    def include(self, stepper: Stepper) -> None:
        stepper.announce, stepper.mean_of_active = self._announce, self._of_active

    def _meet(self, own: int) -> int:
        """Takes and returns the number of the stepper that steps, from 1 on, or 0 for none."""
        with self._base.failing():
            rows = self._base.wire.meet(_wire.JOIN, own, len(self._steppers()))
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

    def _announce(self, stepper: Stepper) -> list[int]:
        self._meet(self._steppers().index(stepper) + 1)
        return self._active

    def _shadow(self) -> None:
        for stepper in self._steppers():
            stepper.announce = lambda _: self._active
        while number := self._meet(0):
            stepper = self._steppers()[number - 1]
            stepper.skip()
            if stepper.defers:
                stepper.reduce()
                stepper.skip()
        if self._base.facts["workers_are_equal"]:  # Those that waited have missed updates.
            for parameter in self._base.model.parameters():
                if parameter.requires_grad and local(parameter).numel():
                    self._base.wire.broadcast(local(parameter), max(self._active))
            for stepper in self._steppers():
                stepper.broadcast_buffers()

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        for stepper in self._steppers():
            self.include(stepper)
        try:
            yield
            self._shadow()
        finally:
            for stepper in self._steppers():
                stepper.announce = stepper.active = None
