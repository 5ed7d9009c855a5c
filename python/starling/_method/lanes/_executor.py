"""Runs a process's lanes concurrently, and synchronizes them with the worker's other processes."""

import queue
import threading
from collections.abc import Callable, Sequence
from concurrent import futures
from typing import Any, NamedTuple, TypeVar

import torch

from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _device
from starling._comm._intra_worker_group import IntraWorkerGroup

THREAD_NAME = "starling-lane"

_T = TypeVar("_T")


class _Job(NamedTuple):
    """A queued call, and the future that receives its result."""

    future: "futures.Future[Any]"
    function: Callable[..., object]
    arguments: tuple[object, ...]


class DaemonExecutor:
    """An executor with a single daemon thread.

    Unlike ThreadPoolExecutor, it still accepts jobs at exit, when a training closes.
    """

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[_Job | None] = queue.SimpleQueue()
        threading.Thread(target=self._work, name=THREAD_NAME, daemon=True).start()

    def _work(self) -> None:
        for future, job, arguments in iter(self._jobs.get, None):
            try:
                with torch.no_grad():
                    future.set_result(job(*arguments))
            except BaseException as error:
                future.set_exception(error)

    def submit(self, job: Callable[..., _T], *arguments: object) -> "futures.Future[_T]":
        future: futures.Future[_T] = futures.Future()
        self._jobs.put(_Job(future, job, arguments))
        return future

    def close(self) -> None:
        self._jobs.put(None)


class _LaneMessage(NamedTuple):
    """One process's part of an all-gather: its lanes' terms of a sum, or their results."""

    terms: Sequence[float] = ()
    results: Sequence[Any] = ()
    error: Exception | None = None
    status: object = None


class LaneObserver:
    """The callbacks of a LaneExecutor, for failures and status. By default they do nothing."""

    def abandon(self, why: str) -> None:
        """Ends the waits of this process's lanes, from any thread."""

    def status_to_send(self) -> object:
        """Returns the status that all processes get in `receive_status` after a run."""
        return None

    def receive_status(self, statuses: list[Any]) -> None:
        pass


class LaneExecutor:
    """Runs a job on all of a process's lanes at once, with one thread per lane.

    A site's lanes commit each average together, so running them in turn would deadlock.
    """

    def __init__(self, intra_group: IntraWorkerGroup, lanes: int, device: torch.device) -> None:
        self.intra_group = intra_group
        self._device = device
        self._observer = LaneObserver()
        self._threads = [DaemonExecutor() for _ in range(lanes - 1)]
        self._terms = [0.0] * lanes
        self._total = 0.0
        self._barrier = threading.Barrier(max(lanes, 1), self._sum_terms)
        self.lock = threading.Lock()  # guards the lanes' engines

    def observe(self, observer: LaneObserver) -> None:
        self._observer = observer

    def _sum_terms(self) -> None:
        messages = self.intra_group.gather(_LaneMessage(terms=self._terms))
        if error := next((message.error for message in messages if message.error), None):
            raise error
        # Add exactly as SumOverShards does, so that all sites clip by a bitwise identical norm.
        rows = [[term, 0] for message in messages for term in message.terms]
        self._total = torch.tensor(rows, dtype=torch.float64, device="cpu").sum(0)[0].item()

    def sum(self, index: int, term: float) -> float:
        """Returns the sum over the worker's lanes. Each calls it, in a run that `gathers`."""
        self._terms[index] = term
        self._barrier.wait()
        return self._total

    def _run_local(self, job: Callable[[int], _T]) -> tuple[list[_T], list[BaseException]]:
        results: list[Any] = [None] * len(self._terms)
        errors: list[BaseException] = []
        stream = _device.stream(self._device)

        def fail(error: BaseException) -> None:
            errors.append(error)
            self._barrier.abort()
            self._observer.abandon(str(error) or type(error).__name__)

        def run(index: int) -> None:
            try:
                with _device.on_stream(stream):
                    results[index] = job(index)
            except BaseException as error:
                fail(error)

        self._barrier.reset()
        pending = [thread.submit(run, index) for index, thread in enumerate(self._threads, 1)]
        if results:
            run(0)  # Only this thread receives signals.
        while not all(future.done() for future in pending):
            try:
                futures.wait(pending)
            except BaseException as error:
                fail(error)
        errors.sort(key=lambda error: isinstance(error, threading.BrokenBarrierError))
        return results, errors

    def run(self, job: Callable[[int], _T], gathers: bool) -> list[_T]:
        """Calls `job` with the index of each local lane, and returns the results.

        With `gathers`, it returns the results of all processes, and an error in one raises in all.
        """
        with self.lock:
            results, errors = self._run_local(job)
        if gathers:
            reported_error = None
            if errors:
                error_class = ConfigError if isinstance(errors[0], ConfigError) else RunError
                reported_error = error_class(str(errors[0]) or type(errors[0]).__name__)
            final_message = _LaneMessage(
                (), results, reported_error, self._observer.status_to_send()
            )
            messages = self.intra_group.gather(final_message)
            while any(message.terms for message in messages):
                messages = self.intra_group.gather(final_message)
            self._observer.receive_status([message.status for message in messages])
            results = [result for message in messages for result in message.results]
            errors += [message.error for message in messages if message.error]
        if errors:
            self._observer.abandon(str(errors[0]))
            raise errors[0]
        return results

    def close(self) -> None:
        for thread in self._threads:
            thread.close()
        self._threads = []
        self._observer = LaneObserver()
