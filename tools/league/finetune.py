"""The check at a real size: the best methods of rare exchanges fine-tune DistilGPT-2."""

import dataclasses
import itertools
from typing import Any

from tools.league import definition, divisions, piece, scores
from tools.league.definition import Division, Task

NAME, SOURCE = "finetune", "rare_exchanges"
METHODS = 3
# A worker's step takes 0.2 s on an AMD EPYC, so five rows of eight to twelve runs fit into two
# hours on two cores. That leaves fewer outer steps than the divisions have.
TASK = Task(
    NAME,
    "tasks/finetune.textproto",
    steps=320,
    batch=1,
    metric="loss",
    optimizer=divisions.ADAM,
    lr=0.002,
    spread=4,
    interval=4,
    trials=4,
    seeds=4,
    validations=8,
)


def candidates(source: Division) -> list[str]:
    """Returns the methods that communicate little, which are no controls and no twins."""
    twins = {name for row in source.rows for name in row.twins}
    return [
        row.name for row in source.rows if row.name not in {*definition.CONTROLS, "alone", *twins}
    ]


def all_candidates(source: Division) -> Division:
    """Returns every row that could be selected, for trying them beforehand."""
    names = (*definition.CONTROLS, *candidates(source))
    return Division(
        NAME,
        "",
        "",
        TASK,
        tuple(row for row in divisions.rare_exchanges(TASK) if row.name in names),
    )


def division(source: Division, results: dict[str, Any], task: Task = TASK) -> Division | None:
    """Returns the rows that the finished table of `source` selects, in its order, or else None.

    They keep the knobs that won there, and tune only their learning rates.
    """
    if any(row.name not in results for row in source.rows):
        return None
    ranked = [name for name in scores.ranking(source.task, results) if name in candidates(source)]
    defined = {row.name: row for row in divisions.rare_exchanges(task)}
    rows = []
    for name in (*definition.CONTROLS, *ranked[:METHODS]):
        knobs = dict(piece.chosen(results[name]["trials"])["setting"])
        del knobs[defined[name].rate]
        rows.append(
            dataclasses.replace(
                defined[name],
                knobs=(),
                twins=(),
                set=(*defined[name].set, *definition.assignments(knobs)),
            )
        )
    return Division(NAME, "", "", task, tuple(rows))


def train(part: piece.Piece) -> dict[str, Any]:
    """Trains a row without targets and times, and so with a single validation."""
    task = part.task
    result, runs = part.search(
        task.seeds, piece.measuring(task.steps - task.steps // task.validations, False)
    )
    return result | {"seeds": part.outcomes(runs)}


def verdict(source: Division, small: dict[str, Any], tuned: Division, large: dict[str, Any]) -> str:
    """Says whether the rows end in the order that they have on the small task."""
    order = [name for name in scores.ranking(source.task, small) if name in large]
    now = scores.ranking(tuned.task, large)
    swapped, unsure = [], []
    for better, worse in itertools.combinations(order, 2):
        apart = scores.interval(large[better], large[worse])
        if apart and abs(apart[0]) <= apart[1]:
            unsure.append(f"`{better}` and `{worse}`")
        elif now.index(better) > now.index(worse):
            swapped.append(f"`{worse}` beats `{better}`")
    said = (
        f"The small task's order does not hold: {', '.join(swapped)}."
        if swapped
        else "The small task's order holds."
        if not unsure
        else "No significant difference contradicts the small task's order."
    )
    return said + (f" These seeds do not separate {'; '.join(unsure)}." if unsure else "")
