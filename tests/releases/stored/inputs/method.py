"""An algorithm with state of its own, a topology and a compressor."""

import numpy
import starling
import torch


class Smoothed(starling.Algorithm):
    """Steps along an average of past gradients, which it mixes too."""

    vectors = 2

    def __init__(self, beta):
        self.beta = beta

    def start(self, w):
        self.sum, self.weight = w.state("sum"), w.state("weight", scalar=True)
        self.mix_x, self.mix_sum = w.mixer(), w.mixer()

    def step(self, w):
        self.weight.mul_(self.beta).add_(1)
        self.mix_sum(self.sum.mul_(self.beta).add_(w.g))
        w.update(self.sum / self.weight)
        self.mix_x(w.x)


class Pairs(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):
        own = numpy.eye(workers)
        return [(own + own[numpy.arange(workers) ^ bit]) / 2 for bit in (1, 2)]


class Halves(starling.Compressor):
    def encode(self, values, random):
        return [values.to(torch.bfloat16)]

    def decode(self, parts, shape, random):
        return parts[0].float()
