"""Points in time as a device's stream sees them. On a GPU they are events, which block nobody."""

import time

import torch

Instant = float | torch.cuda.Event


def now(device: torch.device) -> Instant:
    """Returns the time at which the device will have done all that the current stream holds."""
    if device.type == "cpu":
        return time.perf_counter()
    runtime = getattr(torch, device.type)
    event: torch.cuda.Event = runtime.Event(enable_timing=True)
    event.record(runtime.current_stream(device))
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
