"""Warns of frozen weights that a script changes at a site, where no average includes them."""

import math
from collections.abc import Callable

from starling._base import _warnings
from starling._method.engine._frozen_weights import frozen_weights
from starling._method.engine._session import Session
from starling._model._parameters import checksum


class FrozenDriftCheck:
    """Compares checksums of a site's frozen parameters with those of its first step."""

    def __init__(self, session: Session, synchronized: Callable[[], set[int]]) -> None:
        self._session = session
        self._synchronized = synchronized
        self._initial: dict[str, float] = {}

    def _checksums(self) -> dict[str, float]:
        weights = frozen_weights(self._session, self._synchronized())
        return {name: checksum(parameter) for name, parameter in weights.items()}

    def start(self) -> None:
        if self._session.facts.is_elastic:
            self._initial = self._checksums()

    def compare(self) -> None:
        if not self._initial:
            return
        for name, value in self._checksums().items():
            if not math.isclose(value, self._initial.get(name, value), rel_tol=1e-9, abs_tol=1e-9):
                self._initial = {}
                self._session.site_properties.forget_checkpoint()
                self._warn(name)
                return

    def _warn(self, name: str) -> None:
        _warnings.warn(
            f"the frozen parameter {name} has changed at this site. An average of sites covers "
            "only trained parameters and buffers, so the models stay unequal unless all make the "
            "same change. Call average() before you merge an adapter, and keep a moving average "
            "in buffers"
        )
