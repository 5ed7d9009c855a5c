"""An algorithm, a topology and a compressor in Python. docs/python_methods.md explains them.

Run as a script, this file checks the three and sweeps over them on a simulated network.
"""

import dataclasses
from collections.abc import Sequence

import numpy
import starling
import torch


@dataclasses.dataclass
class Tracking(starling.Algorithm):
    """Gradient tracking with momentum: y follows the mean of all workers' momenta."""

    beta: float = 0.9
    vectors = 2

    def start(self, w: starling.Worker) -> None:
        self.y, self.m = w.state("y"), w.state("m")
        self.mix_x, self.mix_y = w.mixer(), w.mixer()

    def step(self, w: starling.Worker) -> None:
        change = (1 - self.beta) * (w.g - self.m)
        self.m += change
        self.y += change
        w.update(self.mix_y(self.y))
        self.mix_x(w.x)


class Hops(starling.Topology):
    """Each worker averages with its next neighbour, and then with the one after that."""

    def matrices(self, workers: int, workers_per_node: int, seed: int) -> list[numpy.ndarray]:
        own = numpy.eye(workers)
        return [(own + numpy.roll(own, hop, axis=1)) / 2 for hop in (1, 2)]


class ScaledSign(starling.Compressor):
    """Sends a byte per entry, and their mean magnitude."""

    def encode(self, values: torch.Tensor, random: starling.Generators) -> list[torch.Tensor]:
        return [values >= 0, values.abs().mean()]

    def decode(
        self, parts: Sequence[torch.Tensor], shape: torch.Size, random: starling.Generators
    ) -> torch.Tensor:
        positive, scale = parts
        return torch.where(positive, scale, -scale)


TASK = {
    "workers": 4,
    "workers_per_node": 1,
    "backend": {"name": "sim", "config": {"cluster": "laptop", "compute_ms": 10}},
    "model": "mlp",
    "dataset": "synthetic_classification",
    "optimizer": {"name": "sgd", "config": {"lr": 0.05}},
    "train": {"local_batch_size": 16, "max_steps": 40},
}

if __name__ == "__main__":
    for part in Tracking(), Hops(), ScaledSign():
        starling.check(part)
    arms: dict[str, dict] = {
        "tracking": {"algorithm": Tracking(beta=0.5), "topology": Hops()},
        "signs": {"algorithm": "allreduce", "mixing.compressor": ScaledSign()},
    }
    sweep = starling.sweep(TASK, arms=arms, seeds=1, quiet=True)
    for arm, run_id in zip(sweep.runs.arm, sweep.runs.run_id, strict=True):
        summary = sweep[run_id].summary
        print(f"{arm}: loss {summary['train_loss']:.3f}, {summary['bytes_sent_per_worker']} bytes")
