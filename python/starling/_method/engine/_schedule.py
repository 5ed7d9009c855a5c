"""The state of method="auto": when the workers mix, and in which steps slow ones idle."""

import bisect
import dataclasses
import json
from typing import Any

from starling._base._errors import ConfigError
from starling._engine import IDLE_PERIOD, count_turns
from starling._stored import _records


@dataclasses.dataclass(frozen=True)
class Choice:
    """An interval and each worker's share of the steps, which hold from `at_step` on."""

    at_step: int
    every_steps: int
    # The steps after a mixing at which its mean is applied, at most `every_steps`. Fragments take
    # as many turns as that allows (optim/timetable.h).
    delay: int
    trained_steps: tuple[int, ...] = ()  # by worker, of each IDLE_PERIOD; the others train in all
    # Nobody mixes while a slow site catches up after an evaluation, so nobody waits for it.
    is_catch_up: bool = False

    def turns(self, fragments: int) -> int:
        return count_turns(fragments, self.every_steps, self.delay)

    def as_dict(self) -> dict[str, object]:
        fields = {**vars(self), "trained_steps": list(self.trained_steps)}
        if not self.is_catch_up:
            del fields["is_catch_up"]
        return fields

    def trained_per_period(self, worker: int) -> int:
        return self.trained_steps[worker] if worker < len(self.trained_steps) else IDLE_PERIOD

    def trained_before(self, worker: int, step: int) -> int:
        """Counts the worker's trained steps as if this choice had held from step 0 on.

        They are evenly spread over a period, and include its first and its last step.
        """
        count = self.trained_per_period(worker)
        periods, rest = divmod(step, IDLE_PERIOD)
        return periods * count + 1 + (rest - 1) * (count - 1) // (IDLE_PERIOD - 1)

    def trains(self, worker: int, step: int) -> bool:
        return self.trained_before(worker, step + 1) > self.trained_before(worker, step)


def read_choices(entries: Any) -> list[Choice]:
    """Takes what AutoSchedule.history has returned."""
    try:
        choices = [
            Choice(
                entry["at_step"],
                entry["every_steps"],
                entry["delay"],
                tuple(entry["trained_steps"]),
                entry.get("is_catch_up", False),
            )
            for entry in entries
        ]
    except (KeyError, TypeError) as error:
        raise ConfigError(f'the choices of method="auto" are damaged: {error!r}') from error
    earlier = -1
    for choice in choices:
        numbers = choice.at_step, choice.every_steps, choice.delay, *choice.trained_steps
        is_valid = (
            all(type(number) is int and number < 1 << 50 for number in numbers)
            and type(choice.is_catch_up) is bool
            and choice.at_step > earlier
            and 0 < choice.delay <= choice.every_steps
            and all(2 <= count <= IDLE_PERIOD for count in choice.trained_steps)
        )
        if not is_valid:
            raise ConfigError(f'the choices of method="auto" are damaged: {choice}')
        earlier = choice.at_step
    if not choices or choices[0].at_step != 0 or choices[0].is_catch_up:
        raise ConfigError('the choices of method="auto" are damaged: none is at step 0')
    return choices


def _numbers_of(kind: Any, saved: dict[str, Any]) -> dict[str, Any]:
    """Returns those fields of a dataclass that are numbers or flags, each in its declared type."""
    return {
        field.name: field.type(saved[field.name])
        for field in dataclasses.fields(kind)
        if field.type in (bool, float, int) and callable(field.type)
    }


@dataclasses.dataclass
class Hysteresis:
    """The stored form of that in cluster/interval_controller.h."""

    reviews: int = 0
    slows_down: bool = False
    has_sped_up: bool = False
    reviews_to_speed_up: int = 3
    interval: int = 0
    gains: float = 0


@dataclasses.dataclass
class AutoSchedule:
    """The choices of a run and their basis. It is equal in all members, and part of their state.

    The times, `hysteresis` and `catch_up_steps` are the IntervalState of the controller.
    """

    choices: list[Choice]
    members: list[int] = dataclasses.field(default_factory=list)
    learners: int = 0
    measures_from: int | None = None  # the first step of a measurement in progress
    measured_interval: int = 0  # the result of the last measurement, or 0
    measured_delay: int = 0
    message_steps: float = 0
    interval_begin: int = 0  # the step after the last mixing
    latency_ms: float = 0
    first_transfer_ms: float = 0
    transfer_ms: float = 0
    hysteresis: Hysteresis = dataclasses.field(default_factory=Hysteresis)
    catch_up_steps: int = 0
    catch_up_end: int = 0
    has_evaluated: bool = False  # in the last iteration
    single_turn_ms: float = 0
    turn_ms: float = 0
    jitter_ms: float = 0

    @property
    def regular(self) -> Choice:
        """The latest choice that is no catch-up."""
        return next(choice for choice in reversed(self.choices) if not choice.is_catch_up)

    def at(self, step: int) -> Choice:
        index = bisect.bisect_right(self.choices, step, key=lambda choice: choice.at_step)
        return self.choices[index - 1]

    def add(self, choice: Choice) -> None:
        last = self.choices[-1]
        if last.at_step == choice.at_step:
            self.choices[-1] = choice
        elif dataclasses.replace(last, at_step=choice.at_step) != choice:
            self.choices.append(choice)

    def trained_before(self, worker: int, step: int) -> int:
        """Returns how many of the steps before `step` are no idle steps of `worker`."""
        count = 0
        for choice in reversed(self.choices):
            if choice.at_step < step:
                count += choice.trained_before(worker, step)
                count -= choice.trained_before(worker, choice.at_step)
                step = choice.at_step
        return count

    def set_members(self, step: int, members: list[int], learners: int) -> None:
        if members != self.members:
            self.measures_from = step if len(members) > 1 else None
            self.hysteresis = dataclasses.replace(self.hysteresis, reviews=0, gains=0)
        self.members = members
        self.learners = learners

    def end_measurement(self, interval: int, delay: int) -> None:
        self.measures_from = None
        self.measured_interval = interval
        self.measured_delay = delay

    def after_mixing(self, step: int) -> None:
        self.interval_begin = step + 1

    def after_evaluation(self) -> None:
        self.has_evaluated = self.catch_up_steps > 0

    def follow_evaluations(self, step: int) -> None:
        """Begins or ends a catch-up, before the iteration of `step`."""
        regular = self.regular
        last = self.choices[-1]
        is_due = self.has_evaluated and regular.trained_steps and self.measures_from is None
        self.has_evaluated = False
        if last.is_catch_up and step >= self.catch_up_end:
            self.add(dataclasses.replace(regular, at_step=step))
        # Most steps must remain for mixing, however often the script evaluates.
        elif is_due and step > last.at_step and step >= self.catch_up_end + 2 * self.catch_up_steps:
            fewest = tuple(count if count == IDLE_PERIOD else 2 for count in regular.trained_steps)
            self.add(Choice(step, regular.every_steps, regular.delay, fewest, is_catch_up=True))
            self.catch_up_end = step + self.catch_up_steps

    def history(self) -> list[dict[str, object]]:
        return [choice.as_dict() for choice in self.choices]

    def to_text(self) -> str:
        nested = {"choices": self.history(), "hysteresis": vars(self.hysteresis)}
        return json.dumps(vars(self) | nested)

    @classmethod
    def from_text(cls, text: str) -> "AutoSchedule":
        try:
            fields = _records.schedule_fields(json.loads(text))
            choices = read_choices(fields["choices"])
            measures_from = fields["measures_from"]
            return cls(
                choices,
                members=[int(member) for member in fields["members"]],
                measures_from=None if measures_from is None else int(measures_from),
                hysteresis=Hysteresis(**_numbers_of(Hysteresis, fields["hysteresis"])),
                **_numbers_of(cls, fields),
            )
        except (KeyError, TypeError, ValueError, OverflowError) as error:
            raise ConfigError(f'the state of method="auto" is damaged: {error}') from error
