"""What tasks, rows and divisions are, and the configs that they stand for."""

import dataclasses
import hashlib
import json
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent  # in the source tree, not in Bazel's copy
ROOT = HERE.parent.parent
RATE = "optimizer.config.lr"
CONTROLS = ("allreduce", "no_exchange")
FIRST_SEED = 101  # No recipe was tuned on these seeds. Tuning uses this one + 10,000.
VALIDATIONS = 32
STEP_SECONDS = 0.1
MODEL_BYTES = 125_000_000
NETWORKS = {"fast": 0.1, "slow": 10, "slowest": 100}  # steps that sending the model takes


@dataclasses.dataclass(frozen=True)
class Knob:
    """A tuned field, with a range or with a list of values."""

    path: str
    low: float = 0
    high: float = 0
    log: bool = False
    values: tuple[str, ...] = ()

    def text(self) -> str:
        space = (
            f"values: {json.dumps(list(self.values))}"
            if self.values
            else f"min: {self.low:.3g} max: {self.high:.3g}" + " log: true" * self.log
        )
        return f'tune {{ path: "{self.path}" {space} }}'


@dataclasses.dataclass(frozen=True)
class Task:
    """What all rows of a division have in common."""

    name: str  # of its folder of results
    file: str  # with the workers, the model, the data and the schedule; relative to HERE
    steps: int
    batch: int  # of a worker
    metric: str  # "loss" or "accuracy"
    optimizer: str  # of the rows without their own; LR stands for the learning rate
    lr: float
    spread: float  # Learning rates are searched from lr / spread to lr * spread.
    interval: int = 16  # H
    set: tuple[str, ...] = ()
    shapes: tuple[str, ...] = ()  # assignments that put a real model in its place, for timing
    slow_worker: str = ""  # as in a ClusterSpec
    write_data: Callable[[Path], None] | None = None  # fills the folder of the dataset
    trials: int = 12
    extensions: int = 1
    seeds: int = 5
    validations: int = VALIDATIONS

    def badness(self, value: float | None) -> float:
        """Orders results from the best to the worst. None is a diverged run."""
        if value is None:
            return float("inf")
        return value if self.metric == "loss" else -value


@dataclasses.dataclass(frozen=True)
class Row:
    """A method in a division. As it stands it is the authors' setting, and the first trial."""

    name: str
    recipe: str = ""  # gives the algorithm, topology and mixing; a method's name, or a path
    price: str = ""  # what is fixed and not tuned, in words
    knobs: tuple[Knob, ...] = ()
    set: tuple[str, ...] = ()
    optimizer: str = ""  # absent: the task's
    lr: float = 0  # absent: the task's
    rate: str = RATE  # the field through which the learning rate is tuned
    twins: tuple[str, ...] = ()  # plain rows with this one's optimizer or topology
    accumulate: int = 1  # so many of the task's steps make one of this row
    network: str = ""  # With `rival`: it trains on this network,
    rival: str = ""  # for as many seconds as that row takes there.

    @property
    def path(self) -> Path:
        """Returns the file of the recipe."""
        recipe = self.recipe or self.name.split(".")[0]
        if "/" in recipe:
            return ROOT / recipe
        return ROOT / "experiments/recipes/methods" / f"{recipe}.textproto"


@dataclasses.dataclass(frozen=True)
class Division:
    """A table. Divisions with the same task share the results of their controls."""

    name: str
    title: str
    about: str
    task: Task
    rows: tuple[Row, ...]  # the controls first

    def row(self, name: str) -> Row:
        return next(row for row in self.rows if row.name == name)


def without_comments(text: str) -> str:
    return " ".join(re.sub(r'("[^"\n]*")|#.*', lambda m: m.group(1) or "", text).split())


def blocks(text: str) -> dict[str, str]:
    """Returns the outermost messages of a config by their names, with their braces."""
    text = without_comments(text)
    found, depth, name, begin = {}, 0, "", 0
    for token in re.finditer(r""""(?:[^"\\]|\\.)*"|'[^']*'|(\w+):? ?\{|(\{)|(\})""", text):
        if token.group(1) or token.group(2):
            if depth == 0:
                name, begin = token.group(1), token.end() - 1
            depth += 1
        elif token.group(3):
            depth -= 1
            if depth == 0:
                found[name] = text[begin : token.end()]
    return found


def base(task: Task) -> str:
    return without_comments((HERE / task.file).read_text(encoding="utf-8"))


def method(task: Task, row: Row) -> list[str]:
    """Returns the assignments that make a row of its task's file."""
    recipe = blocks(row.path.read_text(encoding="utf-8"))
    optimizer = (row.optimizer or task.optimizer).replace("LR", f"{row.lr or task.lr:.3g}")
    settings = [
        *task.set,
        *(
            f"{part}={recipe[part]}"
            for part in ("topology", "algorithm", "mixing")
            if part in recipe
        ),
        f"optimizer={optimizer}",
        f"train.local_batch_size={task.batch * row.accumulate}",
        f"train.max_steps={task.steps // row.accumulate}",
    ]
    if row.accumulate > 1:
        warmup = re.search(r"warmup \{ steps: (\d+)", base(task))
        settings.append(f"train.micro_batches={row.accumulate}")
        if warmup:
            settings.append(f"schedule.config.warmup.steps={int(warmup[1]) // row.accumulate}")
    return [*settings, *row.set]


def space(task: Task, row: Row) -> list[Knob]:
    lr = row.lr or task.lr
    return [Knob(row.rate, lr / task.spread, lr * task.spread, log=True), *row.knobs]


def identity(division: Division, row: Row) -> dict[str, Any]:
    """Returns all that a row's results depend on. Results with another identity are outdated."""
    task, settings = division.task, method(division.task, row)
    found: dict[str, Any] = {
        "base": base(task),
        "set": settings,
        "tune": [knob.text() for knob in space(task, row)],
        "trials": task.trials,
        "extensions": task.extensions,
        "validations": task.validations,
        "seeds": list(range(FIRST_SEED, FIRST_SEED + task.seeds)),
        "metric": task.metric,
        "timing": {
            "shapes": list(task.shapes),
            "slow_worker": task.slow_worker,
            "step_seconds": STEP_SECONDS,
            "model_bytes": MODEL_BYTES,
            "networks": NETWORKS,
        },
    }
    if row.rival:
        found["seconds_of"] = {"network": row.network, "set": method(task, division.row(row.rival))}
    files = re.findall(r"""file: ?["']([^"']+\.py)["']""", " ".join([found["base"], *settings]))
    if files:
        found["python"] = {
            file: hashlib.sha256((ROOT / file).read_bytes()).hexdigest()[:16] for file in files
        }
    return found


def assignments(values: Mapping[str, str]) -> list[str]:
    return [f"{path}={value}" for path, value in values.items()]


def arm(name: str, settings: Iterable[str], knobs: Iterable[Knob] = ()) -> str:
    lines = [
        f'name: "{name}"',
        *(f"set: {json.dumps(setting)}" for setting in settings),
        *(knob.text() for knob in knobs),
    ]
    return "arm {\n" + "".join(f"  {line}\n" for line in lines) + "}\n"


def search(task: Task) -> str:
    """Returns the fields of a sweep that tune its arms."""
    # A drawn setting that the pre-flight checks refuse is replaced by the next one.
    return (
        f'tune_metric: "validation/{task.metric}" tune_trials: {task.trials} '
        f"tune_extensions: {task.extensions} drop_illegal: true\n"
    )


def cluster(task: Task, network: str) -> str:
    """Returns the ClusterSpec of a network. It has no latency, and compute times do not vary."""
    gbps = MODEL_BYTES * 8e-9 / (NETWORKS[network] * STEP_SECONDS)
    slow = f" slow_worker {{ {task.slow_worker} }}" if task.slow_worker else ""
    return f'name: "{network}" workers_per_node: 1 nic_gbps: {gbps:g}{slow}\n'


def checked(row: Row) -> str:
    """Returns against whose code the row's recipe says it was checked, or "" if it is silent."""
    lines = row.path.read_text(encoding="utf-8").splitlines()
    comment = " ".join(line[1:].strip() for line in lines if line.startswith("#"))
    said = re.search(r"Checked: (.*?)(?:\. |\.$|;| \(|, to rounding|$)", comment)
    return said[1] if said else ""
