"""Decentralized Muon (He et al., arXiv 2510.01377), and a sweep that compares it with baselines.

python demuon.py
"""

import dataclasses

import starling
import torch


def orthogonalized(matrix: torch.Tensor, iterations: int = 5) -> torch.Tensor:
    """Approximates U V^T of the matrix's SVD, with Muon's Newton-Schulz polynomial."""
    if matrix.shape[0] > matrix.shape[1]:
        return orthogonalized(matrix.T, iterations).T
    result = matrix / (matrix.norm() + 1e-7)
    for _ in range(iterations):
        gram = result @ result.T
        result = 3.4445 * result + (2.0315 * gram @ gram - 4.775 * gram) @ result
    return result


@dataclasses.dataclass
class DeMuon(starling.Algorithm):
    """Tracks the mean of the workers' momenta, and steps along its orthogonalization."""

    theta: float = 0.2  # the new gradient's weight in the momentum
    vectors = 2

    def start(self, w: starling.Worker) -> None:
        self.momentum = w.state("momentum")
        self.tracker = w.state("tracker")
        self.mix_tracker = w.mixer()
        self.mix_x = w.mixer()

    def step(self, w: starling.Worker) -> None:
        change = self.theta * (w.g - self.momentum)
        self.momentum += change
        self.tracker += change
        w.g.copy_(self.mix_tracker(self.tracker))
        for tensor in w.tensors(w.g).values():
            matrix = torch.atleast_2d(tensor).flatten(1)  # A bias is a single row.
            tensor.copy_(orthogonalized(matrix).reshape(tensor.shape))
        w.update()
        self.mix_x(w.x)


TASK = {
    "workers": 8,
    "model": "mlp",
    "dataset": "synthetic_classification",
    "partition": {"name": "dirichlet", "config": {"alpha": 0.3}},
    "optimizer": {"name": "sgd", "config": {"lr": 0.05}},
    "schedule": "cosine",
    "train": {
        "local_batch_size": 16,
        "max_steps": 60,
        "eval_every_steps": 10,
        "validate_at_ends": True,
        "gradient_norm_examples": 512,
    },
}

if __name__ == "__main__":
    starling.check(DeMuon())
    starling.sweep(
        TASK,
        arms={
            "DeMuon": {"algorithm": DeMuon(theta=0.2)},
            "DSGD": {"algorithm": "gossip"},
            "DSGT": {"algorithm": "gradient_tracking"},
            "All-reduce": {"algorithm": "allreduce"},
        },
        axes={"topology.name": ["ring", "one_peer_exp"]},
        task_axis=["topology.name"],
        tune={"optimizer.config.lr": {"min": 0.02, "max": 2, "log": True}},
        arm_tune={"DeMuon": {"algorithm.config.theta": {"min": 0.05, "max": 1, "log": True}}},
        tune_trials=8,
        tune_extensions=0,  # A theta above 1 has no meaning.
        seeds=3,
        sweep_dir="demuon",
    )
