"""Advances per-step learning rate schedulers over the steps that a straggler skips.

Only the script's calls distinguish them from per-epoch schedulers, and it takes two adjacent
iterations to be sure. Until then the worker skips nothing.
"""

import dataclasses
import inspect
import numbers
import reprlib
import warnings
import weakref
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch
from torch.optim import lr_scheduler

from starling._base import _torch_internals
from starling._base._errors import RunError
from starling._base._torch_internals import Scheduler

_COUNTER_TYPES = numbers.Number, dict, torch.Tensor
_FEWEST_STEPS_TO_INFER = 8  # from a scheduler's position, after a resume or a join


def _needs_arguments(scheduler: Scheduler) -> bool:
    """Whether step() needs an argument from the script, such as ReduceLROnPlateau's metric."""
    try:
        inspect.signature(scheduler.step).bind()
    except TypeError:
        return True
    return isinstance(scheduler, lr_scheduler.ReduceLROnPlateau)


def _with_nested(scheduler: Scheduler) -> list[Scheduler]:
    """Returns a scheduler and those nested in it, as in SequentialLR and ChainedScheduler."""
    found = [scheduler]
    for holder in found:
        for value in vars(holder).values():
            items = value if isinstance(value, list | tuple) else [value]
            if items and isinstance(items[0], Scheduler):  # A table of rates may be long.
                found += [
                    item for item in items if isinstance(item, Scheduler) and item not in found
                ]
    return found


class _SchedulerCounters(NamedTuple):
    """A snapshot of the attributes that show how far a scheduler has advanced."""

    epoch: int
    calls: int
    counters: list[str]  # A step() of the script's own may count in any attribute.


def _counters(scheduler: Scheduler) -> Iterator[_SchedulerCounters]:
    for nested in _with_nested(scheduler):
        is_torchs = type(nested).step.__module__.startswith("torch.")
        values = [] if is_torchs else vars(nested).values()
        counters = [reprlib.repr(value) for value in values if isinstance(value, _COUNTER_TYPES)]
        epoch = int(getattr(nested, "last_epoch", None) or 0)
        yield _SchedulerCounters(epoch, _torch_internals.scheduler_calls(nested), counters)


def _steps_between(before: list[_SchedulerCounters], after: list[_SchedulerCounters]) -> int:
    """Returns how many steps a scheduler has made between two snapshots.

    A call of step(epoch) may move any distance or none, so calls and epochs bound each other.
    """
    steps = 0
    for old, new in zip(before, after, strict=False):
        if old.epoch != new.epoch or old.counters != new.counters:
            steps = max(steps, 1, min(new.epoch - old.epoch, new.calls - old.calls))
    return steps


@dataclasses.dataclass
class _Cadence:
    """How often the script steps one scheduler in an iteration."""

    calls: int | None = None  # Accelerate makes one for each process.
    deviation: int | None = None  # the calls of the latest iteration, if those were others
    has_just_skipped: bool = False
    deviates_since_skip: bool = False

    @property
    def is_known(self) -> bool:
        return self.calls is not None and self.deviation is None

    def infer(self, position: int, step: int) -> None:
        """Takes the cadence from how far a loaded scheduler has come in `step` steps."""
        if step < _FEWEST_STEPS_TO_INFER or position <= 0:
            return
        calls = round(position / step)
        if abs(position / step - calls) <= 1 / _FEWEST_STEPS_TO_INFER:
            self.calls = calls

    def observe(self, calls: int) -> bool:
        """Returns False if the cadence has changed at an unknown step among the skipped ones."""
        follows_skip = self.has_just_skipped
        self.has_just_skipped = False
        if calls == self.calls:
            self.deviation = None
            return True
        if calls != self.deviation:
            self.deviation = calls
            self.deviates_since_skip = follows_skip
            return True
        self.calls = calls
        self.deviation = None
        return not self.deviates_since_skip


# By the scheduler's id, because a script may call steps() anew for each epoch.
_cadences: dict[int, _Cadence] = {}


def _cadence(scheduler: Scheduler) -> _Cadence:
    if id(scheduler) not in _cadences:
        _cadences[id(scheduler)] = _Cadence()
        weakref.finalize(scheduler, _cadences.pop, id(scheduler))
    return _cadences[id(scheduler)]


class SchedulerSkips:
    """Observes how the script steps the schedulers in `share`, and advances them over skips.

    Call `before` ahead of each iteration, and then `observe` if the script has seen it.
    """

    def __init__(self, share: Sequence[object]) -> None:
        self.schedulers: list[Scheduler] = []
        for shared in share:
            # Accelerate's wrapper is no scheduler itself.
            scheduler = (
                shared if isinstance(shared, Scheduler) else getattr(shared, "scheduler", None)
            )
            if isinstance(scheduler, Scheduler) and not _needs_arguments(scheduler):
                if scheduler not in self.schedulers:
                    self.schedulers.append(scheduler)
        self._counters = self._read_counters()

    def _read_counters(self) -> list[list[_SchedulerCounters]]:
        return [list(_counters(scheduler)) for scheduler in self.schedulers]

    @property
    def allow_skip(self) -> bool:
        return all(_cadence(scheduler).is_known for scheduler in self.schedulers)

    def before(self, step: int) -> None:
        self._counters = self._read_counters()
        for scheduler, counters in zip(self.schedulers, self._counters, strict=True):
            cadence = _cadence(scheduler)
            if cadence.calls is None and cadence.deviation is None:
                cadence.infer(counters[0].epoch, step)

    def observe(self, has_updated: bool) -> None:
        """In an iteration without an update, a script may leave out any scheduler's step."""
        counts = map(_steps_between, self._counters, self._read_counters())
        for scheduler, calls in zip(self.schedulers, counts, strict=True):
            if (calls or has_updated) and not _cadence(scheduler).observe(calls):
                raise RunError(
                    f"the script has begun or ceased to step its {type(scheduler).__name__} within "
                    "steps that this slow worker has skipped, so the right learning rate is not "
                    "known. Step one scheduler in every iteration, such as a SequentialLR of these"
                )

    def skip(self, steps: int) -> None:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # Schedulers expect an update between their steps.
            for _ in range(steps):
                for scheduler in self.schedulers:
                    cadence = _cadence(scheduler)
                    cadence.has_just_skipped = True
                    for _ in range(cadence.calls or 0):
                        scheduler.step()
