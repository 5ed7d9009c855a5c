"""The checks that a row must pass before it trains, and a table before it is shown."""

from collections.abc import Callable, Iterator
from typing import Any

from tools.league import definition, scores
from tools.league.definition import Division, Row

Config = dict[str, str]
OUTER_STEPS = 128
STANDARD_ERRORS = 10
TIME_TOLERANCE = 0.05
# `make` is the call that builds a method in Python; alpha and beta are outer rate and momentum.
KNOBS = (
    "outer_lr",
    "outer_momentum",
    "alpha",
    "beta",
    "gamma",
    "order",
    "memory",
    "beta1",
    "momentum",
    "make",
)
FIXED = ("model.", "dataset.", "partition.", "schedule.", "train.", "faults.", "pipeline.")
# The first four differ where several batches make one step, and the algorithm decides the others.
FREE = (
    "train.local_batch_size",
    "train.max_steps",
    "train.micro_batches",
    "schedule.config.warmup.steps",
    "train.evaluate_each_worker",
    "train.sync_seconds",
)


def part(config: Config, name: str) -> Config:
    """Returns the optimizer or the topology of a config, without the learning rate."""
    return {
        path: value
        for path, value in config.items()
        if path.startswith(name + ".") and path != definition.RATE
    }


def is_plain(config: Config) -> bool:
    return (
        config["algorithm.name"] in ("allreduce", "gossip", "sgp")
        and "mixing.compressor.name" not in config
        and float(config.get("algorithm.config.consensus_power", 0)) == 0
    )


def _tuning(row: Row) -> Iterator[str]:
    if len(row.knobs) > 2:
        yield f"it tunes {len(row.knobs)} knobs beside the learning rate, and 2 are allowed"
    for knob in row.knobs:
        if knob.path.split(".")[-1] not in KNOBS:
            yield f"it tunes {knob.path}; the knobs are {', '.join(KNOBS)}"
        elif row.rival and knob.path.endswith("order"):
            yield "it tunes its order, which changes how many steps fit into its rival's seconds"


def _terms(config: Config, control: Config) -> Iterator[str]:
    for path in sorted({*config, *control}):
        if path.startswith(FIXED) and path not in FREE and config.get(path) != control.get(path):
            yield f"it changes {path}, which the division fixes"
    for name, factor in (
        ("examples", "train.max_steps"),
        ("examples of warm-up", "schedule.config.warmup.steps"),
    ):
        own, theirs = (
            int(c.get(factor, 0)) * int(c["train.local_batch_size"]) for c in (config, control)
        )
        if own != theirs:
            yield f"a worker takes {own} {name}, and one of all-reduce {theirs}"
    decay = float(control.get("optimizer.config.weight_decay", 0))
    if any(path.endswith("weight_decay") and float(v) != decay for path, v in config.items()):
        yield f"its weight decay is not the division's {decay:g}"


def _twins(config: Config, control: Config, twins: list[Config]) -> Iterator[str]:
    plain = [other for other in (config, control, *twins) if is_plain(other)]
    if not any(part(other, "optimizer") == part(config, "optimizer") for other in plain):
        yield "it needs a plain twin with its optimizer"
    if part(config, "topology") and not any(
        part(other, "topology") == part(config, "topology") for other in plain
    ):
        yield "it needs a plain twin with its topology"


def _phases(row: Row, config: Config) -> Iterator[str]:
    steps = int(config["train.max_steps"])
    start = int(config.get("algorithm.config.start_step", 0))
    fragments = int(config.get("algorithm.config.fragments", 1))
    interval = int(config["mixing.every_steps"])
    if config["algorithm.name"] == "diloco":  # Its fragments take one interval each.
        interval *= fragments
    if (
        max(
            start,
            int(config.get("algorithm.config.from_step", 0)),
            int(config.get("schedule.config.warmup.steps", 0)),
        )
        >= steps
    ):
        yield "one of its phases never begins"
    elif config["algorithm.name"] == "powersgd" and start > steps / 50:
        yield f"its first {start} steps are uncompressed, which is more than 2 %"
    elif row.name != "no_exchange" and (
        start + (steps - start) // interval < OUTER_STEPS or (steps - start) % interval
    ):
        yield f"{steps} steps with H {interval} do not end with outer step {OUTER_STEPS} or later"
    # With several fragments, DiLoCo warns of nothing but their sizes.
    if fragments > 1 and "algorithm_warns" in config:
        yield "its fragments are empty or uneven"


def of_entry(division: Division, row: Row, resolve: Callable[..., dict[str, Config]]) -> list[str]:
    """Returns the rules that a row's definition breaks. `resolve` gives the configs of rows."""
    names = [other.name for other in division.rows]
    unknown = [name for name in (*row.twins, row.rival) if name and name not in names]
    if unknown:
        return [f"{division.name}, {row.name}: the division has no row {unknown[0]}"]
    configs = resolve(row, *map(division.row, ("allreduce", *row.twins)))
    config, control = configs[row.name], configs["allreduce"]
    twins = [configs[name] for name in row.twins]
    problems = [
        *_tuning(row),
        *_terms(config, control),
        *_twins(config, control, twins),
        *_phases(row, config),
    ]
    if not definition.checked(row):
        problems.append(
            f'{row.path.name} has no line "# Checked: ..." that says against whose '
            "code it was checked, or that it was not"
        )
    if config["algorithm.name"] == "ad_psgd" and not row.rival:
        problems.append("it is asynchronous, and needs a network and a rival")
    return [f"{division.name}, {row.name}: {problem}" for problem in problems]


def _controls(division: Division, results: dict[str, Any]) -> Iterator[str]:
    apart = scores.difference(results["no_exchange"], results["allreduce"])
    if apart is None:
        yield "a control has diverged"
    elif division.task.badness(apart[0]) <= STANDARD_ERRORS * apart[1]:
        yield (
            f"no_exchange differs from allreduce by {apart[0]:.4f}, with a standard error of "
            f"{apart[1]:.4f}; it must be worse by {STANDARD_ERRORS} of them"
        )


def _row(
    division: Division, name: str, result: dict[str, Any], control: dict[str, Any]
) -> Iterator[str]:
    task = division.task
    for length, target in scores.targets(task, control).items():
        steps = scores.to_target(task, result, target, "steps")
        if target is None:
            yield f"all-reduce diverges in runs of a {length} of the length"
        elif steps <= task.steps / 10:
            yield f"{name} reaches the {length} target after {steps:g} steps, in the first tenth"
    finished = [seed for seed in result["seeds"] if seed["result"] is not None]
    if "terms" in result:
        given = result["terms"]["seconds"]
        if any(abs(seed["seconds"] / given - 1) > TIME_TOLERANCE for seed in finished):
            yield f"{name} has not trained for its rival's {given:g} seconds"
    if finished and any("qsr_alpha" in setting for setting in result["definition"]["set"]):
        outer = task.steps * finished[0]["bytes"] / control["seeds"][0]["bytes"]
        if outer < OUTER_STEPS:
            yield f"{name} has made only {outer:.0f} outer steps"


def of_table(division: Division, results: dict[str, Any]) -> list[str]:
    """Returns why the results of a division must not be shown."""
    problems: list[str] = []
    if all(name in results for name in definition.CONTROLS):
        problems += _controls(division, results)
    if "allreduce" in results:
        for name, result in results.items():
            problems += _row(division, name, result, results["allreduce"])
    return [f"{division.name}: {problem}" for problem in dict.fromkeys(problems)]
