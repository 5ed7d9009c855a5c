"""The step mode of method="auto" while it is all-reduce, whose gradients are averaged already."""

import torch

from starling._base._errors import RunError
from starling._method.engine._stepper import Phase
from starling._model._script_time import script_clock
from starling._stepping._mode import StepMode


class ExactMode(StepMode):
    """Lets the torch optimizer update the model itself. The engine only counts the steps."""

    _FORWARD_IS_OPTIONAL = True

    def step(
        self, scale: torch.Tensor | None = None, found_inf: torch.Tensor | None = None
    ) -> None:
        if found_inf is not None and found_inf:
            self.skip()
            return
        self._before_step()
        parameters = self._session.parameters
        if scale is not None:
            for parameter in parameters.params:
                if parameter.grad is not None:
                    parameter.grad.div_(scale.to(parameters.device))
        assert self._session.plan.inner is not None
        with script_clock.running():
            self._session.plan.inner.update_model()
        self._count_step()

    def skip(self) -> None:
        self._before_step()
        self.dropped_gradients += 1
        self._count_step()

    def _before_step(self) -> None:
        if self._stepper.phase is Phase.AVERAGED:
            raise RunError("step() was called inside averaged(), where the model is the average")
        self._session.check_usable()
        self._reconciler.grow()
        with self._session.abort_on_error():
            self._reconciler.before_step()

    def _count_step(self) -> None:
        with self._session.comm.progress.ending_step():
            self._stepper.skip_ahead(1)
        self._stepper.set_average(False)
        self.follows_forward = False
        self._end_step_of_profile()
