"""Warns of frozen weights that a script changes in each worker by itself, as ReLoRA does."""

import json
import math
from collections.abc import Callable

import torch

from starling._base import _warnings
from starling._comm._store import JobStore, with_timeout
from starling._method.engine._session import Session
from starling._model._parameters import checksum, local


class FrozenDriftCheck:
    """Compares checksums of the frozen parameters, which no average includes."""

    def __init__(self, session: Session, synchronized: Callable[[], set[int]]) -> None:
        self._session = session
        self._synchronized = synchronized
        self._initial: dict[str, float] = {}

    def _checksums(self) -> dict[str, float]:
        parameters = self._session.parameters
        parameters.reshard()
        ids = {*map(id, parameters.frozen())} - self._synchronized()
        return {
            name: checksum(parameter)
            for name, parameter in parameters.model.named_parameters()
            if id(parameter) in ids and not parameter.requires_grad
            if type(local(parameter)) is torch.Tensor and not parameter.is_quantized
        }

    def start(self) -> None:
        self._initial = self._checksums()

    def compare(self, store: JobStore, step: int) -> None:
        if not self._initial:
            return
        session = self._session
        own = self._checksums()
        is_site = session.options.site is not None
        reference = self._initial  # Sites share no store, so there any change counts.
        if not is_site:
            key = f"frozen/{session.comm.progress.calls}/{step}"
            first = with_timeout(lambda: store.first_of(key, json.dumps(own), session.mesh.workers))
            reference = json.loads(first or "{}")
        for name, value in own.items():
            if not math.isclose(value, reference.get(name, value), rel_tol=1e-9, abs_tol=1e-9):
                self._initial = {}
                session.site_properties.forget_checkpoint()
                self._warn(
                    name, "has changed at this site" if is_site else "differs between workers"
                )
                return

    def _warn(self, name: str, finding: str) -> None:
        _warnings.warn(
            f"the frozen parameter {name} {finding}. An average covers only trained parameters and "
            "buffers, so the models stay unequal unless all make the same change. Call average() "
            "before you merge an adapter, and keep a moving average in buffers"
        )
