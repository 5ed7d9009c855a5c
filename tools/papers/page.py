"""Makes docs/reproductions.md and its figures of what the sweeps have measured."""

import math
import re
import textwrap
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from experiments.output import figure
from tools.papers import verdict
from tools.papers.results import Result
from tools.papers.rows import PAPERS, Paper
from tools.papers.verdict import Claim, Comparison

PASSING_COLOUR = "#59a14f"
TEMPLATE = Path(__file__).with_name("page.md")

Arm = dict[str, Any]


def _numbers(result: Result) -> verdict.Numbers:
    return {name: arm["values"] for name, arm in result["arms"].items()}


def verdicts(paper: Paper, result: Result | None) -> list[str]:
    """Returns the verdict on each claim of a paper. Raises NoNumber if the result lacks an arm."""
    if result is None:
        return ["not run"] * len(paper.claims)
    found = [verdict.verdict(claim, _numbers(result), paper.ratio) for claim in paper.claims]
    for comparison in paper.beside:
        verdict.interval(comparison, _numbers(result), paper.ratio)
    return (
        ["no verdict: the task was changed by --set"] * len(found) if result["overrides"] else found
    )


def _anchor(method: str) -> str:
    """Returns what GitHub calls the place of a heading."""
    return "#" + re.sub(r"[^\w-]", "", method.lower().replace(" ", "-"))


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    return "\n".join(
        [
            "| {} |".format(" | ".join(head)),
            "|---" * len(head) + "|",
            *("| {} |".format(" | ".join(row)) for row in rows),
        ]
    )


def _criterion(claim: Claim) -> str:
    if claim.low == -math.inf:
        return f"at most {claim.high:g}"
    return (
        f"at least {claim.low:g}" if claim.high == math.inf else f"{claim.low:g} to {claim.high:g}"
    )


def _compared(paper: Paper) -> str:
    return "{} of {}".format("ratio" if paper.ratio else "difference", paper.measure)


def _comparisons(paper: Paper) -> dict[Comparison, Claim | None]:
    """Returns {comparison: its claim, or None}. A control follows the last claim that it serves."""
    found: dict[Comparison, Claim | None] = {}
    for claim in paper.claims:
        found.pop(claim.control, None)
        found.update({claim.tested: claim, claim.control: claim})
    return {**found, **dict.fromkeys(paper.beside)}


def _interval(paper: Paper, comparison: Comparison, result: Result | None) -> str:
    if result is None:
        return "not run"
    found = verdict.interval(comparison, _numbers(result), paper.ratio)
    if found is None:
        return "diverged"
    number = "%.3f" if paper.ratio else "%+.3f"
    return f"{number % found.mean} ({number % found.low} to {number % found.high})"


def _comparisons_table(paper: Paper, result: Result | None) -> str:
    said = dict(zip(paper.claims, verdicts(paper, result), strict=True))
    rows = []
    for comparison, claim in _comparisons(paper).items():
        role = ["", ""]
        if claim:
            role = [
                _criterion(claim),
                f"**{said[claim]}**" if comparison == claim.tested else "control",
            ]
        rows.append([comparison.label, _interval(paper, comparison, result), *role])
    return _table(["comparison", _compared(paper), "criterion", "verdict"], rows)


def _arms_table(paper: Paper, arms: Mapping[str, Arm]) -> str:
    def mean(arm: Arm) -> str:
        values = arm["values"]
        if None in values:
            return f"diverged with {values.count(None)} of {len(values)} seeds"
        value = sum(values) / len(values)
        return f"{value:,.0f}" if value >= 1000 else f"{value:#.4g}"

    columns: dict[str, Callable[[Arm], str]] = {"mean " + paper.measure: mean}
    if paper.bytes_matter:
        columns["MB sent per worker"] = lambda arm: "%.3g" % (arm["bytes"] / 1e6)
    if all("lr" in arm for arm in arms.values()):
        columns["tuned learning rate"] = lambda arm: "{:.2g}{}".format(
            arm["lr"], ", at the edge of the search" if arm["at_edge"] else ""
        )
        if any("gamma" in arm for arm in arms.values()):
            columns["tuned gamma"] = lambda arm: (
                "{:.2g}".format(arm["gamma"]) if "gamma" in arm else ""
            )
        columns["trials"] = lambda arm: str(arm["trials"])
    return _table(
        ["arm", *columns],
        [[name, *(cell(arm) for cell in columns.values())] for name, arm in arms.items()],
    )


def _figure(paper: Paper, result: Result) -> str:
    """Draws the interval of each comparison, over the range that its criterion accepts."""
    comparisons = _comparisons(paper)
    labels = [comparison.label for comparison in comparisons]
    margin = 0.3 + 0.068 * max(map(len, labels))
    with figure.canvas(margin + 3.6, 0.7 + 0.28 * len(labels), left=margin) as drawing:
        axes = drawing.add_subplot(xlabel=_compared(paper))
        axes.axvline(1 if paper.ratio else 0, color=figure.GREY, linewidth=0.8)
        for row, (comparison, claim) in enumerate(comparisons.items()):
            found = verdict.interval(comparison, _numbers(result), paper.ratio)
            colour = figure.COLOURS[0] if claim and comparison == claim.tested else figure.GREY
            if found:
                axes.plot(found.mean, row, "o", color=colour, markersize=4)
            if found and found.high < math.inf:
                axes.plot([found.low, found.high], [row, row], color=colour)
        axes.margins(x=0.1)
        if paper.ratio and axes.dataLim.x1 > 5 * axes.dataLim.x0:
            axes.set_xscale("log")
            figure.plain_ticks(axes.xaxis)
        left, right = axes.get_xlim()
        for row, claim in enumerate(comparisons.values()):
            if claim and claim.low < right and claim.high > left:
                axes.fill_between(
                    [max(claim.low, left), min(claim.high, right)],
                    row - 0.4,
                    row + 0.4,
                    color=PASSING_COLOUR,
                    alpha=0.2,
                    linewidth=0,
                )
        axes.set(xlim=(left, right), ylim=(len(comparisons) - 0.5, -0.5))
        axes.set_yticks(range(len(labels)), labels)
        return figure.svg(drawing)


def _section(paper: Paper, result: Result | None, image: str) -> str:
    """Returns what the page says about one paper."""
    texts = [
        *('**Not tried:** "{}" {}'.format(*untried) for untried in paper.untried),
        "**Task:** " + paper.task,
    ]
    if paper.limits:
        texts.append("**Limits:** " + paper.limits)
    parts = [
        "## " + paper.method,
        paper.source,
        *(
            textwrap.fill(text, 110, break_on_hyphens=False, break_long_words=False)
            for text in texts
        ),
        _comparisons_table(paper, result),
    ]
    origin = f"`{paper.name}` runs [this sweep](../experiments/{paper.sweep})"
    if result:
        parts += [
            f"![{paper.method}: intervals, over the ranges that the criteria accept]({image})",
            _arms_table(paper, result["arms"]),
        ]
        seeds = len(result["seeds"])
        origin += f", with {seeds} seeds" if seeds > 1 else ", with 1 seed"
        origin += "".join(f" and `{flag}`" for flag in result["overrides"])
    return "\n\n".join([*parts, origin + "."])


def files(results: Mapping[str, Result]) -> dict[str, str]:
    """Returns the page and its figures by path. Papers without results are shown as not run."""
    written = {}
    rows = []
    sections = []
    for paper in PAPERS:
        result, image = results.get(paper.name), f"figures/papers_{paper.name}.svg"
        if result:
            written["docs/" + image] = _figure(paper, result)
        link = f"[{paper.method}]({_anchor(paper.method)})"
        rows += [[link, claim, "", "not tried"] for claim, _ in paper.untried]
        rows += [
            [link, claim.statement, paper.kind, said]
            for claim, said in zip(paper.claims, verdicts(paper, result), strict=True)
        ]
        sections.append(_section(paper, result, image))
    machines = " or ".join(sorted({result["machine"] for result in results.values()}))
    written["docs/reproductions.md"] = TEMPLATE.read_text(encoding="utf-8").format(
        machines=f"They ran on an {machines}.\n" if machines else "",
        verdicts=_table(["paper", "claim", "task", "verdict"], rows),
        sections="\n\n".join(sections),
    )
    return written
