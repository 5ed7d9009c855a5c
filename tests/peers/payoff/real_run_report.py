"""Turns the losses of real_run.py into speed-ups, and draws them."""

import math
from typing import Any, NamedTuple

import numpy as np
from numpy.polynomial import Polynomial

from experiments.output import figure

Json = dict[str, Any]
_GROUP_HEIGHT = 0.8  # of the bars of one setting, where settings are 1 apart


class Speedup(NamedTuple):
    """One site's time for a loss, over the time that two sites have taken for it."""

    value: float
    bound: str = ""  # "above" or "below", if the loss lies outside those of one site

    def __str__(self) -> str:
        return f"{self.bound} {self.value:.2f}".strip()


def _runs_around(loss: float, alone: list[Json]) -> list[Json]:
    """Returns the run of the nearest loss, and its neighbours in length."""
    runs = sorted(alone, key=lambda row: row["steps"])
    nearest = min(range(len(runs)), key=lambda index: abs(runs[index]["loss"] - loss))
    first = max(0, min(nearest - 1, len(runs) - 3))
    return runs[first : first + 3]


def speedup_of(result: Json, alone: list[Json]) -> Speedup:
    """Interpolates the logarithm of one site's steps by a parabola in the loss."""
    loss = result["loss"]
    steps_in_same_time = result["seconds"] / result["step_seconds_alone"]
    shortest, *_, longest = sorted(alone, key=lambda row: row["steps"])
    if loss < longest["loss"]:
        return Speedup(longest["steps"] / steps_in_same_time, "above")
    if not loss <= shortest["loss"]:
        return Speedup(shortest["steps"] / steps_in_same_time, "below")
    nearest = _runs_around(loss, alone)
    losses = [row["loss"] for row in nearest]
    log_steps = [math.log(row["steps"]) for row in nearest]
    curve = Polynomial.fit(losses, log_steps, len(nearest) - 1)
    return Speedup(math.exp(curve(loss)) / steps_in_same_time)


def draw(speedups: dict[str, dict[str, Speedup]]) -> str:
    """Takes the speed-ups by method and setting, and returns an SVG with a bar for each."""
    settings = list(next(iter(speedups.values())))
    positions = np.arange(len(settings))
    bar_height = _GROUP_HEIGHT / len(speedups)
    with figure.canvas(7.5, 1 + 0.65 * len(settings), left=1.5, top=0.4) as drawing:
        axes = drawing.add_subplot(xlabel="speed-up of two sites over one, in wall time to a loss")
        for index, (method, by_setting) in enumerate(speedups.items()):
            offset = (index + 0.5) * bar_height - _GROUP_HEIGHT / 2
            values = [speedup.value for speedup in by_setting.values()]
            colour = figure.COLOURS[index % len(figure.COLOURS)]
            bars = axes.barh(positions + offset, values, bar_height, color=colour, label=method)
            axes.bar_label(bars, [*map(str, by_setting.values())], padding=3)
        axes.axvline(1, color="black", linestyle="--", linewidth=1, label="one site")
        axes.set_yticks(positions, settings)
        axes.invert_yaxis()
        axes.set_xlim(0, 2)
        axes.legend(loc="lower center", bbox_to_anchor=(0.4, 1), ncols=len(speedups) + 1)
        return figure.svg(drawing)
