"""Prints and draws the results of loss_over_time.py."""

import math
from statistics import fmean
from typing import Any

import numpy as np

from experiments.output import figure
from tests.peers.payoff.scores import spread

Json = dict[str, Any]
_BUDGET_TOLERANCE = 0.03


def _mean(arm: Json, field: str) -> float:
    return fmean(run[field] for run in arm["runs"])


def print_table(results: Json) -> None:
    budget = results["budget_seconds"]
    print(f"time: the shortest and the longest run, over the budget of {budget:.1f} s.")
    print("sd: over the seeds. cores: the arm's processor time over its wall time.")
    print(f"{'arm':31}    loss      sd steps      time cores")
    for arm in results["arms"]:
        losses = [run["loss"] for run in arm["runs"]]
        times = [run["seconds"] / budget for run in arm["runs"]]
        cores = _mean(arm, "processor_seconds") / _mean(arm, "seconds")
        is_on_budget = all(abs(time - 1) <= _BUDGET_TOLERANCE for time in times)
        note = "" if is_on_budget else "  (off the budget)"
        print(
            f"{arm['label']:31} {fmean(losses):7.4f} {spread(losses):7.4f} {arm['steps']:5} "
            f"{min(times):.2f}-{max(times):.2f} {cores:5.2f}{note}"
        )


def _best_of_each_family(arms: list[Json]) -> list[Json]:
    def final_loss(arm: Json) -> float:
        loss = _mean(arm, "loss")
        return math.inf if math.isnan(loss) else loss

    families = {}
    for arm in arms:
        families.setdefault(arm["family"], []).append(arm)
    return [min(members, key=final_loss) for members in families.values()]


def _resampled_losses(arm: Json, progress: np.ndarray) -> np.ndarray:
    """Returns each seed's losses at the given shares of its run's time."""
    rows = []
    for run in arm["runs"]:
        seconds, losses = np.transpose(run["curve"])
        rows.append(np.interp(progress * run["seconds"], seconds, losses))
    return np.array(rows)


def draw(results: Json) -> str:
    """Returns an SVG of the mean loss over time, in a band from the best to the worst seed."""
    arms = _best_of_each_family(results["arms"])
    progress = np.linspace(0, 1, 97)
    with figure.canvas(8, 3.6, right=3) as drawing:
        axes = drawing.add_subplot(
            xlabel="wall time, in steps of one site alone", ylabel="test loss"
        )
        for arm, colour in zip(arms, figure.COLOURS, strict=False):
            times = progress * _mean(arm, "seconds") / results["step_seconds"]
            losses = _resampled_losses(arm, progress)
            label = f"{arm['label']}: {_mean(arm, 'loss'):.3f}"
            style = "--" if arm["family"] == "alone" else "-"
            axes.plot(times, losses.mean(0), style, color=colour, label=label)
            axes.fill_between(times, losses.min(0), losses.max(0), facecolor=colour, alpha=0.15)
        final_losses = [_mean(arm, "loss") for arm in arms]
        axes.set_ylim(np.nanmin(final_losses) - 0.05, np.nanmax(final_losses) + 0.3)
        axes.set_xlim(left=0)
        axes.grid(axis="y")
        axes.legend(loc="upper left", bbox_to_anchor=(1, 1))
        return figure.svg(drawing)
