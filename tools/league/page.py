"""Writes docs/leaderboard.md and its figures."""

import math
import statistics
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from experiments.output import figure
from tools.league import definition, finetune, gates, piece, scores, store
from tools.league.definition import Division, Row

Results = dict[str, dict[str, Any]]


def amount(value: float) -> str:
    """Returns three significant digits, or all that stand before the point."""
    return "∞" if math.isinf(value) else f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def score(value: float | None) -> str:
    return "–" if value is None else f"{value:.3f}" if value < 100 else f"{value:.3g}"


def names(rows: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in rows)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(
        "| " + " | ".join(cells) + " |" for cells in (head, ["---"] * len(head), *rows)
    )


def megabytes(result: dict[str, Any], key: str) -> float:
    return statistics.median(seed[key] for seed in result["seeds"]) / 1e6


def apart(results: Results, name: str, other: str) -> str:
    found = other != name and other in results and scores.interval(results[name], results[other])
    return (
        f"{found[0]:+.3g} ± {found[1]:.2g}"
        if found and abs(found[0]) >= 100
        else (f"{found[0]:+.3f} ± {found[1]:.3f}" if found else "–")
    )


def quality(division: Division, results: Results, order: Sequence[str]) -> str:
    def cells(row: Row) -> list[str]:
        result = results[row.name]
        values, terms = scores.values(result), result.get("terms")
        time = f"{terms['steps']} steps in {terms['seconds']:.0f} s" if terms else ""
        return [
            f"[`{row.name}`](../tools/league/results/{division.task.name}/{row.name}.json)",
            "; ".join(filter(None, (row.price, time))),
            (
                f"{values.count(None)} of {len(values)} diverged"
                if None in values
                else score(scores.mean(values))
            ),
            apart(results, row.name, "allreduce"),
            "; ".join(f"`{twin}` {apart(results, row.name, twin)}" for twin in row.twins),
            score(scores.mean(scores.values(result, "worst_worker"))),
            amount(megabytes(result, "bytes")),
            amount(megabytes(result, "all_bytes")),
        ]

    return table(
        (
            "row",
            "fixed",
            f"test {division.task.metric}",
            "minus all-reduce",
            "minus twin",
            "worst worker",
            "MB sent",
            "MB in all",
        ),
        (cells(division.row(name)) for name in order),
    )


def speed(division: Division, results: Results, order: Sequence[str]) -> str:
    task = division.task
    targets = list(scores.targets(task, results["allreduce"]).values())

    def cell(row: Row, cost: str) -> str:
        if cost in definition.NETWORKS and row.network not in ("", cost):
            return "–"
        unit = 1e-6 if cost == "bytes" else 1
        return " / ".join(
            amount(unit * scores.to_target(task, results[row.name], target, cost))
            for target in targets
        )

    own = [name for name in order if results[name].get("timed_with") == "own model"]
    return "\n\n".join(
        (
            f"Until a validation {task.metric} of {' / '.join(map(score, targets))}"
            + (f" (timed with the small model: {names(own)}):" if own else ":"),
            table(
                ("row", "steps", "MB sent", *(f"s, {network}" for network in definition.NETWORKS)),
                (
                    [
                        f"`{name}`",
                        *(
                            cell(division.row(name), cost)
                            for cost in ("steps", "bytes", *definition.NETWORKS)
                        ),
                    ]
                    for name in order
                ),
            ),
        )
    )


def tuning(division: Division, results: Results, order: Sequence[str]) -> str:
    def cells(name: str) -> list[str]:
        trials = results[name]["trials"]
        best = piece.chosen(trials)
        own = next((trial["validation"] for trial in trials if trial["source"] == "own"), None)
        setting = ", ".join(
            f"{path.split('.')[-1]} {value}" + " \\*" * (path in best["edge"])
            for path, value in best["setting"].items()
        )
        return [
            f"`{name}`",
            str(len(trials)),
            score(own),
            score(best["validation"]),
            setting,
            f"`{results[name]['seeds'][0]['digest']}`",
        ]

    head = ("row", "trials", "authors' setting", "best", "its setting", "digest")
    return (
        f'<details markdown="1">\n<summary>Tuning, by validation {division.task.metric}</summary>'
        f"\n\n{table(head, map(cells, order))}\n\n</details>"
    )


def points(results: Results) -> list[tuple[str, float, float]]:
    """Returns the rows that a figure can show: those that send something and never diverge."""
    return [
        (name, megabytes(result, "all_bytes"), mean)
        for name, result in results.items()
        if megabytes(result, "bytes") and (mean := scores.mean(scores.values(result))) is not None
    ]


def has_figure(results: Results) -> bool:
    return all(name in results for name in definition.CONTROLS) and len(points(results)) >= 3


def section(division: Division, results: Results) -> str:
    parts = [f"## {division.title}", division.about]
    missing = [row.name for row in division.rows if row.name not in results]
    if missing:
        parts.append(f"**Not trained yet, and not ranked:** {names(missing)}.")
    if all(name in results for name in definition.CONTROLS):
        order = scores.ranking(division.task, results)
        parts += [show(division, results, order) for show in (quality, speed, tuning)]
    elif results:
        parts.append(f"The table waits for both controls. Trained: {names(results)}.")
    if has_figure(results):
        parts.append(
            f"![Test {division.task.metric} against traffic, with the Pareto front]"
            f"(figures/league_{division.name}.svg)"
        )
    return "\n\n".join(parts)


def real_size(divisions: Sequence[Division], results: store.Store) -> str:
    source = next((division for division in divisions if division.name == finetune.SOURCE), None)
    small = results.trained(source) if source else {}
    tuned = source and finetune.division(source, small)
    if not source or not tuned:
        return "**Not run yet:** it waits for the table of rare exchanges."
    large = results.trained(tuned)
    missing = [row.name for row in tuned.rows if row.name not in large]
    if missing:
        return f"**Not run yet:** {names(missing)}."
    order = scores.ranking(tuned.task, large)
    versions = sorted({result["software"]["libtorch"] for result in large.values()})
    return "\n\n".join(
        (
            finetune.verdict(source, small, tuned, large),
            quality(tuned, large, order),
            tuning(tuned, large, order),
            f"These digests are those of torch {', '.join(versions)}.",
        )
    )


def methods(divisions: Sequence[Division]) -> str:
    """Returns against whose code each recipe was checked."""
    by_check: dict[str, list[str]] = {}
    for row in {row.path: row for division in divisions for row in division.rows}.values():
        inside = row.path.is_relative_to(definition.ROOT)
        link = f"../{row.path.relative_to(definition.ROOT)}" if inside else row.path
        by_check.setdefault(definition.checked(row), []).append(f"[`{row.path.stem}`]({link})")
    return table(
        ("recipe", "checked"),
        ((", ".join(sorted(links)), said) for said, links in sorted(by_check.items())),
    )


def markdown(divisions: Sequence[Division], results: store.Store) -> str:
    """Returns the page. Ends the program if a table fails a gate."""
    tables = [(division, results.trained(division)) for division in divisions]
    problems = [problem for table in tables for problem in gates.of_table(*table)]
    if problems:
        raise SystemExit("No page is written, because:\n  " + "\n  ".join(problems))
    rows = {
        results.path(division, row): row.name in trained
        for division, trained in tables
        for row in division.rows
    }
    versions = {
        result["software"]["libtorch"] for _, trained in tables for result in trained.values()
    }
    return (
        (definition.HERE / "page.md")
        .read_text(encoding="utf-8")
        .format(
            trained=sum(rows.values()),
            rows=len(rows),
            methods=methods(divisions),
            divisions="\n\n".join(section(*table) for table in tables),
            real_size=real_size(divisions, results),
            libtorch=f" ({', '.join(sorted(versions))} here)" if versions else "",
        )
    )


def write(divisions: Sequence[Division], results: store.Store, docs: Path) -> None:
    store.replace(docs / "leaderboard.md", markdown(divisions, results))
    for division in divisions:
        path, trained = docs / f"figures/league_{division.name}.svg", results.trained(division)
        if has_figure(trained):
            store.replace(
                path,
                figure.scatter(
                    points(trained),
                    "MB per worker in all",
                    f"test {division.task.metric}",
                    division.task.metric == "loss",
                    known=["allreduce"],
                ),
            )
        else:
            path.unlink(missing_ok=True)
