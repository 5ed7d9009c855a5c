"""The set of trainings that belong to one model."""

import contextlib
import os
import sys
from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import torch
import torch.distributed as dist

from starling._base import _loader_workers
from starling._comm._stop_agreement import StopAgreement
from starling._comm._terms import FrameworkReport
from starling._loop import _abandoned, _first_step
from starling._loop._ddp_arguments import process_group_of
from starling._loop._training import Training
from starling._method.engine._membership import StopRequest
from starling._method.plan._auto_request import CHOICES, RECIPE
from starling._method.plan._facts import Facts
from starling._method.plan._run_length import check_total
from starling._model._optimizer_state import has_trained
from starling._profiling import _profile
from starling._stepping._join import Join
from starling._stepping._mode import StepMode
from starling._stored import _histories

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup


class RankInWorker(NamedTuple):
    """This process's place among those of its worker, as the script sees that."""

    rank: int
    processes: int


class Trainings:
    """Dispatches a model's public methods to the Training object of each of its optimizers.

    starling.Optimizer has one, and starling.DataParallel may add one per optimizer.
    """

    _SAVES_STEP = True

    def __init__(self, base: Training, module: torch.nn.Module) -> None:
        self.base = base
        self.module = module
        self.first = base  # the oldest one that runs, if any
        self.may_idle = True
        self.framework_report = FrameworkReport()
        self._running = [base]
        self._join: Join | None = None
        self._stop: StopAgreement | None = None
        self._stop_polls: list[tuple[int, Callable[[], object]]] = []  # of the latest step
        self._poll_before_start: Callable[[], object] | None = None
        self._stop_calls = 0
        _loader_workers.protect()
        base.on_close(self._forget_stop_polls)  # Whatever keeps a training thus keeps this set.

    def _forget_stop_polls(self) -> None:
        self._poll_before_start = None
        self._stop_polls = []

    def __del__(self) -> None:
        if self.base.is_open and not sys.is_finalizing():
            _abandoned.add([*reversed(self._running), self.base])

    @property
    def step(self) -> int:
        """The script's step, which Stepper.steps defines. It asks no other process."""
        return self.first.stepper.steps

    def has_lost_step(self) -> bool:
        """Whether the script seems to resume from a checkpoint that holds no step."""
        return self.step == 0 and any(map(has_trained, self._all_optimizers()))

    def _all_optimizers(self) -> list[torch.optim.Optimizer]:
        optimizer = self.base.session.optimizer
        return [] if optimizer is None else [optimizer]

    def running(self) -> list[Training]:
        """Returns the running trainings. It is collective, as it may resume from a checkpoint."""
        return self._running

    def start_for_steps(self) -> Training:
        """Returns the training whose steps count. It is a collective call."""
        return self.base

    def begin_loop(self, total: int, start: int | None) -> Training:
        """As `start_for_steps`, and it settles the first step."""
        check_total(total)
        first = self.start_for_steps()
        first.session.check_usable()
        if first is not self.base and self._poll_before_start is not None:
            request = StopRequest(False, self._poll_before_start, False)
            first.session.membership.should_stop(request, lambda _: False)
        self._poll_before_start = None
        _first_step.settle(self._running, self._all_optimizers(), total, start, self._SAVES_STEP)
        return first

    @property
    def is_in_join(self) -> bool:
        return self._join is not None

    def ending_with_average(self, steps: Iterator[int], total: int) -> Iterator[int]:
        """Makes each optimizer's last update end with the average, which is the run's result.

        Inside join() no worker knows which update is the last of all.
        """
        if self.step < total:
            for training in self._running:
                training.averager.undo_final()
        with contextlib.closing(cast(Generator[int, None, None], steps)):
            try:
                for step in steps:
                    self._set_last_iteration(step + 1 >= total and not self.is_in_join)
                    yield step
            finally:
                self._set_last_iteration(False)
        # An optimizer may have rested in the last iteration, or the checkpoint was of the end.
        if 0 < self.step == total and not (self.is_in_join or self.facts.is_elastic):
            for training in self._running:
                training.end_with_average()

    def _set_last_iteration(self, is_last: bool) -> None:
        for training in self._running:
            training.set_last_iteration(is_last)

    def set_framework_report(self, report: FrameworkReport) -> None:
        self.framework_report = report
        for training in self._running:
            training.session.site_properties.set_framework_report(report)

    def forbid_idle_steps(self) -> None:
        self.may_idle = False
        for training in self._running:  # Their loop may have begun.
            if training.stepper.timetable is not None:
                training.stepper.timetable.set_allows_idling(False)

    def after_checkpoint(self) -> None:
        """Reports that a framework at a site loaded model and optimizer from one checkpoint."""

    def add_tokens(self, tokens: float) -> None:
        for training in self._running or [self.base]:
            training.add_tokens(tokens)

    def skip_step(self) -> None:
        for training in self._running:
            training.skip_step()

    def should_stop(self, requested: bool | Callable[[], object], all_sites: bool) -> bool:
        self.base.session.check_usable()
        self._stop_calls += 1
        if self._stop_calls.bit_count() == 1:
            _loader_workers.warn_if_unprotected()
        if callable(requested):
            request = StopRequest(bool(requested()), self._with_other_polls(requested), all_sites)
        else:
            request = StopRequest(bool(requested), None, all_sites)
        if not self._running:  # The training that waits for the other sites has yet to start.
            self._poll_before_start = request.poll
        is_due = self.first.session.membership.should_stop(request, self._stops_job)
        if is_due:
            for training in self._running:
                training.after_stop()
        return is_due

    def _with_other_polls(self, poll: Callable[[], object]) -> Callable[[], object]:
        """Combines this step's stop callbacks, as a framework and its script may each pass one."""
        now = self._engine_steps()
        self._stop_polls = [(step, earlier) for step, earlier in self._stop_polls if step == now]
        self._stop_polls.append((now, poll))
        return lambda: any(stop_poll() for _, stop_poll in self._stop_polls)

    def _stops_job(self, requested: bool) -> bool:
        session = self.base.session
        if self._stop is None:
            self._stop = StopAgreement(session.mesh, session.facts.timeout)
            self.base.on_close(self._stop.close)
        is_common = session.facts.sync_seconds is None or self.step % session.facts.every_steps == 0
        return self._stop.is_due(requested, self._engine_steps(), is_common)

    def _engine_steps(self) -> int:
        """Counts steps so that, unlike with `step`, processes agree whatever their optimizers."""
        return sum(training.session.comm.progress.engine_steps for training in self._running)

    def close(self) -> None:
        with contextlib.ExitStack() as stack:
            for training in self.base, *self._running:
                stack.callback(training.close, is_end=True)

    def profile(
        self, folder: str | os.PathLike[str], steps: int, methods: _profile.Methods | None
    ) -> None:
        training = self._running[0] if self._running else self.base
        is_busy = training.mode.profiler is not None
        profiler = _profile.Profiler(training.stepper, is_busy, folder, steps, methods)
        training.mode.set_profiler(profiler)

    @property
    def bytes_sent(self) -> int:
        return sum(training.session.bytes_sent for training in self._running)

    @property
    def facts(self) -> Facts:
        return self.base.session.facts

    @property
    def worker(self) -> int:
        return self.base.session.plan.worker

    @property
    def listed_workers(self) -> int:
        return self.base.session.plan.listed_workers

    @property
    def in_worker(self) -> RankInWorker:
        mesh = self.base.session.mesh
        return RankInWorker(mesh.rank_in_worker, len(mesh.worker_ranks))

    @property
    def members(self) -> list[int]:
        return self.first.session.membership.members

    @property
    def has_local_steps(self) -> bool:
        return self.facts.every_steps > 1

    def gradient_group(self) -> "ProcessGroup | None":
        """Returns the processes that now average their gradients in every step, if any do."""
        if self.facts.workers_are_equal:
            return dist.group.WORLD
        group = self.base.session.options.group
        return None if group is None else process_group_of(group)

    def history(self) -> dict[str, Any]:
        first = self.first
        history = first.session.membership.history
        if first.stepper.timetable is not None:
            history[CHOICES] = first.stepper.timetable.history()
        if history and first.session.plan.asked.method == RECIPE:
            return _histories.marked(history)
        return history

    def contributions(self) -> dict[int, float]:
        shares = [] if self.first.is_waiting else self.first.session.engine.shares()
        return {worker: share for worker, share in enumerate(shares) if share}

    def _norms(self) -> dict[int, float]:
        norms = enumerate(self.first.session.engine.norms())
        return {worker: norm for worker, norm in norms if norm != -1}

    def _rejections(self) -> dict[int, float]:
        counts = enumerate(self.first.session.engine.rejections_by_worker())
        return {worker: count for worker, count in counts if count}

    def metrics(self) -> dict[str, float]:
        values = self.first.session.membership.metrics()
        values["bytes_sent"] = self.bytes_sent
        if self.first.is_waiting:
            return values
        weights = self.contributions()
        norms = self._norms()
        values |= {f"weight/{worker}": weights.get(worker, 0.0) for worker in norms | weights}
        values |= {f"norm/{worker}": norm for worker, norm in norms.items()}
        rejections = self._rejections().items()
        return values | {f"rejections/{worker}": count for worker, count in rejections}

    def join(self, throws: bool, of_active: bool) -> contextlib.AbstractContextManager[None]:
        def modes() -> list[StepMode]:
            return [training.mode for training in self._running]

        return self._joining(Join(self.base.session, modes, throws, of_active))

    @contextlib.contextmanager
    def _joining(self, join: Join) -> Iterator[None]:
        self._join = join
        try:
            with join.entered():
                yield
        finally:
            self._join = None
        self._after_join()

    def _after_join(self) -> None:
        if self._stop is not None:
            self._stop.after_join(self._engine_steps())
