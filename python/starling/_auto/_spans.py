"""Tells work from waiting in a span of time, as the GPU sees it and without waiting for the GPU.

Processor time cannot do that, because CUDA spins while it waits.
"""

import contextlib
import time
from collections.abc import Iterator
from typing import NamedTuple

from starling._base.gpu import _instants
from starling._comm._accounting import Waits, totals
from starling._method.engine._session import Session


class Timestamp(NamedTuple):
    """A point in a process's script."""

    instant: _instants.Instant
    host_seconds: float
    site_waited_seconds: float  # the total of a live site's waits on the host

    @classmethod
    def now(cls, session: Session) -> "Timestamp":
        agent = session.membership.agent
        waited = agent.waited() if agent else 0
        return cls(_instants.now(session.parameters.device), time.perf_counter(), waited)


class SpanTimes(NamedTuple):
    """The parts of a span, in seconds."""

    work: float
    waiting: float
    hidden_waiting: float = 0  # A site's host has waited while its GPU still had work.


class Span(NamedTuple):
    """The time between two timestamps."""

    begin: Timestamp
    end: Timestamp
    waits: Waits  # for the other processes of one job

    def has_passed(self) -> bool:
        return _instants.has_passed(self.end.instant)

    def times(self) -> SpanTimes:
        """The span must have passed."""
        seconds = _instants.elapsed_ms(self.begin.instant, self.end.instant) / 1e3
        # A site that joins anew counts its waits from 0 again.
        on_host = max(0, self.end.site_waited_seconds - self.begin.site_waited_seconds)
        # The GPU has reached the span later than the host, by as much as it has needed less time.
        lag = self.end.host_seconds - self.begin.host_seconds - seconds
        hidden = 0 if isinstance(self.end.instant, float) else max(0, min(on_host, lag))
        in_job = sum(_instants.elapsed_ms(begin, end) for begin, end in self.waits) / 1e3
        waiting = min(seconds, on_host - hidden + in_job)
        return SpanTimes(seconds - waiting, waiting, hidden)


class SpanTimer:
    """Times one stretch of the engine's calls."""

    span: Span

    @contextlib.contextmanager
    def timing(self, session: Session) -> Iterator[None]:
        begin = Timestamp.now(session)
        if session.membership.agent:  # It has counted the waits that matter.
            yield
            waits: Waits = []
        else:
            with totals.recorded(session.parameters.device) as waits:
                yield
        self.span = Span(begin, Timestamp.now(session), waits)
