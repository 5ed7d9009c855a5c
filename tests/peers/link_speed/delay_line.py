"""Delays the packets between two emulated hosts, since many kernels lack sch_netem.

The switch of tests/netcluster handles single frames, which would take too much of the two cores.
"""

import collections
import contextlib
import os
import select
import threading
import time

_LARGEST_PACKET = 1 << 17


class DelayLine:
    """A thread that hands each port's packets to the other one after `seconds`."""

    def __init__(self, ports: list[int], seconds: float) -> None:
        self._other_port = dict(zip(ports, reversed(ports), strict=True))
        self._seconds = seconds
        self._in_flight: collections.deque[tuple[float, int, bytes]] = collections.deque()
        self._stop = os.eventfd(0)
        self._thread = threading.Thread(target=self._forward, daemon=True)
        self._thread.start()

    def close(self) -> None:
        os.eventfd_write(self._stop, 1)
        self._thread.join()
        for file in (self._stop, *self._other_port):
            os.close(file)

    def _forward(self) -> None:
        # The workers keep all cores busy, and a wait for one would lengthen the delay.
        with contextlib.suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        while True:
            seconds_to_next = self._deliver_due()
            ready, _, _ = select.select([self._stop, *self._other_port], [], [], seconds_to_next)
            if self._stop in ready:
                return
            for port in ready:
                packet = os.read(port, _LARGEST_PACKET)
                due = time.monotonic() + self._seconds
                self._in_flight.append((due, self._other_port[port], packet))

    def _deliver_due(self) -> float | None:
        """Returns the time until the next packet is due, if there is one."""
        while self._in_flight:
            due, port, packet = self._in_flight[0]
            remaining = due - time.monotonic()
            if remaining > 0:
                return remaining
            self._in_flight.popleft()
            os.write(port, packet)
        return None
