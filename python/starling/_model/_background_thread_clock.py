"""Measures the processor time of the script's background threads, such as a loader's."""

import contextlib
import threading
import time

# Starling's threads that run beside the steps have such a name.
_STARLINGS_PREFIX = "starling-"


def _cpu_clock(native_id: int) -> int:
    """Returns Linux's clock of a thread. pthread_getcpuclockid may crash on one that has ended."""
    of_one_thread = 4
    counts_scheduled_time = 2
    return ~native_id << 3 | of_one_thread | counts_scheduled_time


def _background_threads() -> list[threading.Thread]:
    current = threading.current_thread()
    others = [thread for thread in threading.enumerate() if thread is not current]
    return [thread for thread in others if not thread.name.startswith(_STARLINGS_PREFIX)]


class BackgroundThreadClock:
    """Sums the processor time of the script's Python threads, without the calling one."""

    def __init__(self) -> None:
        self._last_readings: dict[threading.Thread, float] = {}
        self._total = 0.0

    def seconds(self) -> float:
        """Returns a total, in which a thread that has ended counts up to its last reading."""
        earlier = self._last_readings
        self._last_readings = {}
        for thread in _background_threads():
            if thread.native_id is None:  # It is about to start.
                continue
            with contextlib.suppress(OSError):  # It has just ended.
                reading = time.clock_gettime(_cpu_clock(thread.native_id))
                self._total += reading - earlier.get(thread, 0)
                self._last_readings[thread] = reading
        return self._total
