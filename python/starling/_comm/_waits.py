"""Records when a process waits for others, so that its work can be timed without the waits."""

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

import torch

from starling._base.gpu import _instants
from starling._base.gpu._instants import Instant
from starling._comm._totals import totals

Waits = list[tuple[Instant, Instant]]  # the begin and the end of each


class _Recording(NamedTuple):
    """The waits of a device's stream. While a GPU has work queued, a wait takes it no time."""

    device: torch.device
    waits: Waits


_recording: _Recording | None = None


@contextlib.contextmanager
def recorded(device: torch.device) -> Iterator[Waits]:
    """Yields a list that gets the waits inside. An enclosing recording does not get them."""
    global _recording
    enclosing = _recording
    _recording = _Recording(device, [])
    try:
        yield _recording.waits
    finally:
        _recording = enclosing


@contextlib.contextmanager
def waiting() -> Iterator[None]:
    """Encloses a wait of the host or of the current stream."""
    recording = _recording
    begin = totals.now()
    if recording is None:
        yield
    else:
        recorded_begin = _instants.now(recording.device)
        yield
        recording.waits.append((recorded_begin, _instants.now(recording.device)))
    if begin is not None:
        totals.add_wait(begin)
