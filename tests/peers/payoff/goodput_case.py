"""Describes a row of goodput.py: what its sites run, and what they record."""

import argparse
import dataclasses
from typing import NamedTuple

LAYER_SIDE = 256
LAYER_BYTES = 4 * LAYER_SIDE**2
PAUSE_STEPS = 6  # an evaluation of 4 steps' time, and a checkpoint of 2
_SETTINGS = {
    "alone": "",
    "auto": "auto",
    "low_bandwidth": "methods/low_bandwidth",
    "readme": (
        "methods/diloco mixing.every_steps=16"
        " algorithm.config.outer_lr=1 algorithm.config.outer_momentum=0.5"
    ),
    "guide": "methods/sparseloco",
    "best": "methods/sparseloco mixing.every_steps=32",
}


def given_settings(args: argparse.Namespace) -> dict[str, str]:
    return {f"given{number}": words for number, words in enumerate(args.method, 1)}


def settings(args: argparse.Namespace) -> dict[str, str]:
    return given_settings(args) or _SETTINGS


class Case:
    """A training loop, a scenario and a setting."""

    def __init__(self, args: argparse.Namespace, loop: str, scenario: str, setting: str) -> None:
        self.args = args
        self.loop = loop
        self.scenario = scenario
        self.setting = setting
        self.has_slow_site = "slow" in scenario
        self.has_join = "join" in scenario
        self.evaluates = "eval" in scenario
        self.is_hand_tuned = setting == "best"
        self.step_seconds = args.ms / 1000
        self.model_bytes = args.layers * LAYER_BYTES
        words = settings(args)[setting].split()
        self.method = words[0] if words else None
        self.assignments = words[1:] + args.set
        timed_steps = args.steps
        if self.has_join:
            timed_steps *= 3 if self.is_hand_tuned else 2
        self.total_steps = args.warm + timed_steps

    def __str__(self) -> str:
        return f"{self.loop}, {self.scenario}, {self.setting}"


class Pass(NamedTuple):
    """A forward and backward pass."""

    begin: float
    end: float
    tokens: float  # in whole steps


class Update(NamedTuple):
    """A call of the optimizer's step(), and the process's counters after it."""

    begin: float
    end: float
    waited: float
    processor_seconds: float
    bytes_sent: int


class Average(NamedTuple):
    """The wait before an evaluation."""

    end: float
    waited: float


@dataclasses.dataclass
class SiteRecord:
    """What a site has seen. `updates` lacks the iterations that steps() has left out."""

    speed: float
    passes: list[Pass] = dataclasses.field(default_factory=list)
    is_in_model: list[bool] = dataclasses.field(default_factory=list)  # for each pass
    updates: dict[int, Update] = dataclasses.field(default_factory=dict)  # by the steps made
    averages: list[Average] = dataclasses.field(default_factory=list)
    end: float = 0
    checksum: float = 0
