"""The benchmark's runs, and the file of JSON lines that stores them. It needs no torch."""

import dataclasses
import json
import math
import statistics
from pathlib import Path
from typing import Any, NamedTuple

Json = dict[str, Any]

ALONE = "alone"
AUTO = "auto"
TORCHFT = "torchft"
CLUSTER = "cluster"
SITES = "sites"
LABELS = {
    AUTO: "Starling, auto",
    "ddp_defaults": "DDP, defaults",
    "ddp": "DDP, tuned",
    "ddp_bf16": "DDP, bfloat16 hook",
    "hsdp": "HSDP, float32",
    "hsdp_bf16": "HSDP, bfloat16",
    "powersgd": "DDP, PowerSGD",
    "decent_dp": "Decent-DP",
    "gossip": "Starling, gossip with AccumAdam",
    TORCHFT: "torchft, Streaming DiLoCo",
}  # of the arms with two workers


class Link(NamedTuple):
    """What connects two workers. Its times are in steps of one worker."""

    layout: str  # CLUSTER or SITES
    send_steps: float  # for the float32 model, without headers; 0 is a link without a limit
    round_trip_steps: float = 0

    @property
    def speed_label(self) -> str:
        return f"{self.send_steps:g}" if self.send_steps else "unlimited"

    def __str__(self) -> str:
        return f"{self.layout}, {self.speed_label}"


UNLIMITED = Link(CLUSTER, 0)
LINKS = [
    UNLIMITED,
    Link(CLUSTER, 0.5),
    Link(CLUSTER, 2),
    Link(CLUSTER, 8),
    Link(SITES, 21, 0.5),
    Link(SITES, 336, 0.5),
]


class Run(NamedTuple):
    """One training. Equal runs are not repeated."""

    arm: str
    seed: int
    steps: int
    lr: float
    link: Link | None = None  # None for one worker
    variant: str = ""  # which of the arm's settings
    only_timed: bool = False  # It is short, and has no loss.
    repetition: int = 0  # of such a run

    def __str__(self) -> str:
        name = f"{self.arm} {self.variant}".strip()
        place = f" on {self.link}" if self.link else ""
        return f"{name}{place}, seed {self.seed}, {self.steps} steps at {self.lr:.3g}"


@dataclasses.dataclass(frozen=True)
class Outcome:
    """What a run has measured."""

    seconds: float  # by the wall clock, with the start and the final average
    step_seconds: float  # the mean of the steps after the start
    loss: float | None = None
    messages: list[str] = dataclasses.field(default_factory=list)  # that Starling has printed
    settings: Json = dataclasses.field(default_factory=dict)  # of the arm
    details: Json = dataclasses.field(default_factory=dict)
    probe_seconds: float = dataclasses.field(kw_only=True)  # how slow the cores were
    step_seconds_alone: float | None = None  # by the runs of one worker before and after it

    def on_cores_with(self, step_seconds_alone: float, probes_per_step: float) -> "Outcome":
        """Scales the two times to cores of another speed. The details stay as measured."""
        during_run = self.step_seconds  # One worker is its own measure.
        if self.step_seconds_alone is not None:
            # The runs of one worker miss a short drift, and the probe feels only a part of it.
            during_run = math.sqrt(self.step_seconds_alone * probes_per_step * self.probe_seconds)
        factor = step_seconds_alone / during_run
        return dataclasses.replace(
            self, seconds=factor * self.seconds, step_seconds=factor * self.step_seconds
        )


def _parse_run(fields: Json) -> Run:
    link = Link(*fields["link"]) if fields["link"] else None
    return Run(**{**fields, "link": link})


class Results:
    """A file whose first line is the setup. Each other line is a run's outcome or its failure.

    The file has the times as measured. `outcomes` has them at the speed of the setup's cores.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self.setup: Json = {}
        self._measured: dict[Run, Outcome] = {}
        self.outcomes: dict[Run, Outcome] = {}
        self.failures: dict[Run, str] = {}  # of the runs that have no outcome
        lines = path.read_text().splitlines() if path.exists() else []
        for line in lines:
            self._take(json.loads(line))
        self._scale()

    def _take(self, row: Json) -> None:
        if "setup" in row:
            self.setup = row["setup"]
            return
        run = _parse_run(row["run"])
        if "failure" in row:
            self.failures[run] = row["failure"]
            return
        self._measured[run] = Outcome(**row["outcome"])
        self.failures.pop(run, None)

    def _scale(self) -> None:
        ratios = [
            outcome.step_seconds_alone / outcome.probe_seconds
            for outcome in self._measured.values()
            if outcome.step_seconds_alone is not None
        ]
        probes_per_step = statistics.median(ratios) if ratios else math.nan
        self.outcomes = {
            run: outcome.on_cores_with(self.setup["step_seconds"], probes_per_step)
            for run, outcome in self._measured.items()
        }

    def _append(self, row: Json) -> None:
        line = json.dumps(row)
        with self._path.open("a") as file:
            file.write(line + "\n")
        self._take(json.loads(line))
        self._scale()

    def add_setup(self, setup: Json) -> None:
        self._append({"setup": setup})

    def add_outcome(self, run: Run, outcome: Outcome) -> None:
        self._append({"run": run._asdict(), "outcome": dataclasses.asdict(outcome)})

    def add_failure(self, run: Run, reason: str) -> None:
        self._append({"run": run._asdict(), "failure": reason})

    def missing(self, runs: list[Run]) -> list[Run]:
        """Returns the runs without an outcome, which include those that have failed."""
        return [run for run in runs if run not in self.outcomes]

    def select(self, **fields: object) -> dict[Run, Outcome]:
        """Returns the outcomes of the runs that have these values."""
        return {
            run: outcome
            for run, outcome in self.outcomes.items()
            if all(getattr(run, name) == value for name, value in fields.items())
        }
