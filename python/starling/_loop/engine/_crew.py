"""Runs a process's lanes side by side, and lets them meet those of the worker's other processes."""

import queue
import threading
from collections.abc import Callable, Sequence
from concurrent import futures
from typing import Any, NamedTuple

import torch

from starling._comm._siblings import Siblings
from starling._errors import ConfigError, RunError
from starling._gpu import _device

THREAD_NAME = "starling-lane"


class Hand:
    """A thread that takes jobs. Python's executors take none at exit, when a training closes."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Any] = queue.SimpleQueue()
        threading.Thread(target=self._work, name=THREAD_NAME, daemon=True).start()

    def _work(self) -> None:
        for future, job, arguments in iter(self._jobs.get, None):
            try:
                with torch.no_grad():
                    future.set_result(job(*arguments))
            except BaseException as error:
                future.set_exception(error)

    def submit(self, job: Callable[..., Any], *arguments: Any) -> "futures.Future[Any]":
        future: futures.Future[Any] = futures.Future()
        self._jobs.put((future, job, arguments))
        return future

    def close(self) -> None:
        self._jobs.put(None)


class _Word(NamedTuple):
    """What a process says in a meeting: its lanes' terms of a sum, or how they have ended."""

    terms: Sequence[float] = ()
    results: Sequence[Any] = ()
    error: Exception | None = None
    note: Any = None


class Observer:
    """Follows a crew's runs. This one does nothing."""

    def abandon(self, why: str) -> None:
        """Ends the waits of this process's lanes, from any thread."""

    def note(self) -> Any:
        """Returns what all processes are to `hear` after a run."""

    def hear(self, notes: list[Any]) -> None:
        pass


class Crew:
    """A site's lanes commit each average together, so none can wait until another has ended."""

    def __init__(self, siblings: Siblings, lanes: int, device: torch.device) -> None:
        self.siblings, self._device, self._observer = siblings, device, Observer()
        self._hands = [Hand() for _ in range(lanes - 1)]
        self._terms, self._total = [0.0] * lanes, 0.0
        self._barrier = threading.Barrier(max(lanes, 1), self._add)
        self.lock = threading.Lock()  # of the lanes' engines

    def observe(self, observer: Observer) -> None:
        self._observer = observer

    def _add(self) -> None:
        words = self.siblings.gather(_Word(terms=self._terms))
        if error := next((word.error for word in words if word.error), None):
            raise error
        # As SumOverShards adds, because all sites must clip by the same bits.
        rows = [[term, 0] for word in words for term in word.terms]
        self._total = torch.tensor(rows, dtype=torch.float64, device="cpu").sum(0)[0].item()

    def sum(self, index: int, term: float) -> float:
        """Returns the sum over the worker's lanes. Each calls it, in a run that `meets`."""
        self._terms[index] = term
        self._barrier.wait()
        return self._total

    def _run_own(self, job: Callable[[int], Any]) -> tuple[list[Any], list[BaseException]]:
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
        others = [hand.submit(run, index) for index, hand in enumerate(self._hands, 1)]
        if results:
            run(0)  # Only this thread hears signals.
        while not all(one.done() for one in others):
            try:
                futures.wait(others)
            except BaseException as error:
                fail(error)
        errors.sort(key=lambda error: isinstance(error, threading.BrokenBarrierError))
        return results, errors

    def run(self, job: Callable[[int], Any], meets: bool) -> list[Any]:
        """Calls `job` with the index of each own lane, and returns the results.

        If it `meets`, these are the results of all processes, and an error in one is raised in all.
        """
        with self.lock:
            results, errors = self._run_own(job)
        if meets:
            kind = ConfigError if errors and isinstance(errors[0], ConfigError) else RunError
            told = kind(str(errors[0]) or type(errors[0]).__name__) if errors else None
            own = _Word((), results, told, self._observer.note())
            words = self.siblings.gather(own)
            while any(word.terms for word in words):
                words = self.siblings.gather(own)
            self._observer.hear([word.note for word in words])
            results = [result for word in words for result in word.results]
            errors += [word.error for word in words if word.error]
        if errors:
            self._observer.abandon(str(errors[0]))
            raise errors[0]
        return results

    def close(self) -> None:
        for hand in self._hands:
            hand.close()
        self._hands, self._observer = [], Observer()
