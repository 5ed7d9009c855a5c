"""Trains one row: its trials, its seeds and its times.

Every part is a sweep in the row's folder, so a piece that is stopped repeats only the runs that
were active.
"""

import dataclasses
import functools
import hashlib
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tools.league import collect, definition
from tools.league.definition import Division, Row
from tools.league.program import Program, Refused

Result = dict[str, Any]
FRACTIONS = {"quarter": 4, "half": 2}  # of the length, for the runs that set the targets
# Without checkpoints a run that is stopped begins anew, so no byte counts twice. The timeout lets
# a paused process continue.
HOW = (
    "checkpoint.keep=0",
    "train.consensus_every_steps=0",
    "mixing.timeout_seconds=1e8",
    "workers_per_node=1",
)


def measuring(every: int, workers: bool) -> list[str]:
    return [
        f"train.eval_every_steps={every}",
        f"train.log_every_steps={every}",
        f"train.evaluate_each_worker={str(workers).lower()}",
    ]


def chosen(trials: Sequence[dict[str, Any]]) -> dict[str, Any]:
    return next(trial for trial in trials if trial["chosen"])


@dataclasses.dataclass
class Piece:
    program: Program
    division: Division
    row: Row
    runs: Path  # the folder of all pieces

    def __post_init__(self) -> None:
        self.task = self.division.task
        self.identity = definition.identity(self.division, self.row)
        key = hashlib.sha256(json.dumps(self.identity).encode()).hexdigest()[:8]
        self.folder = self.runs / self.task.name / f"{self.row.name}-{key}"
        self.steps = self.task.steps // self.row.accumulate
        self.terms: list[str] = []  # of a row that trains for a given time

    def settings(self, row: Row | None = None) -> list[str]:
        data = []
        if self.task.write_data:
            self.task.write_data(self.runs / "data")
            data = [f"dataset.config.dir={self.runs / 'data'}"]
        return [*data, *definition.method(self.task, row or self.row), *HOW]

    def resolve(self, *rows: Row) -> dict[str, dict[str, str]]:
        return self.program.resolve(
            definition.base(self.task), {row.name: self.settings(row) for row in rows}
        )

    def _sweep(self, name: str, fields: str, seed: int = definition.FIRST_SEED) -> Path:
        self.program.sweep(
            f'name: "{self.task.name}.{self.row.name}.{name}"\n'
            f"base {{ seed: {seed} {definition.base(self.task)} }}\n{fields}",
            self.folder / name,
        )
        return self.folder / name

    def _backend(self, network: str, mode: str, accumulate: int) -> str:
        self.folder.mkdir(parents=True, exist_ok=True)
        cluster = self.folder / f"{network}.cluster"
        cluster.write_text(definition.cluster(self.task, network), encoding="utf-8")
        return (
            f"backend={{name: 'sim' config {{mode: {mode} cluster: {json.dumps(str(cluster))} "
            f"compute_ms: {1000 * definition.STEP_SECONDS * accumulate:g} "
            f"model_bytes: {definition.MODEL_BYTES}}}}}"
        )

    def _time(self, name: str, arms: dict[str, list[str]]) -> list[Path]:
        fields = "".join(
            definition.arm(arm, [*settings, "train.eval_every_steps=0"])
            for arm, settings in arms.items()
        )
        return collect.runs(self._sweep(name, 'metric: "sim_seconds"\n' + fields))

    @functools.cached_property
    def _asynchronous(self) -> bool:
        return self.resolve(self.row)[self.row.name]["algorithm.name"] == "ad_psgd"

    def _lap(self, seconds: float) -> list[str]:
        """Makes an asynchronous row meet, and so validate, as often as the others."""
        if not self._asynchronous:
            return []
        return [f"train.sync_seconds={seconds / self.task.validations:.4g}"]

    def _pace(self, seconds: float) -> float:
        """Returns how long the division's steps take a row that is to train for `seconds`."""
        mode, more = "TIME_ONLY", ["train.eval_every_steps=0"]
        if self._asynchronous:
            # Each evaluation waits for the exchanges in flight, and TIME_ONLY does not evaluate.
            # The rate has no effect on times, and this one cannot diverge.
            mode = "NUMERIC"
            more = [*self._lap(seconds), *measuring(1, False), f"{self.row.rate}=1e-9"]
        arm = definition.arm(
            self.row.name,
            [*self.settings(), *more, self._backend(self.row.network, mode, self.row.accumulate)],
        )
        (run,) = collect.runs(self._sweep("pace", f'metric: "sim_seconds"\n{arm}'))
        return float(collect.load(run)["sim_seconds"])

    def _fit(self) -> dict[str, Any]:
        """Finds how many steps the row makes in its rival's seconds."""
        rival = self.division.row(self.row.rival)
        (run,) = self._time(
            "rival",
            {
                rival.name: [
                    *self.settings(rival),
                    *self.task.shapes,
                    self._backend(self.row.network, "TIME_ONLY", rival.accumulate),
                ]
            },
        )
        seconds = collect.load(run)["sim_seconds"]
        steps = self.steps * seconds / self._pace(seconds)
        unit = self.task.validations
        return {"seconds": collect.rounded(seconds), "steps": unit * max(1, round(steps / unit))}

    def _agree(self, terms: dict[str, Any]) -> None:
        self.steps = terms["steps"]
        self.terms = [
            f"train.max_steps={self.steps}",
            *self._lap(terms["seconds"]),
            self._backend(self.row.network, "NUMERIC", self.row.accumulate),
        ]

    def _every(self) -> int:
        return self.steps // self.task.validations

    def _sparse(self) -> list[str]:
        """Returns how to measure where only the last validation counts."""
        if self._asynchronous:  # Evaluations change which workers meet.
            return measuring(self._every(), True)
        return measuring(self.steps - self._every(), False)

    def _arm(self, setting: dict[str, str], *more: str) -> list[str]:
        return [*self.settings(), *self.terms, *definition.assignments(setting), *more]

    def search(self, seeds: int, measured: Sequence[str]) -> tuple[Result, list[Path]]:
        """Tunes the row, and trains it with the winner. Returns the trials and these runs."""
        knobs = definition.space(self.task, self.row)
        directory = self._sweep(
            "tuning",
            f"seeds: {seeds} "
            + definition.search(self.task)
            + definition.arm(self.row.name, self._arm({}, *measured), knobs),
        )
        runs = collect.runs(directory)
        trials = collect.trials(
            directory, [knob.path for knob in knobs], "validation/" + self.task.metric
        )
        return {
            "definition": self.identity,
            "software": collect.software(runs[0]),
            "trials": trials,
        }, runs

    def outcomes(self, runs: Sequence[Path]) -> list[dict[str, Any]]:
        return [
            collect.seed(run, self.task.metric, self.row.accumulate, bool(self.row.network))
            for run in runs
        ]

    def _targets(self, setting: dict[str, str]) -> dict[str, list[float | None]]:
        """Returns what shorter runs reach, seed by seed."""
        arms = "".join(
            definition.arm(
                name,
                self._arm(
                    setting,
                    f"train.max_steps={self.steps // part}",
                    *measuring(self.steps // part - 1, False),
                ),
            )
            for name, part in FRACTIONS.items()
        )
        runs = collect.runs(self._sweep("targets", f"seeds: {self.task.seeds}\n{arms}"))
        values = [
            next(iter(collect.series(run, "validation/" + self.task.metric).values()), None)
            for run in runs
        ]
        count = self.task.seeds
        return {name: values[i * count : (i + 1) * count] for i, name in enumerate(FRACTIONS)}

    def _needs_numbers(self) -> bool:
        """Returns whether the row's times depend on what it computes."""
        try:
            config = self.program.resolve(
                definition.base(self.task),
                {"timed": [*self.settings(), self._backend("fast", "TIME_ONLY", 1)]},
            )["timed"]
        except Refused:
            self.resolve(self.row)  # It raises unless the simulation was the cause.
            return True
        # TIME_ONLY accepts it, but counts one round per step.
        return config["algorithm.name"] == "consensus_control"

    def _seconds(self, setting: dict[str, str]) -> dict[str, Any]:
        """Returns the simulated seconds at each validation and at the end, for each network."""
        numeric = self._needs_numbers()
        runs = self._time(
            "times",
            {
                network: self._arm(
                    setting,
                    *measuring(self._every(), False),
                    *(() if numeric else self.task.shapes),
                    self._backend(
                        network, "NUMERIC" if numeric else "TIME_ONLY", self.row.accumulate
                    ),
                )
                for network in definition.NETWORKS
            },
        )
        return {
            "timed_with": "own model" if numeric else "real shapes",
            "seconds": {
                network: list(collect.series(run, "time/sim_seconds").values())
                for network, run in zip(definition.NETWORKS, runs, strict=True)
            },
        }

    def train(self) -> Result:
        terms = self._fit() if self.row.rival else None
        if terms:
            self._agree(terms)
        # A sweep always ends with a seed, which here checks that measuring more changes nothing.
        result, (check,) = self.search(1, self._sparse())
        setting = chosen(result["trials"])["setting"]
        arm = definition.arm(self.row.name, self._arm(setting, *measuring(self._every(), True)))
        result["seeds"] = self.outcomes(
            collect.runs(self._sweep("seeds", f"seeds: {self.task.seeds}\n{arm}"))
        )
        if result["seeds"][0]["digest"] != collect.load(check)["state_digest"]:
            raise SystemExit(
                f"{self.row.name}: two runs with one seed have different digests. If "
                f"the method was changed meanwhile, delete {self.folder}."
            )
        if self.row.name == "allreduce":
            result["targets"] = self._targets(setting)
        return result | ({"terms": terms} if terms else self._seconds(setting))

    def replay(self, result: Result, index: int) -> str:
        """Trains one seed of a result again, and returns its digest."""
        if "terms" in result:
            self._agree(result["terms"])
        arm = self._arm(chosen(result["trials"])["setting"], *self._sparse())
        (run,) = collect.runs(
            self._sweep(
                "replay", definition.arm(self.row.name, arm), result["definition"]["seeds"][index]
            )
        )
        return str(collect.load(run)["state_digest"])
