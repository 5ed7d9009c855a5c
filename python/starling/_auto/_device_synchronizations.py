"""Notices a script that calls torch.cuda.synchronize(), which also waits for NCCL's exchanges."""

import collections
import contextlib
import functools
import math
import statistics
import time
import weakref
from collections.abc import Iterator

from starling._auto._choice import Job
from starling._auto._worker_times import link_use
from starling._base import _torch_internals, _warnings
from starling._base.gpu import _device
from starling._method.engine._session import Session

_MOST_KEPT_TURNS = 256
_NOTABLE_GAIN = 1.03  # as a factor on the speed-up

_watches: "weakref.WeakSet[SynchronizationWatch]" = weakref.WeakSet()


@contextlib.contextmanager
def _around_synchronization() -> Iterator[None]:
    watches = [watch for watch in _watches if watch.is_active]
    for watch in watches:
        watch.note_call()
    begin = time.perf_counter()
    yield
    if watches:
        link_use.add_synchronization(time.perf_counter() - begin)


@functools.cache
def _observe_synchronizations() -> None:
    _torch_internals.around_gpu_synchronizations(_around_synchronization)


class SynchronizationWatch:
    """Measures how long after a turn the script's own work has ended when it next synchronizes."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._unanswered_turns: collections.deque[float] = collections.deque(
            maxlen=_MOST_KEPT_TURNS
        )
        self._overlaps: collections.deque[float] = collections.deque(maxlen=_MOST_KEPT_TURNS)
        self._line: _warnings.Line | None = None
        self._has_warned = False

    @property
    def is_active(self) -> bool:
        return not self._session.has_ended

    @property
    def applies(self) -> bool:
        """A site sends from host memory, so its script may synchronize freely."""
        return self._session.comm.orders_streams and not self._session.facts.is_elastic

    def restart(self) -> None:
        self._unanswered_turns.clear()
        self._overlaps.clear()

    def after_turn(self) -> None:
        if self.applies:
            _observe_synchronizations()
            _watches.add(self)
            self._unanswered_turns.append(time.perf_counter())

    def note_call(self) -> None:
        """Waits for the script's own stream, so that the call itself waits only for the others."""
        stream = _device.stream(self._session.parameters.device)
        assert stream is not None
        stream.synchronize()
        if self._unanswered_turns:
            self._line = _warnings.script_line()
        now = time.perf_counter()
        self._overlaps.extend(now - turn for turn in self._unanswered_turns)
        self._unanswered_turns.clear()

    def most_overlap_ms(self) -> float:
        """Returns the median of the worker's turns, which is infinite without such calls."""
        if not self.applies:
            return math.inf
        overlaps = [*self._overlaps, *(math.inf for _ in self._unanswered_turns)]
        own_ms = 1e3 * statistics.median_low(overlaps or [math.inf])
        is_limited = math.isfinite(own_ms)
        count, total_ms = self._session.sums_in_step(is_limited, own_ms if is_limited else 0)
        return total_ms / count if count else math.inf

    def warn_if_costly(self, job: Job) -> None:
        if self._has_warned or math.isinf(job.times.most_overlap_ms):
            return
        present = job.choose().speedup
        possible = job.with_times(most_overlap_ms=math.inf).choose().speedup
        self._has_warned = possible > _NOTABLE_GAIN * present
        if self._has_warned and self._session.mesh.is_first:
            _warnings.warn(
                "the script calls torch.cuda.synchronize(), which also waits for the exchange that "
                "the next steps should hide. With torch.cuda.current_stream().synchronize() in its "
                f"place, the expected speed-up would be {possible:.2f} and not {present:.2f}",
                self._line,
            )
