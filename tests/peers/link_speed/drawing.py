"""Draws the speed-up over one worker against the speed of the link."""

from typing import Any

from experiments.output import figure
from tests.peers.link_speed import speedups
from tests.peers.link_speed.results import AUTO, CLUSTER, LABELS, LINKS, SITES, Results

_TITLES = {CLUSTER: "Two nodes in one job", SITES: "Two sites"}
_MARKERS = "o<sD^vPX"
_SHIFT = 0.025  # between systems, where links are 1 apart, so that error bars do not hide others


def _draw_system(axes: Any, results: Results, layout: str, arm: str) -> None:
    measured = [one for one in LABELS if results.select(arm=one)]
    if arm not in measured:
        return
    index = measured.index(arm)
    links = [link for link in LINKS if link.layout == layout]
    shift = _SHIFT * (index - len(measured) // 2)
    cells = {
        position + shift: scores
        for position, link in enumerate(links)
        if (scores := speedups.cell_scores(results, arm, link))
    }
    if not cells:
        return
    spreads = [speedups.speedup_of(scores) for scores in cells.values()]
    axes.errorbar(
        list(cells),
        [spread.mean for spread in spreads],
        [spread.deviation for spread in spreads],
        label=LABELS[arm],
        color=figure.COLOURS[index],
        marker=_MARKERS[index],
        markersize=4,
        capsize=2,
        linewidth=2.4 if arm == AUTO else 1.2,
        zorder=3 if arm == AUTO else 2,
    )
    for (position, scores), spread in zip(cells.items(), spreads, strict=True):
        if bound := speedups.bound_of(scores):
            axes.annotate(bound, (position, spread.mean), (-11, -3), textcoords="offset points")


def _draw_panel(axes: Any, results: Results, layout: str) -> None:
    labels = [link.speed_label for link in LINKS if link.layout == layout]
    axes.axhline(1, color="black", linestyle="--", linewidth=0.8, label="one worker")
    for arm in LABELS:
        _draw_system(axes, results, layout, arm)
    axes.set_title(_TITLES[layout], fontsize="medium")
    axes.set_xticks(range(len(labels)), labels)
    axes.set_xlim(-0.4, len(labels) - 0.6)
    axes.grid(axis="y")


def draw(results: Results) -> str:
    """Returns an SVG with a panel for each layout. Error bars are deviations over the seeds."""
    with figure.canvas(7.5, 4.2, bottom=0.55, top=1.0) as drawing:
        widths = [sum(link.layout == layout for link in LINKS) for layout in _TITLES]
        panels = drawing.subplots(1, 2, sharey=True, width_ratios=widths)
        drawing.subplots_adjust(wspace=0.06)
        legend = {}
        for axes, layout in zip(panels, _TITLES, strict=True):
            _draw_panel(axes, results, layout)
            handles, labels = axes.get_legend_handles_labels()
            legend.update(zip(labels, handles, strict=True))
        panels[0].set_ylim(bottom=0)
        panels[0].set_ylabel("speed-up over one worker, in time to a loss")
        drawing.supxlabel("steps in which the link sends the float32 model", fontsize="medium")
        drawing.legend(legend.values(), legend.keys(), loc="upper center", ncols=3)
        return figure.svg(drawing)
