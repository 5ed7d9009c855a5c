"""steps(): counts a run's steps, and lets its members change between them."""

from collections.abc import Generator, Iterable, Iterator
from typing import NamedTuple

import torch

from starling._base._errors import Error, RunError
from starling._comm._terms import Property
from starling._method._state_transfer import StateTransfer, check_share
from starling._method.engine._elastic_membership import WAS_DROPPED, ElasticMembership
from starling._method.engine._session import Session
from starling._method.engine._state_reconciler import StateReconciler
from starling._method.engine._stepper import Iteration, Stepper
from starling._method.plan._run_length import known_steps
from starling._model._optimizer_patch import StateDictMethods
from starling._model._script_time import script_clock
from starling._stepping import _schedulers
from starling._stepping._mode import StepMode
from starling._stepping._scheduler_skips import SchedulerSkips
from starling._stepping._timed_interval import TimedInterval


class Idling(NamedTuple):
    """How a loop treats the idle steps that method="auto" gives to a slow site."""

    is_allowed: bool
    is_yielded: bool  # The caller then leaves out their forward and backward passes.


def _describe_site(stepper: Stepper, share: list[object]) -> list[Property]:
    session = stepper.session
    groups = session.groups()
    schedulers = _schedulers.among(groups, share)
    return session.site_properties.describe(
        session.parameters, session.optimizer, groups, schedulers, stepper.steps
    )


def _next_step(
    session: Session, membership: ElasticMembership, transfer: StateTransfer
) -> int | None:
    """Applies membership changes, and returns the step to make, or None after the run.

    A site that is out of the run can still save, unless it was in the middle of a download.
    """
    step: int | None = session.local_engine.steps()
    failure = None
    preemption = membership.preemption
    with session.abort_on_error(), torch.no_grad(), script_clock.stopped():
        try:
            step = membership.before_step(session.local_engine.steps(), transfer)
        except Error as error:
            if transfer.is_downloading or not membership.failure:
                preemption.raise_interruption()
                raise
            failure = error
        transfer.end()
    if failure is not None:
        membership.abort()
        preemption.raise_interruption()
        if not (membership.has_joined and preemption.allows_step_alone()):
            raise failure
    return step


def _check_end(membership: ElasticMembership) -> None:
    if membership.has_joined and membership.has_been_dropped:
        why = membership.failure or f"in the last steps this site {WAS_DROPPED}"
    elif membership.has_parted:
        why = "this site has made the last steps of its checkpoint alone"
    else:
        return
    raise RunError(f"{why}, so its model is not the run's; the other sites have that")


def steps(
    stepper: Stepper,
    reconciler: StateReconciler,
    mode: StepMode,
    torch_state: StateDictMethods,
    total: int,
    share: Iterable[object],
    idling: Idling,
) -> Iterator[int]:
    """Checks the arguments at once, and returns an iterator over the numbers of the steps."""
    session = stepper.session
    session.check_usable()
    objects = check_share(share, is_sent=session.facts.is_elastic)
    interval = TimedInterval(stepper, total, objects)

    timetable = stepper.timetable
    if timetable is not None:
        timetable.enter_loop(total, idling.is_allowed)
    skips_iterations = timetable is not None and session.facts.is_elastic and not idling.is_yielded
    may_skip = skips_iterations and timetable is not None and timetable.allows_idling
    scheduler_skips = SchedulerSkips(objects) if may_skip else None

    def plan(step: int) -> Iteration:
        idle_members = timetable.idle_members(step) if timetable else []
        may_idle = timetable is not None and timetable.allows_idling
        may_idle &= scheduler_skips is None or scheduler_skips.allow_skip
        return Iteration(
            step=step,
            is_common=interval.before(step),
            is_last=step + 1 >= total or session.membership.do_all_stop,
            is_idle=session.plan.worker in idle_members and may_idle,
            may_have_absent_members=skips_iterations,
            absent_members=idle_members if skips_iterations else [],
        )

    def iteration(step: int) -> Generator[int, None, bool]:
        """Returns whether the script has seen it."""
        dropped = mode.dropped_gradients
        if scheduler_skips:
            scheduler_skips.before(step)
        planned = plan(step)
        is_skipped = planned.is_idle and skips_iterations
        with stepper.iteration(planned):
            if is_skipped:
                mode.skip()
            else:
                yield step
        has_updated = mode.dropped_gradients == dropped
        with session.abort_on_error():
            if session.local_engine.steps() == step:
                mode.after_iteration_without_step(step)
            interval.after(step, has_updated)
            if scheduler_skips and is_skipped:
                scheduler_skips.skip(1)
            elif scheduler_skips:
                scheduler_skips.observe(has_updated)
        return not is_skipped

    def fixed_steps() -> Iterator[int]:
        while (step := session.local_engine.steps()) < total:
            yield from iteration(step)

    def elastic_steps(membership: ElasticMembership, transfer: StateTransfer) -> Iterator[int]:
        if not membership.has_joined:
            with session.abort_on_error(), torch.no_grad():
                session.parameters.read()
                reconciler.before_step()
                if session.options.site is not None:
                    membership.set_properties(_describe_site(stepper, objects))
        membership.set_total(known_steps(total))
        # This happens when a script that resumes skips an epoch.
        is_past = session.local_engine.steps() > total
        if not membership.has_joined and session.local_engine.steps() == total:
            membership.note_final_step(session.local_engine.steps())
        with membership.preemption.in_loop():
            while session.local_engine.steps() < total:
                step = _next_step(session, membership, transfer)
                if step is None or step >= total:
                    return
                mode.forget_until(step)
                if membership.do_all_stop:
                    membership.note_final_step(step + 1)
                was_seen = yield from iteration(step)
                transfer.after_step()
                if was_seen:
                    membership.preemption.after_iteration()
        if not is_past:
            _check_end(membership)

    if not isinstance(session.membership, ElasticMembership):
        return fixed_steps()
    if session.options.site is not None:
        _schedulers.warn_if_unshared(session, objects)
    return elastic_steps(session.membership, StateTransfer(stepper, torch_state, objects))
