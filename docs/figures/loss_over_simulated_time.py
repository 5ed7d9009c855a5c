#!/usr/bin/env python3
"""Trains on simulated clusters and draws training loss over simulated seconds, beside this file.

The config is experiments/configs/simulated_clusters.textproto, which has one arm per cluster and
algorithm, `<cluster>_<algorithm>`.

    docs/figures/loss_over_simulated_time.py [--run_dir=DIR]      # where runs stay, to go on with
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.realpath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, ROOT)  # This runs as a plain script.

from experiments.output import figure
from tools import debian_python

CONFIG = os.path.join(ROOT, "experiments", "configs", "simulated_clusters.textproto")
FIGURE = os.path.join(HERE, "loss_over_simulated_time.svg")
CLUSTERS = {"fast": "4 A100 per node, InfiniBand", "slow": "gigabit Ethernet"}
ALGORITHMS = {"allreduce": ("All-Reduce", "#444444"), "exp": ("Exp", "#1f77b4"),
              "aer": ("AER", "#d62728")}


def losses(directory):
    """Returns (simulated seconds, training loss) of a run."""
    with open(os.path.join(directory, "metrics.jsonl"), encoding="utf-8") as file:
        records = [json.loads(line) for line in file]
    return [(record["time/sim_seconds"], record["train/loss"]) for record in records
            if "train/loss" in record]


def draw(run):
    """Writes the figure of a run's arms: a panel per cluster, with a logarithmic loss axis."""
    with figure.canvas(8, 3.2, top=0.35) as drawing:
        panels = drawing.subplots(1, len(CLUSTERS), sharey=True)
        for axes, (cluster, title) in zip(panels, CLUSTERS.items()):
            for name, (label, colour) in ALGORITHMS.items():
                seconds, loss = zip(*losses(os.path.join(run, "%s_%s" % (cluster, name))))
                axes.plot(seconds, loss, color=colour, label="%s, %.0f s" % (label, seconds[-1]))
            axes.set(title=title, xlabel="simulated seconds", yscale="log")
            axes.legend()
        panels[0].set_ylabel("training loss")
        figure.plain_ticks(panels[0].yaxis, (0.2, 0.3, 0.5, 0.7, 1, 1.5, 2))
        text = figure.svg(drawing)
    with open(FIGURE, "w", encoding="utf-8") as file:
        file.write(text)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--run_dir", help="where the runs are kept; else they are thrown away")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        run = options.run_dir or os.path.join(scratch, "run")
        subprocess.run([os.path.join(ROOT, "starling"), "train", "--resume", "--config=" + CONFIG,
                        "--run_dir=" + run], check=True)
        draw(run)


if __name__ == "__main__":
    debian_python.use_docs_packages()
    main()
