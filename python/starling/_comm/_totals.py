"""What this process has spent on communication so far, over all of its communicators."""

import collections
import threading

import torch

from starling._base.gpu import _instants
from starling._base.gpu._instants import Instant

_MOST_PENDING = 1024  # A script may wait again and again without making a step.


class ExchangeTotals:
    """On a GPU a wait is the time for which the stream stands still, which is known only later."""

    def __init__(self) -> None:
        self.bytes_between_nodes = 0
        self._device: torch.device | None = None
        self._waiting_ms = 0.0
        self._pending: collections.deque[tuple[Instant, Instant]] = collections.deque()

    def add_bytes(self, between_nodes: int) -> None:
        self.bytes_between_nodes += between_nodes

    def time_waits_on(self, device: torch.device) -> None:
        self._device = device

    def now(self) -> Instant | None:
        """Returns None where a wait does not hold up the script, or cannot be timed."""
        device = self._device
        if device is None or threading.current_thread().name.startswith("starling"):
            return None
        if device.type == "cuda" and torch.cuda.is_current_stream_capturing():
            return None
        return _instants.now(device)

    def add_wait(self, begin: Instant) -> None:
        """Notes a wait that ends now."""
        assert self._device is not None
        self._pending.append((begin, _instants.now(self._device)))
        if len(self._pending) > _MOST_PENDING:
            self.waiting_seconds()

    def waiting_seconds(self) -> float:
        while self._pending and _instants.has_passed(self._pending[0][1]):
            self._waiting_ms += _instants.elapsed_ms(*self._pending.popleft())
        return self._waiting_ms / 1e3


totals = ExchangeTotals()
