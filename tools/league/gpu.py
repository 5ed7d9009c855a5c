"""The tier for GPUs: the same rows on larger tasks, as configs. None of them has been run."""

import dataclasses
from collections.abc import Sequence

from tools.league import definition, divisions
from tools.league.definition import Row, Task

TEXT = Task(
    "text",
    "tasks/gpu_text.textproto",
    steps=4800,
    batch=64,
    metric="loss",
    optimizer=divisions.ADAM,
    lr=6e-4,
    spread=5,
    interval=30,
    seeds=3,
)
TUNING = dataclasses.replace(  # 35 M parameters
    TEXT, set=("model.config.layers=9", "model.config.width=384", "model.config.heads=6")
)
IMAGES = Task(
    "images",
    "tasks/gpu_images.textproto",
    steps=17536,
    batch=32,
    metric="accuracy",
    optimizer=divisions.SGD,
    lr=0.05,
    spread=5,
    seeds=3,
)


def _arms(task: Task, rows: Sequence[Row], tuned: bool) -> str:
    return "".join(
        definition.arm(
            row.name,
            [
                *definition.method(task, row),
                "workers_per_node=1",
                f"train.eval_every_steps={task.steps // row.accumulate // task.validations}",
            ],
            definition.space(task, row) if tuned else (),
        )
        for row in {row.name: row for row in rows}.values()
    )


def _files(name: str, task: Task, tuning: Task, rows: Sequence[Row]) -> dict[str, str]:
    head = "# Not run. Generated from tools/league/gpu.py by `league --pages`.\n"
    source = (definition.HERE / task.file).read_text(encoding="utf-8")
    return {
        f"{name}.textproto": (
            f"{head}# Each arm has its first trial; {name}.sweep.textproto tunes them.\n{source}"
            f'name: "{name}" seed: {definition.FIRST_SEED}\n{_arms(task, rows, False)}'
        ),
        f"{name}.sweep.textproto": (
            f'{head}name: "{name}" seeds: {task.seeds} metric: "eval_{task.metric}"\n'
            f"base {{ seed: {definition.FIRST_SEED} {definition.base(tuning)} }}\n"
            f"{definition.search(tuning)}{_arms(tuning, rows, True)}"
        ),
    }


def files() -> dict[str, str]:
    """Returns the files of the folder gpu/ by their names."""
    found = _files(
        "text", TEXT, TUNING, divisions.rare_exchanges(TEXT) + divisions.every_step(TEXT)
    )
    for name, alpha in (("dirichlet_1", 1), ("dirichlet_0.1", 0.1)):
        task = dataclasses.replace(
            IMAGES,
            set=(f"partition={{name: 'dirichlet' config {{alpha: {alpha} min_examples: 128}}}}",),
        )
        found |= _files(name, task, task, divisions.non_iid(task))
    return found
