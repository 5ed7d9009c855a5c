"""An algorithm whose state lies in attributes of many kinds."""

import collections
import random

import numpy
import starling
import torch


class Remembering(starling.Algorithm):
    """Steps along a noisy average of its last gradients, with a decaying rate."""

    def __init__(self, length):
        self.recent, self.counts = collections.deque(maxlen=length), {}

    def start(self, w):
        self.mix, self.noise = w.mixer(), random.Random(w.rank)
        self.average, self.norms = torch.zeros_like(w.x), numpy.zeros(2)

    def step(self, w):
        self.recent.append(w.g.clone())
        self.counts["steps"] = self.counts.get("steps", 0) + 1
        self.norms[w.step % 2] += float(w.g.abs().max())
        self.average.lerp_(sum(self.recent) / len(self.recent), 0.5)
        rate = (1 + self.noise.random()) / (self.counts["steps"] + self.norms.sum()) ** 0.5
        w.update(self.average * float(rate))
        self.mix(w.x)
