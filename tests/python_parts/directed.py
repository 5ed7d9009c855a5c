"""Methods that need push-sum's weight, or vectors with periods of their own."""

import dataclasses
import os

import starling


class PushSum(starling.Algorithm):
    """Stochastic gradient push, as in docs/python_methods.md."""

    directed_ok = True

    def start(self, w):
        self.weight = w.weight()
        self.mix_x = w.mixer()
        self.mix_weight = w.mixer(scalar=True)

    def step(self, w):
        w.x *= self.weight
        w.update()
        self.mix_x(w.x)
        w.x /= self.mix_weight(self.weight)


@dataclasses.dataclass
class RareMomentum(starling.Algorithm):
    """Gossip whose momentum is mixed in every `period`-th mixing."""

    period: int = 4
    beta: float = 0.5
    vectors: float = 1.25

    def start(self, w):
        self.momentum = w.state("momentum")
        self.mixings = w.state("mixings", scalar=True)
        self.mix_x = w.mixer()
        self.mix_momentum = w.mixer()
        if w.dry_run and "DRY_RUNS" in os.environ:
            with open(os.environ["DRY_RUNS"], "a") as file:
                file.write(".")

    def step(self, w):
        assert isinstance(self.period, int)
        w.update(self.momentum.lerp_(w.g, 1 - self.beta))
        self.mix_x(w.x)
        self.mixings += w.mixes
        if w.mixes and self.mixings % self.period == 0:
            self.mix_momentum(self.momentum)
