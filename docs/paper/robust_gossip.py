"""Compares gossip with two robust rules under attack and skew. See docs/paper_experiments.md."""

import argparse
import json
from pathlib import Path

import numpy
import starling
import torch

USERS, CLASSES, FEATURES = 12, 6, 20


def write_example_data(file: Path) -> None:
    """Writes Gaussian classes in LEAF's format. Two classes make up 80 % of each user's data."""
    random = numpy.random.default_rng(0)
    centers = 0.7 * random.normal(size=(CLASSES, FEATURES))
    data = {}
    for user in range(USERS):
        shares = numpy.roll([0.4, 0.4, 0.05, 0.05, 0.05, 0.05], user)
        y = random.choice(CLASSES, size=random.integers(200, 600), p=shares)
        x = centers[y] + random.normal(size=(len(y), FEATURES))
        data[f"user_{user}"] = {"x": x.round(3).tolist(), "y": y.tolist()}
    file.write_text(json.dumps({"users": list(data), "user_data": data}))


def macro_f1(outputs: torch.Tensor, targets: torch.Tensor) -> float:
    """Returns the mean of the F1 scores of the classes that occur."""
    predicted, scores = outputs.argmax(1), []
    for label in targets.unique():
        said, true = predicted == label, targets == label
        scores.append(2 * (said & true).sum() / (said.sum() + true.sum()))
    return float(sum(scores) / len(scores))


def compare(data: Path, seeds: int) -> starling.Sweep:
    task = {
        "workers": USERS,
        "topology": "exponential",
        "dataset": {"name": "leaf", "config": {"path": data}},
        "model": {"name": "mlp", "config": {"hidden": [32]}},
        "optimizer": {"name": "sgd", "config": {"lr": 0.1}},
        "mixing": {"every_steps": 5},
        "conditions": {"byzantine_workers": 0, "attack": "SIGN_FLIP"},
        "metric": [{"name": "macro_F1", "file": __file__, "function": "macro_f1"}],
        "train": {
            "local_batch_size": 32,
            "max_steps": 100,
            "eval_every_steps": 10,
            "validate_at_ends": True,
            "evaluate_each_worker": True,
        },
    }
    return starling.sweep(
        task,
        arms={
            "Gossip": {"algorithm": {"name": "gossip", "config": {"order": "ATC"}}},
            "Trimmed mean": {"algorithm": starling.methods.TrimmedMean(f=2)},
            "Clipped gossip": {"algorithm": starling.methods.ClippedGossip(tau=0.5)},
        },
        axes={"conditions.byzantine_workers": [0, 2], "partition": ["iid", "natural"]},
        seeds=seeds,
        metric="worker_macro_F1_mean",
        sweep_dir="robust_gossip",
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", type=Path, help="a file or folder of LEAF; by default made up")
    parser.add_argument("--seeds", type=int, default=5)
    options = parser.parse_args()
    if options.data is None:
        options.data = Path("users.json")
        write_example_data(options.data)
    sweep = compare(options.data.resolve(), options.seeds)
    sweep.plot("validation/worker_macro_F1_mean").save("f1.pdf")
