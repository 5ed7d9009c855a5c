"""The set of trainings that belong to one model."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import torch

from starling._comm._stop_agreement import StopAgreement
from starling._loop._training import Training, has_trained
from starling._loop.engine._membership import StopRequest
from starling._loop.profiling import _profile
from starling._loop.stepping._join import Join


class Trainings:
    """Those of one model: starling.Optimizer has one, and _wrapped.py may add one per optimizer."""

    def __init__(self, base: Training, module: torch.nn.Module) -> None:
        self.base, self.module = base, module
        self.first = base  # the oldest one that runs, if any
        self._running = [base]
        self._join: Join | None = None
        self._stop: StopAgreement | None = None
        self._stop_polls: list[tuple[int, Callable[[], object]]] = []  # of the latest step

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
        """It is a collective call, which may resume from loaded checkpoints."""
        return self._running

    def start_for_steps(self) -> Training:
        """Returns the training whose steps count. It is a collective call."""
        return self.base

    def after_checkpoint(self) -> None:
        """A framework at a site has loaded the model and the optimizer from one checkpoint."""

    def add_tokens(self, tokens: Any) -> None:
        for training in self._running or [self.base]:
            training.add_tokens(tokens)

    def skip_step(self) -> None:
        for training in self._running:
            training.mode.skip()

    def should_stop(self, requested: bool | Callable[[], object], all_sites: bool) -> bool:
        self.base.session.check_usable()
        if callable(requested):
            request = StopRequest(bool(requested()), self._with_other_polls(requested), all_sites)
        else:
            request = StopRequest(bool(requested), None, all_sites)
        is_due = self.first.session.membership.should_stop(request, self._stops_job)
        if is_due:
            for training in self._running:
                training.after_stop()
        return is_due

    def _with_other_polls(self, poll: Callable[[], object]) -> Callable[[], object]:
        """A framework and its script may each pass a function, and a wait must ask both."""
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
        """Unlike `step`, it grows alike in all processes whichever optimizers a script has."""
        return sum(training.session.comm.progress.engine_steps for training in self._running)

    def close(self) -> None:
        with contextlib.ExitStack() as stack:
            for training in self.base, *self._running:
                stack.callback(training.close, is_end=True)

    def profile(self, folder: Any, steps: int, methods: _profile.Methods | None) -> None:
        training = (self._running or [self.base])[0]
        is_busy = training.mode.profiler is not None
        profiler = _profile.Profiler(training.stepper, is_busy, folder, steps, methods)
        training.mode.set_profiler(profiler)

    @property
    def bytes_sent(self) -> int:
        return sum(training.session.bytes_sent for training in self._running)

    def join(self, throws: bool, of_active: bool) -> contextlib.AbstractContextManager[None]:
        modes = lambda: [training.mode for training in self._running]  # noqa: E731
        return self._joining(Join(self.base.session, modes, throws, of_active))

    @contextlib.contextmanager
    def _joining(self, join: Join) -> Iterator[None]:
        self._join = join
        try:
            with join.entered():
                yield
        finally:
            self._join = None
        if self._stop is not None:
            self._stop.after_join(self._engine_steps())
