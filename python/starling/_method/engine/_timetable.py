"""Follows an AutoSchedule: in which steps the recipe mixes, and in which a slow site idles.

Which steps make collectives follows from the schedule alone, and is therefore the same in a resumed
run and in a replay. A `Tuner` adds the choices.
"""

import contextlib
import dataclasses
import math
from typing import Protocol

from starling import _engine
from starling._method.engine._schedule import AutoSchedule, Choice, read_choices
from starling._method.engine._session import Session
from starling._method.plan import _auto_request

_NEVER = 1 << 50  # as an interval
_DOWNLOAD_HEADROOM = 2  # Half of the link is left for the model of a site that joins.


class Tuner(Protocol):
    """Times the steps of a Timetable, and makes its choices."""

    def restart(self, has_resumed: bool) -> None:
        """Forgets its times, because the members or the schedule have been replaced."""

    def note_pause(self, evaluates: bool) -> None:
        """Hears of a checkpoint or an evaluation, which is no part of a step's time."""

    def end_of_step(self, step: int, has_trained: bool) -> contextlib.AbstractContextManager[None]:
        """Encloses the update and the mixing."""

    def mixing(self, has_trained: bool) -> contextlib.AbstractContextManager[None]:
        """Encloses what follows the update, inside `end_of_step`."""


class Timetable:
    """One training's interval, delay and idle steps, which may change from step to step."""

    tuner: Tuner

    def __init__(self, session: Session) -> None:
        self._session = session
        self._worker = session.plan.worker
        recorded = session.plan.asked.recorded_choices
        self._recorded = None if recorded is None else read_choices(recorded)
        self.schedule = AutoSchedule(self._recorded or [self._first_choice()])
        self._needs_every_step = False
        self.total: float = math.inf
        self.allows_idling = False  # by the script
        self._trained_steps = 0  # by this worker since the last mixing

    def set_tuner(self, tuner: Tuner) -> None:
        self.tuner = tuner

    @property
    def is_replay(self) -> bool:
        return self._recorded is not None

    def enter_loop(self, total: float, may_idle: bool) -> None:
        self.total = total
        self.set_allows_idling(may_idle or self.is_replay)  # The history says who has idled.

    def set_allows_idling(self, allows_idling: bool) -> None:
        self.allows_idling = allows_idling
        self._session.membership.set_never_idles(not allows_idling)

    def note_checkpoint(self) -> None:
        self.tuner.note_pause(evaluates=False)

    def note_evaluation(self, is_common: bool) -> None:
        self.tuner.note_pause(evaluates=is_common)
        if is_common:
            self.schedule.after_evaluation()

    def note_exact_average(self, step: int) -> None:
        """Rules out idle steps if a slow site could miss the iteration `step`."""
        self._needs_every_step |= (step + 1) % _engine.IDLE_PERIOD > 1

    def _sites_that_never_idle(self) -> list[int]:
        agent = self._session.membership.agent
        return agent.sites_that_never_idle() if agent else []

    def accepts_idling(self) -> bool:
        has_refused = self._needs_every_step or self._worker in self._sites_that_never_idle()
        is_site = self._session.options.site is not None
        return is_site and self.allows_idling and not has_refused

    def restore(self, schedule: AutoSchedule | None, step: int, has_own_progress: bool) -> None:
        """Takes the state of a checkpoint or of a peer. Without one the tuner measures anew."""
        first = self._first_choice()
        schedule = schedule or AutoSchedule([first], interval_begin=step)
        self.schedule = dataclasses.replace(schedule, choices=self._recorded or schedule.choices)
        saved = self.schedule.at(step)  # The script may set the interval or the delay only now.
        self.adopt(dataclasses.replace(saved, at_step=step))
        self.tuner.restart(has_resumed=True)
        self._trained_steps = 0
        if has_own_progress:
            earlier = self.trained_before(schedule.interval_begin)
            self._trained_steps = self.trained_before(step) - earlier

    def history(self) -> list[dict[str, object]]:
        return [{**choice, "recipe": _auto_request.RECIPE} for choice in self.schedule.history()]

    def trained_before(self, step: int) -> int:
        return self.schedule.trained_before(self._worker, step)

    def idle_members(self, step: int) -> list[int]:
        """Returns those that do not train in `step`. All train in a step that ends a loop."""
        self._follow_members(step)
        if not self.is_replay:
            self._end_refused_idling(step)
            self.schedule.follow_evaluations(step)
        membership = self._session.membership
        if step + 1 >= self.total or membership.do_all_stop or membership.has_parted:
            return []
        choice = self.schedule.at(step)
        return [member for member in self.schedule.members if not choice.trains(member, step)]

    def begin_step(self, step: int, trains: bool) -> int:
        """Returns in how many steps of this interval the worker trains, up to this one."""
        self._follow_members(step)
        self._trained_steps += trains
        choice = self.schedule.at(step)
        applies_mean = step + 1 == self.schedule.interval_begin + choice.delay
        engine = self._session.engine
        if choice.is_catch_up:
            engine.set_interval(_NEVER, _NEVER, False, self._trained_steps)
        else:
            engine.set_interval(choice.every_steps, choice.delay, applies_mean, self._trained_steps)
        return self._trained_steps

    def after_mixing(self, step: int) -> None:
        self._trained_steps = 0
        self.schedule.after_mixing(step)

    def adopt(self, choice: Choice) -> None:
        """Adds a choice, as far as the script's `set` or a replayed history leaves it open."""
        if self.is_replay:
            return
        facts = self._session.facts
        interval = (
            facts.every_steps if self._session.plan.asked.sets_interval else choice.every_steps
        )
        delay = min(facts.delay or choice.delay, interval)
        self.schedule.add(dataclasses.replace(choice, every_steps=interval, delay=delay))

    def _end_refused_idling(self, step: int) -> None:
        """Is needed where a site resumes with idle_steps=False."""
        regular = self.schedule.regular
        if not regular.trained_steps:
            return
        shares = map(regular.trained_per_period, self._sites_that_never_idle())
        if any(share < _engine.IDLE_PERIOD for share in shares):
            self.adopt(Choice(step, regular.every_steps, regular.delay))

    def _first_choice(self) -> Choice:
        facts = self._session.facts
        return Choice(0, facts.every_steps, facts.delay or facts.every_steps)

    def _follow_members(self, step: int) -> None:
        """After a change, extrapolates the interval from the last measurement."""
        schedule = self.schedule
        members = self._session.membership.members
        learners = self._session.membership.learners
        if members == schedule.members and learners == schedule.learners:
            return
        if members != schedule.members:
            self.tuner.restart(has_resumed=False)
        has_lost_any = not set(schedule.members) <= set(members)
        schedule.set_members(step, members, learners)
        messages = len(members) - 1
        if learners:  # A donor forwards the messages of all members to each learner.
            messages = _DOWNLOAD_HEADROOM * (messages + learners * len(members))
        needed = min(math.ceil(messages * schedule.message_steps), _engine.LONGEST_INTERVAL)
        interval = max(needed, schedule.measured_interval, self._session.facts.every_steps)
        delay = interval
        if schedule.measured_interval and schedule.measures_from is None and not learners:
            interval = schedule.measured_interval
            delay = schedule.measured_delay
        trained_steps = () if has_lost_any else schedule.regular.trained_steps
        self.adopt(Choice(step, interval, delay, trained_steps))
