"""Prints the tables of tests.peers.link_speed.benchmark, and draws its figure.

    python3 -m tests.peers.link_speed.report RESULTS [--figure=FILE.svg]

It reads only the results file, and needs no torch. The figure needs matplotlib, and is refused if
the times of one worker show that the machine was not quiet.
"""

import argparse
import sys
from pathlib import Path

from tests.peers.link_speed import drawing, tables
from tests.peers.link_speed.results import ALONE, Results

# One worker's slowest run over its fastest, in scaled time per step. It is 1.07 in results.jsonl.
_MOST_UNSTEADINESS = 1.15
_LEGEND = """\
A link is named by the steps in which it sends the float32 model. A figure is the mean over the
seeds ± their standard deviation. < or > marks a bound: a seed's loss lay outside those of one
worker's runs. The speed-up is the worth of a step, in steps of one worker, over the relative time,
which includes the start and the final average. The predicted step is one worker's step over the
goodput that auto has printed last."""
_SECTIONS = {
    "Speed-up over one worker": tables.speedup_table,
    "Summary": tables.summary_table,
    "All cells": tables.cell_table,
    "What auto has predicted": tables.prediction_table,
    "What auto has chosen": tables.choice_table,
    "One worker": tables.one_worker_table,
    "torchft's settings, with the first seed": tables.torchft_table,
    "Settings": tables.settings_table,
    "Setup": tables.setup_table,
    "Failed runs": tables.failure_table,
}


def disturbance(results: Results) -> str:
    """Says if one worker's steps, which all do the same work, have taken unequal times."""
    steps_ms = [1e3 * outcome.step_seconds for outcome in results.select(arm=ALONE).values()]
    if not steps_ms or max(steps_ms) <= _MOST_UNSTEADINESS * min(steps_ms):
        return ""
    return (
        f"The machine was not quiet: one worker's step took between {min(steps_ms):.1f} and "
        f"{max(steps_ms):.1f} ms. The times and speed-ups do not compare the systems."
    )


def as_markdown(results: Results) -> str:
    sections = [_LEGEND]
    if warning := disturbance(results):
        sections.insert(0, f"**{warning}**")
    for title, make_table in _SECTIONS.items():
        if table := make_table(results):
            sections.append(f"## {title}\n\n{table}")
    return "\n\n".join(sections)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("results", type=Path)
    parser.add_argument("--figure", type=Path, help="the SVG file to draw")
    args = parser.parse_args()
    results = Results(args.results)
    if not results.setup:
        sys.exit(f"{args.results} has no results")
    print(as_markdown(results))
    if args.figure:
        if warning := disturbance(results):
            sys.exit(f"{args.figure} is not drawn. {warning}")
        args.figure.write_text(drawing.draw(results))


if __name__ == "__main__":
    main()
