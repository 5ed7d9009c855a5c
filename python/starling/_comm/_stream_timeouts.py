"""Enforces mixing.timeout_seconds where only a GPU's stream waits for the peers, as under NCCL.

The host runs ahead of such a wait, so a thread monitors it. When it takes too long or the backend
fails, the thread aborts the process groups. That unblocks the stream, and leaves undefined values
in the receive buffers.
"""

import collections
import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import NamedTuple

import torch
import torch.distributed as dist

from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._base._threads import start_or_call
from starling._base.gpu import _capture
from starling._comm._store import poll, with_timeout
from starling._comm._watchdog import CommProgress, Wait

_TICK_SECONDS = 0.05
_POLL_SECONDS = 0.0005  # while the host itself waits
_PRINT_AFTER_SECONDS = 10.0

# This is global because communicators may share process groups.
aborted: "weakref.WeakSet[dist.ProcessGroup]" = weakref.WeakSet()


class _TimedWait(NamedTuple):
    """A wait for peers, with its start time and the event that marks its end."""

    event: "torch.cuda.Event | None"  # recorded behind the wait; None if the host waits
    wait: Wait
    since: float

    def has_stream_passed(self) -> bool:
        return self.event is not None and self.event.query()


class InFlight(NamedTuple):
    """The oldest piece of an exchange that was posted and has not ended."""

    piece: int  # an ID that differs from that of the next piece
    wait: Wait


class StreamTimeoutMonitor:
    """A background thread that aborts NCCL's groups when a wait for peers fails or times out.

    `explain` takes the failed wait and its duration in seconds, and returns the error message.
    """

    def __init__(
        self,
        progress: CommProgress,
        device: torch.device,
        timeout: float,
        explain: Callable[[Wait, float], str],
    ) -> None:
        self._progress = progress
        self._device = device
        self._timeout = timeout
        self._explain = explain
        self._runtime = getattr(torch, device.type)
        self._groups: list[dist.ProcessGroup] = []
        self.has_aborted = False
        self.has_undefined_values = False  # which the stream has gone on to compute with
        self._entries: collections.deque[_TimedWait] = collections.deque()
        self._blocked: _TimedWait | None = None
        self._watched: tuple[torch.cuda.Stream, Callable[[], InFlight | None]] | None = None
        self._marker: tuple[int, _TimedWait] | None = None  # in the watched stream, with its piece
        self._undefined_values_key = f"garbage/{progress.mesh.worker}"
        self._last_end = 0.0
        self._failure = ""
        self._lock = threading.Lock()  # for taking entries out; the training thread only appends
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="starling-deadlines", daemon=True)
        self._thread.start()

    def add_group(self, group: "dist.ProcessGroup") -> None:
        if group not in self._groups:
            self._groups.append(group)

    def before_post(self) -> None:
        if aborted and any(group in aborted for group in self._groups):
            self.abort()
        self.check()

    def wait_on_stream(self, work: "dist.Work", wait: Wait) -> None:
        """Makes the current stream wait for `work`."""
        work.wait()  # With a timeout it would poll.
        if _capture.is_capturing(self._device):  # No event of a CUDA graph can be queried.
            return
        # The work would count as complete once it has failed, while the stream is still held up.
        event = self._runtime.current_stream(self._device).record_event()
        self._entries.append(_TimedWait(event, wait, time.monotonic()))

    def watch_stream(self, in_flight: Callable[[], InFlight | None]) -> None:
        """Also times out if the current stream stalls behind an exchange that nobody awaits yet.

        A GPU may run the collectives of DDP or FSDP2 only after an earlier exchange has ended.
        """
        stream = self._runtime.current_stream(self._device)
        self._watched = None if _capture.is_capturing(self._device) else (stream, in_flight)

    def wait_on_host(self, wait: Wait, has_ended: Callable[[], bool]) -> None:
        """Blocks the host until `has_ended`, under the same timeout."""
        self._blocked = _TimedWait(None, wait, time.monotonic())
        try:
            poll(lambda: self.has_aborted or has_ended(), pause=0.001, max_pause=_TICK_SECONDS)
        finally:
            self._blocked = None
        self.check()

    def check(self) -> None:
        if self.has_aborted:
            self._stop.set()
            self._thread.join()
            raise RunError(self._failure or "the exchanges were aborted")

    def synchronize(self) -> None:
        """Waits until the stream has passed its waits. Without an error, their values are good."""
        while not self.has_aborted and self._oldest() is not None:
            time.sleep(_POLL_SECONDS)
        self.check()

    def check_worker_processes(self) -> None:
        """Raises if another process of this worker may have forwarded undefined values."""
        self._runtime.current_stream(self._device).synchronize()
        if with_timeout(lambda: self._progress.store.count(self._undefined_values_key)):
            self.abort()
            self.has_undefined_values = True
            raise RunError("an exchange of another process of this worker has failed")

    def abort(self) -> None:
        is_waiting = self._oldest() is not None
        with self._lock:
            if self.has_aborted:
                return
            self.has_aborted = True
            self.has_undefined_values = is_waiting
        groups = [group for group in self._groups if group not in aborted]
        aborted.update(groups)
        _torch_internals.never_free_default_group()
        if is_waiting and len(self._progress.mesh.worker_ranks) > 1:
            with_timeout(lambda: self._progress.store.add(self._undefined_values_key))
        # In parallel, because NCCL's abort of one communicator may wait for another's kernel.
        joins = [start_or_call(group.abort) for group in groups]
        for join in joins:
            join(None)

    def close(self) -> None:
        self._stop.set()
        self._thread.join()
        self._entries.clear()
        self._groups = []
        self._watched = None

    def backend_has_failed(self) -> bool:
        return any(
            group in aborted or _torch_internals.has_failed(group, self._device)
            for group in self._groups
        )

    def _oldest(self) -> _TimedWait | None:
        """Returns the stream's first wait that has not completed successfully."""
        with self._lock:
            entries = self._entries
            while entries and not self.has_aborted and entries[0].has_stream_passed():
                if self.backend_has_failed():  # It may have freed the stream by itself.
                    break
                entries.popleft()
                self._last_end = time.monotonic()
            return entries[0] if entries else None

    def _stalled(self) -> _TimedWait | None:
        """Returns a wait if neither the watched stream nor its exchange has moved in time."""
        if (watched := self._watched) is None:
            return None
        stream, in_flight = watched
        oldest = in_flight()
        if oldest is None:
            self._marker = None
            return None
        if self._marker is not None:
            piece, entry = self._marker
            if piece == oldest.piece and not entry.has_stream_passed():
                return entry if time.monotonic() - entry.since > self._timeout else None
        entry = _TimedWait(stream.record_event(), oldest.wait, time.monotonic())
        self._marker = oldest.piece, entry
        return None

    def _run(self) -> None:
        self._runtime.set_device(self._device)
        _capture.exempt_this_thread(self._device)
        while not (self._stop.wait(_TICK_SECONDS) or self.has_aborted):
            entry = self._oldest() or self._blocked or self._stalled()
            self._progress.set_wait(None if entry is None else entry.wait)
            if entry is None:
                continue
            # The stream begins a wait when it has ended the one before.
            waited = time.monotonic() - max(entry.since, self._last_end)
            if waited > self._timeout or self._progress.diagnosis or self.backend_has_failed():
                self.abort()
                self._progress.set_wait(None)
                self._failure = self._explain(entry.wait, waited)
                # The script may be stuck in a collective of its own with the same peer.
                if not self._stop.wait(_PRINT_AFTER_SECONDS):
                    print(f"starling: {self._failure}", file=sys.stderr, flush=True)
