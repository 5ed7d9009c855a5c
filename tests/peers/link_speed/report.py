"""Prints the tables of tests.peers.link_speed.benchmark, and draws its figure.

    python3 -m tests.peers.link_speed.report RESULTS [--figure=FILE.svg]

It reads only the results file, and needs no torch. The figure needs matplotlib.
"""

import argparse
import sys
from pathlib import Path

from tests.peers.link_speed import drawing, tables
from tests.peers.link_speed.results import Results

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


def as_markdown(results: Results) -> str:
    sections = [_LEGEND]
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
        args.figure.write_text(drawing.draw(results))


if __name__ == "__main__":
    main()
