"""The state of method="auto": when the workers mix, and in which steps slow ones idle."""

import bisect
import dataclasses
import json
from typing import Any

from starling._engine import IDLE_PERIOD
from starling._errors import ConfigError


@dataclasses.dataclass(frozen=True)
class Choice:
    """An interval and each worker's share of the steps, which hold from `at_step` on."""

    at_step: int
    every_steps: int
    # The steps after a mixing at which its mean is applied, at most `every_steps`. Fragments take
    # as many turns as that allows (optim/timetable.h).
    delay: int
    trained_steps: tuple[int, ...] = ()  # by worker, of each IDLE_PERIOD; the others train in all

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
            and choice.at_step > earlier
            and 0 < choice.delay <= choice.every_steps
            and all(2 <= count <= IDLE_PERIOD for count in choice.trained_steps)
        )
        if not is_valid:
            raise ConfigError(f'the choices of method="auto" are damaged: {choice}')
        earlier = choice.at_step
    if not choices or choices[0].at_step != 0:
        raise ConfigError('the choices of method="auto" are damaged: none is at step 0')
    return choices


@dataclasses.dataclass
class AutoSchedule:
    """The choices of a run and their basis. It is equal in all members, and part of their state."""

    choices: list[Choice]
    members: list[int] = dataclasses.field(default_factory=list)
    learners: int = 0
    measures_from: int | None = None  # the first step of a measurement in progress
    measured_interval: int = 0  # the result of the last measurement, or 0
    measured_delay: int = 0
    message_steps: float = 0  # the time to send one message to one peer
    interval_begin: int = 0  # the step after the last mixing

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
        self.members = members
        self.learners = learners

    def end_measurement(self, interval: int, delay: int, message_steps: float) -> None:
        self.measures_from = None
        self.measured_interval = interval
        self.measured_delay = delay
        self.message_steps = message_steps

    def after_mixing(self, step: int) -> None:
        self.interval_begin = step + 1

    def history(self) -> list[dict[str, object]]:
        return [{**vars(one), "trained_steps": list(one.trained_steps)} for one in self.choices]

    def to_text(self) -> str:
        return json.dumps({**vars(self), "choices": self.history()})

    @classmethod
    def from_text(cls, text: str) -> "AutoSchedule":
        try:
            fields = json.loads(text)
            choices = read_choices(fields["choices"])
            measures_from = fields["measures_from"]
            return cls(
                choices,
                [int(member) for member in fields["members"]],
                int(fields["learners"]),
                None if measures_from is None else int(measures_from),
                int(fields["measured_interval"]),
                int(fields["measured_delay"]),
                float(fields["message_steps"]),
                int(fields["interval_begin"]),
            )
        except (KeyError, TypeError, ValueError, OverflowError) as error:
            raise ConfigError(f'the state of method="auto" is damaged: {error}') from error
