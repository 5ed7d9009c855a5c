"""Lets one process save its state while the lanes of the others have an exchange in flight.

Those processes may stand in a barrier of the script by then, so a thread answers for each.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

import torch

from starling import _torch_internals
from starling._comm._siblings import Siblings
from starling._comm._team import Team
from starling._gpu import _device
from starling._loop.engine._crew import Hand

_POLL_SECONDS = 0.1


class Flight:
    """Making one is a collective call of the worker's processes."""

    def __init__(self, team: Team, siblings: Siblings, device: torch.device) -> None:
        self._siblings = siblings
        self._device = device
        self._hand = Hand()
        self._name, self._store = team.new_name(), _torch_internals.default_store()
        self._stream = _device.stream(device, is_new=True)
        self._number, self._wake = 0, threading.Event()
        self._landing: Future[Any] | None = None

    def __bool__(self) -> bool:
        return self._landing is not None

    def _requests(self, more: int = 0) -> int:
        return int(self._store.add(f"{self._name}/{self._number}", more))

    def begin(self, land: Callable[[Siblings], None]) -> None:
        """All processes call `land` if any of them asks for it before `end`."""
        self._number += 1
        self._wake.clear()
        if self._stream is not None:
            self._stream.wait_stream(_device.stream(self._device))
        self._landing = self._hand.submit(self._watch, land)

    def _watch(self, land: Callable[[Siblings], None]) -> None:
        try:
            is_last_look = False
            while not self._requests():
                if is_last_look:
                    return
                is_last_look = self._wake.wait(_POLL_SECONDS)
            with _device.on_stream(self._stream):  # The script's may be held up by its barrier.
                land(self._siblings)
            if self._stream is not None:
                self._stream.synchronize()
        except BaseException:
            self._siblings.close(wait=False)
            raise

    def land(self) -> None:
        if self._landing is not None:
            if not self._landing.done():
                self._requests(1)
            self._wake.set()
            self._landing.result()

    def end(self) -> None:
        """The processes have just met, so none of them is asking."""
        landing, self._landing = self._landing, None
        self._wake.set()
        if landing is not None:
            landing.result()

    def close(self, wait: bool) -> None:
        self._landing = None
        self._wake.set()
        self._hand.close()
        self._siblings.close(wait)
