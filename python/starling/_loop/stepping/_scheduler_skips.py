"""Advances per-step learning rate schedulers over the steps that a straggler skips.

Only the script's calls distinguish them from per-epoch schedulers, and it takes two adjacent
iterations to be sure. A worker may have to skip after its first one. It then assumes that a
scheduler which has stepped is per-step, and undoes the skips if the script shows otherwise.
"""

import dataclasses
import enum
import inspect
import numbers
import reprlib
import warnings
import weakref
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch
from torch.optim import lr_scheduler

from starling import _torch_internals, _warnings
from starling._torch_internals import Scheduler

# Some optimizers keep their own state in a parameter group, beside these.
_SCHEDULED = {"betas", "lr", "momentum", "weight_decay"}
_COUNTER_TYPES = numbers.Number, dict, torch.Tensor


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


def _advance(calls: list[Scheduler]) -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Schedulers expect an update between their steps.
        for scheduler in calls:
            scheduler.step()


class _StepPattern(enum.Enum):
    """What is known about whether the script steps a scheduler in every iteration."""

    UNSEEN = "no iteration has told anything yet"
    ASSUMED = "it has stepped in each iteration so far, but none of these were adjacent"
    PER_STEP = "it has stepped in two adjacent iterations, and in all since"
    OTHER = "it has left out an iteration"


@dataclasses.dataclass
class _StepHistory:
    """How the script has stepped one scheduler."""

    pattern: _StepPattern = _StepPattern.UNSEEN
    stride: int = 1  # Accelerate steps it once for each process.
    last_step: int | None = None  # the latest iteration, if it has stepped in that
    is_idle: bool = False  # It has left out more than a single iteration.
    missed: int = 0  # skipped steps that it has to make up if it proves to be PER_STEP

    def observe(self, step: int, calls: int) -> None:
        if not calls:
            self.is_idle = self.pattern is _StepPattern.OTHER
            self.pattern = _StepPattern.OTHER
            self.last_step = None
            self.missed = 0
            return
        # A script that resumes may fast-forward a new scheduler in its first iteration.
        is_catching_up = self.pattern is _StepPattern.UNSEEN and calls in (step, step + 1)
        self.stride = 1 if is_catching_up else calls
        if self.last_step == step - 1:
            self.pattern = _StepPattern.PER_STEP
        elif self.pattern is _StepPattern.UNSEEN:
            self.pattern = _StepPattern.ASSUMED
        self.last_step = step
        self.is_idle = False


# By the scheduler's id, because a script may call steps() anew for each epoch.
_histories: dict[int, _StepHistory] = {}


def _history(scheduler: Scheduler) -> _StepHistory:
    if id(scheduler) not in _histories:
        _histories[id(scheduler)] = _StepHistory()
        weakref.finalize(scheduler, _histories.pop, id(scheduler))
    return _histories[id(scheduler)]


def _is_assumed(scheduler: Scheduler) -> bool:
    return _history(scheduler).pattern in (_StepPattern.UNSEEN, _StepPattern.ASSUMED)


class _UndoLog:
    """A snapshot of the schedulers and their parameter groups, and the calls of step() since."""

    def __init__(self, schedulers: list[Scheduler]) -> None:
        all_schedulers = [nested for scheduler in schedulers for nested in _with_nested(scheduler)]
        optimizers = [
            scheduler.optimizer for scheduler in all_schedulers if hasattr(scheduler, "optimizer")
        ]
        groups = [group for optimizer in optimizers for group in optimizer.param_groups]
        self._dicts = [(vars(scheduler), dict(vars(scheduler))) for scheduler in all_schedulers]
        for group in groups:
            self._dicts.append((group, {key: group[key] for key in _SCHEDULED & set(group)}))
        rates = [group.get("lr") for group in groups]
        self._tensors = [(rate, rate.clone()) for rate in rates if isinstance(rate, torch.Tensor)]
        self._calls: list[tuple[Scheduler, bool]] = []

    def add(self, calls: list[Scheduler], are_skips: bool) -> None:
        self._calls += [(scheduler, are_skips) for scheduler in calls]

    def undo_skips(self, scheduler: Scheduler) -> int:
        """Replays the log without this scheduler's skips, and returns how many those were."""
        kept = [
            (called, is_skip)
            for called, is_skip in self._calls
            if not (is_skip and called is scheduler)
        ]
        undone = len(self._calls) - len(kept)
        self._calls = kept
        for target, values in self._dicts:
            target.update(values)
        for rate, value in self._tensors:
            rate.copy_(value)
        _advance([called for called, _ in kept])
        return undone


class SchedulerSkips:
    """Observes how the script steps the schedulers in `share`, and advances them over skips.

    Call `before` and `after` around each iteration.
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
        self._log: _UndoLog | None = None  # while skips rest on an assumption
        self._counters = self._read_counters()

    def _read_counters(self) -> list[list[_SchedulerCounters]]:
        return [list(_counters(scheduler)) for scheduler in self.schedulers]

    def before(self) -> None:
        counters = self._read_counters()
        if counters != self._counters:  # This site has taken over a peer's schedulers.
            self._log = None
            for scheduler in self.schedulers:
                _history(scheduler).missed = 0
        self._counters = counters

    def after(self, step: int, has_updated: bool, skipped: int) -> None:
        """Records an iteration's calls, and advances over the `skipped` steps that follow it.

        In an iteration without an update, a script may leave out any scheduler's step.
        """
        counts = map(_steps_between, self._counters, self._read_counters())
        call_counts = list(zip(self.schedulers, counts, strict=True))
        if self._log is not None:
            self._log.add(
                [scheduler for scheduler, calls in call_counts for _ in range(calls)],
                are_skips=False,
            )
        for scheduler, calls in call_counts:
            if calls or has_updated:
                self._observe(scheduler, step, calls)
        if not any(map(_is_assumed, self.schedulers)):
            self._log = None
        elif skipped and self._log is None:
            self._log = _UndoLog(self.schedulers)
        for _ in range(skipped):
            for scheduler in self.schedulers:
                self._skip(scheduler)
        self._counters = self._read_counters()

    def _observe(self, scheduler: Scheduler, step: int, calls: int) -> None:
        history = _history(scheduler)
        was_assumed = _is_assumed(scheduler)
        history.observe(step, calls)
        if was_assumed and not calls and self._log is not None:
            history.missed = self._log.undo_skips(scheduler) // history.stride
            _warn_of_correction(scheduler, step, "ahead, as it does not step in every iteration")
        elif history.pattern is _StepPattern.PER_STEP and history.missed:
            for _ in range(history.missed):
                self._skip(scheduler)
            history.missed = 0
            _warn_of_correction(scheduler, step, "behind, as it had left out an iteration")

    def _skip(self, scheduler: Scheduler) -> None:
        history = _history(scheduler)
        if history.pattern is _StepPattern.OTHER:
            if not history.is_idle:
                history.missed += 1
            return
        calls = [scheduler] * history.stride
        if self._log is not None:
            self._log.add(calls, are_skips=True)
        try:
            _advance(calls)
        except (ValueError, LookupError, ArithmeticError):
            if self._log is None or not _is_assumed(scheduler):
                raise
            # A schedule that ends within the skipped steps does not count in steps.
            self._log.undo_skips(scheduler)
            _histories[id(scheduler)] = _StepHistory(_StepPattern.OTHER, is_idle=True)


def _warn_of_correction(scheduler: Scheduler, step: int, where: str) -> None:
    _warnings.warn(
        f"after steps that this slow worker has skipped, the {type(scheduler).__name__} was "
        f"{where}. The learning rate is corrected after step {step}. To avoid this, step a "
        "scheduler in every iteration, or at the end of each epoch"
    )
