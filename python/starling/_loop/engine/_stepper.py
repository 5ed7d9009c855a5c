"""The state machine of the engine's step, and the barriers between steps."""

import contextlib
import enum
from collections.abc import Iterator
from typing import NamedTuple

from starling import _warnings
from starling._comm import _timeline
from starling._comm._communicator import Call
from starling._errors import RunError
from starling._gpu._pieces import on_host
from starling._loop.engine._session import Session
from starling._loop.engine._tokens import TokenCounter
from starling._loop.plan import _engine_state, _loop_plan


class Phase(enum.Enum):
    """Where a process is within a training step."""

    IDLE = "between steps"
    BEGUN = "the engine's step has begun, and may have sent the weights"
    REDUCING = "a backward pass hands its buckets to the engine"
    REDUCED = "the engine has ended its step; the script's step() may still be to come"
    AVERAGED = "inside averaged(), which returns to the phase that it found"
    ENDED = "the session has failed or is closed"


# Replacing the engine, as a resume does, leads back to IDLE.
_NEXT_PHASES = {
    Phase.IDLE: {Phase.IDLE, Phase.BEGUN, Phase.AVERAGED},
    Phase.BEGUN: {Phase.IDLE, Phase.REDUCING, Phase.REDUCED, Phase.AVERAGED},
    Phase.REDUCING: {Phase.REDUCED},
    Phase.REDUCED: {Phase.IDLE, Phase.AVERAGED},
    Phase.AVERAGED: {Phase.IDLE, Phase.BEGUN, Phase.REDUCED},
}


class _BarrierReport(NamedTuple):
    """What a worker reports at the start of a collective call."""

    has_begun: bool  # whether it has begun its next step
    steps: int
    numbers: list[int]


class Stepper:
    """Moves the engine through the phases of a step, and counts the script's steps.

    A step calls `begin`, `mark_bucket_ready` for any buckets that are ready early, `end` inside
    `ending`, and then `after_script_step`.
    """

    def __init__(self, session: Session) -> None:
        self.session = session
        facts = session.facts
        self.tokens = TokenCounter(facts.takes_tokens, facts.takes_tokens and facts.is_elastic)
        # The script's step: how many optimizer steps the run has made, those before a resume
        # included. Under plain all-reduce each backward pass is a step of the engine, and only the
        # first one of an optimizer step counts here.
        self.steps = 0
        self._is_counted = False
        self._is_in_iteration = False
        self.next_bucket = 0
        self.may_step = not facts.needs_steps
        self.is_average = False  # All workers hold their average, and have made no step since.
        self._phase = Phase.IDLE
        self._is_common = True  # With train.sync_seconds, other workers may skip this step.

    @property
    def phase(self) -> Phase:
        return Phase.ENDED if self.session.has_ended else self._phase

    def enter(self, phase: Phase) -> None:
        assert phase in _NEXT_PHASES[self._phase], (self._phase, phase)
        self._phase = phase

    @contextlib.contextmanager
    def iteration(self, is_common: bool) -> Iterator[None]:
        """Encloses an iteration of steps(), which allows one step."""
        self.may_step = True
        self._is_common = is_common
        self._is_counted = False
        self._is_in_iteration = True
        try:
            yield
        finally:
            self.may_step = not self.session.facts.needs_steps
            self._is_counted = False
            self._is_in_iteration = False

    def set_lrs(self) -> None:
        self.session.local_engine.set_lrs([*map(_loop_plan.learning_rate, self.session.groups())])

    def _set_tokens(self) -> None:
        if self.tokens.are_weights:
            self.session.engine.set_tokens(self.tokens.count)

    def begin(self) -> None:
        session = self.session
        self.set_lrs()
        self._set_tokens()
        session.comm.progress.set_in_step(True)
        with session.abort_on_error(), _timeline.span("begin step"):
            session.engine.begin_step()
        self.enter(Phase.BEGUN)
        self.next_bucket = 0

    def mark_bucket_ready(self) -> None:
        with _timeline.span(f"hand over bucket {self.next_bucket}"):
            self.session.engine.bucket_ready(self.next_bucket)
        self.next_bucket += 1

    @contextlib.contextmanager
    def ending(self) -> Iterator[None]:
        """Encloses `end`, and the collectives that belong to the step with it."""
        with self.session.comm.progress.ending_step():
            yield
        self.enter(Phase.REDUCED)
        self.session.parameters.mark_gradients()
        self.is_average = False

    def end(self) -> None:
        session = self.session
        self._set_tokens()
        while self.next_bucket < len(session.facts.bucket_ends):
            self.mark_bucket_ready()
        with _timeline.span("end step"):
            session.engine.end_step()
        if not self._is_counted:
            self.steps += 1
            self._is_counted = session.facts.defers_update
        if self.tokens.are_taken and session.engine.mixes():
            self.tokens.restart()
            if session.was_rejected():
                self._after_rejection()
            if session.engine.do_anchors_differ():
                _warnings.warn(
                    "the sites' models differ after an outer step, which should give all the same "
                    "bits. Check that they have the same build, and that no memory is faulty. A "
                    "site that is started again takes over a peer's model"
                )

    def _after_rejection(self) -> None:
        session = self.session
        if session.optimizer is not None:
            session.optimizer.state.clear()
        if session.mesh.rank_in_worker == 0:
            _warnings.warn(
                f"worker {session.plan.worker} got no weight in step {self.steps - 1}, because its "
                "pseudo-gradient was not finite or too large (reject_above). It restarts from the "
                "others' model, with a fresh inner optimizer"
            )

    def after_script_step(self) -> None:
        """Returns to IDLE at the end of the script's step()."""
        self.enter(Phase.IDLE)
        self.may_step = not self.session.facts.needs_steps
        self._is_counted = False
        self.session.parameters.end_step()

    def after_step_without_engine(self) -> None:
        """Ends a step of plain all-reduce whose update the script skipped or made by itself."""
        if not self._is_in_iteration:  # An iteration is one step, also with several optimizers.
            self._is_counted = False

    def skip_ahead(self, count: int) -> None:
        self.session.local_engine.skip_steps(count)
        self.steps += count

    def resume_at(self, steps: int, tokens: float) -> None:
        self.steps = steps
        self._is_counted = False
        self.is_average = False
        self.tokens.restart(tokens)

    def set_average(self, is_average: bool) -> None:
        self.is_average = is_average

    def quiesce(self) -> None:
        """Waits for the exchanges in flight."""
        if self.phase is Phase.REDUCING:
            raise RunError("a backward pass has not ended")
        self.session.quiesce()

    def entries(self) -> _engine_state.Entries:
        self.quiesce()
        return _engine_state.entries(self.session.engine)

    def outer_model(self) -> torch.Tensor | None:
        """Returns the weights of the last outer step, if all workers keep the same ones."""
        entries = self.entries()
        anchor = entries.get(_engine_state.ANCHOR)
        is_shared = _engine_state.ANCHOR in _engine_state.shared(entries, self.session.facts)
        return anchor if is_shared and isinstance(anchor, torch.Tensor) else None

    def check_common_step(self) -> None:
        if not self._is_common:
            raise RunError(
                "with train.sync_seconds other workers may skip this step, so average and save in "
                f"one that mixes: where (step + 1) % {self.session.facts.every_steps} == 0"
            )

    def checked_barrier(self, call: Call, *numbers: int) -> list[list[int]]:
        """Begins a call that all workers make together, and waits for the exchanges in flight."""
        reports = self._gather(call, *numbers)
        self._complete_exchanges(reports)
        return [report.numbers for report in reports]

    def barrier_for_average(self) -> None:
        """Like `checked_barrier`, but the workers may differ by local steps, which need no peer."""
        session = self.session
        # A process without a lane has posted nothing, but must decide like the rest of its worker.
        is_in_flight = session.facts.stays_in_flight or session.comm.has_pending
        reports = self._gather(Call.AVERAGED, is_in_flight)
        # Plain all-reduce keeps workers in step by itself, and inside join() their steps differ.
        if not (session.options.legacy or session.facts.defers_update):
            self._compare_steps(reports)
        self._complete_exchanges(reports)

    def _gather(self, call: Call, *numbers: int) -> list[_BarrierReport]:
        self.session.check_usable()
        self.check_common_step()
        with self.session.abort_on_error():
            rows = self.session.comm.checked_barrier(
                call, self.phase is Phase.BEGUN, self.steps, *numbers
            )
        return [_BarrierReport(bool(has_begun), steps, rest) for has_begun, steps, *rest in rows]

    def _complete_exchanges(self, reports: list[_BarrierReport]) -> None:
        # A forward pass of one worker alone has started an exchange that the others must join.
        has_begun = any(report.has_begun and report.steps == self.steps for report in reports)
        if has_begun and self.phase is Phase.IDLE:
            self.begin()
        self.quiesce()

    def _compare_steps(self, reports: list[_BarrierReport]) -> None:
        """Raises or warns if the workers have made different numbers of steps.

        The only number in each report says whether that worker may have an exchange in flight.
        """
        session = self.session
        fewest = min(report.steps for report in reports)
        most = max(report.steps for report in reports)
        if fewest == most:
            return
        difference = f"some have made {fewest} steps and others {most}"
        advice = (
            "To stop at a signal or early, leave the loop where should_stop() says so. If their "
            "numbers of batches differ, train inside join()"
        )
        in_flight = [report for report in reports if report.numbers[0]]
        posted = max((report.steps + report.has_begun for report in in_flight), default=0)
        is_unmatched = any(map(session.plan.engine_plan.mixes_in, range(fewest, posted)))
        if is_unmatched or session.facts.workers_are_equal:
            raise RunError(
                f"the workers are out of step: {difference}, so not all have taken part in the "
                f"last exchange. {advice}"
            )
        if session.mesh.is_first:
            _warnings.warn(
                f"the workers average after different steps: {difference}. They get the mean of "
                f"their models, but an exact resume needs states of one step. {advice}"
            )

    def change_lanes(self, count: int, keeps_pending_step: bool) -> None:
        """Restarts the engine with `count` lanes, and keeps its state. All processes call it.

        A pending outer step is kept only if the state was made with these lanes
        (`keeps_pending_step`).
        """
        session = self.session
        entries = on_host(self.entries(), copy=True)
        session.restart_in(count)
        kept = entries if keeps_pending_step else _engine_state.without_pending_step(entries)
        _engine_state.restore(session.engine, kept, whole=True)

    def restart(self, plan: _loop_plan.Plan | None = None) -> None:
        """Drops a step that has begun, and replaces the engine by one that has made none."""
        self.quiesce()
        self.enter(Phase.IDLE)
        self.session.comm.progress.set_in_step(False)
        if plan is None:
            self.session.restart()
        else:
            self.session.restart_with(plan)
