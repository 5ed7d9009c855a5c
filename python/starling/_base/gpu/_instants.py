"""Points in time as a device's stream sees them. On a GPU they are events, which block nobody."""

import time

import torch

from starling._base.gpu import _device

Instant = float | torch.cuda.Event


def now(device: torch.device) -> Instant:
    """Returns the time at which the device will have done all that the current stream holds."""
    stream = _device.stream(device)
    if stream is None:
        return time.perf_counter()
    event: torch.cuda.Event = getattr(torch, device.type).Event(enable_timing=True)
    event.record(stream)
    return event


def has_passed(instant: Instant) -> bool:
    return isinstance(instant, float) or bool(instant.query())


def elapsed_ms(begin: Instant, end: Instant) -> float:
    """Both must have passed."""
    if isinstance(begin, float):
        assert isinstance(end, float)
        return 1e3 * (end - begin)
    assert not isinstance(end, float)
    return float(begin.elapsed_time(end))
