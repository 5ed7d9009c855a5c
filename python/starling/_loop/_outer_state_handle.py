"""What `starling doctor --gpu` reads of a training's outer state."""

import torch

from starling._loop._handle import TrainingHandle
from starling._method.engine._state_placement import StateSize
from starling._method.plan import _engine_state

_OUTER_MOMENTUM = "algorithm/outer_momentum"


class OuterStateHandle(TrainingHandle):
    """Adds the place, the size and the values of the state of method="auto"."""

    @property
    def is_on_gpu(self) -> bool:
        return self._trainings.session.is_state_on_gpu()

    def gpu_bytes(self, elements: int) -> int:
        """Returns what a state of so many elements would take of a GPU under this plan."""
        size = self._trainings.session.outer_state_size()
        return StateSize(elements, *size[1:]).gpu_bytes()

    def outer_model(self) -> torch.Tensor:
        """Returns a flat copy on the host, in the model's order. All processes call it."""
        return self._vector(_engine_state.ANCHOR)

    def outer_momentum(self) -> torch.Tensor:
        """As `outer_model`."""
        return self._vector(_OUTER_MOMENTUM)

    def _vector(self, name: str) -> torch.Tensor:
        session = self._trainings.session
        session.quiesce()
        vector = _engine_state.entries(session.engine)[name]
        assert isinstance(vector, torch.Tensor)
        parameters = session.parameters
        views = dict(zip(parameters.params, parameters.views_of(vector), strict=True))
        return torch.cat([views[one].flatten() for one in session.model.parameters()]).cpu()
