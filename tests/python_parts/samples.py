"""A task and parts for the tests. A line with `# here` is the one that an error must name."""

import functools
import os

import numpy
import starling
import torch

# Worker i minimizes sum_k CURVATURE[i, k] (x_k - CENTER[i, k])^2 / 2.
CURVATURE = 0.5 + numpy.random.default_rng(1).random((4, 6))
CENTER = numpy.random.default_rng(2).normal(size=(4, 6))
data = torch.utils.data.TensorDataset(torch.tensor(CURVATURE), torch.tensor(CENTER))


class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(6, dtype=torch.float64))

    def forward(self, curvature, center):
        return (curvature * (self.weight - center) ** 2).sum(-1) / 2


def loss(net, curvature, center):
    return net(curvature, center)


class Overlapped(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def begin(self, w):
        self.mix.begin(w.x)

    def step(self, w):
        self.mix.end()
        w.update()


class Noisy(starling.Algorithm):
    """Writes into the padding, depends on it, and never calls the optimizer."""

    needs_topology = False

    def start(self, w):
        self.mean, self.count = w.averager(), w.state("count", scalar=True)

    def step(self, w):
        self.count += 1
        w.x -= w.lr * w.g / (1 + w.x.norm())
        self.mean(w.x)
        w.x += torch.randn(w.x.shape, generator=w.shared_random) / self.count


class Private(starling.Algorithm):
    """Clips the gradient and adds noise to it, and to its messages."""

    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        noise = 0.01 * torch.randn(2, len(w.x), generator=w.random, dtype=w.x.dtype)
        w.update(w.g / w.g.norm().clamp(min=1) + noise[0])
        self.mix(w.x.add_(noise[1]))


class LikeRing(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):
        return starling.topology("ring", workers)  # the program's own engine


class Pairs(starling.Topology):
    def serves(self, workers, workers_per_node):
        return workers == 1 or workers % 2 == 0

    def matrices(self, workers, workers_per_node, seed):
        pair = numpy.random.permutation(workers) // 2
        together = pair[:, None] == pair
        return [together / together.sum(0)] * 2


class Mask(starling.Compressor):
    """Unbiased."""

    def encode(self, values, random):
        kept = torch.rand(values.shape, generator=random.shared) < 0.5
        return values * kept

    def decode(self, parts, shape, random):
        return 2 * parts[0]


class Forgets(Overlapped):
    """Hides its momentum in an object of C, into which no checkpoint can look."""

    def start(self, w):
        self.mix, self.momentum = w.mixer(), functools.cache(lambda: torch.zeros_like(w.x))

    def step(self, w):
        self.mix.end()
        w.update(self.momentum().lerp_(w.g, 0.5))


class Deadlocks(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        w.update()
        if w.rank == 0:
            self.mix(w.x)


class RaisesLate(Overlapped):
    def step(self, w):
        if not w.dry_run and (w.rank, w.step) == (2, 7):
            raise KeyError("late")  # here
        super().step(w)


class DrawsGlobally(Overlapped):
    def step(self, w):  # here
        w.g += torch.randn_like(w.g)
        super().step(w)


class Assigns(Overlapped):
    def step(self, w):
        self.last = w.g.clone()  # here


class Rebinds(Overlapped):
    def step(self, w):
        w.x = w.x - w.g  # here


class Replaces(Overlapped):
    def step(self, w):  # here
        super().step(w)
        w.x.data = w.x.clone()


class MixesAPart(Overlapped):
    def begin(self, w):
        self.mix.begin(w.x[:3])  # here


class UpdatesEarly(Overlapped):
    def step(self, w):
        w.update()  # here


class UpdatesTwice(Overlapped):
    def step(self, w):
        super().step(w)
        w.update()  # here


class NeverEnds(Overlapped):
    def step(self, w):  # here
        pass


class IgnoresOptimizer(Overlapped):
    def step(self, w):  # here
        self.mix.end()


class LateState(Overlapped):
    def step(self, w):
        w.state("m")  # here


class Leaks(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):  # here
        return [0.9 * numpy.eye(workers)]


class TooLarge(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):  # here
        return [numpy.eye(workers + 1)]


class Unseeded(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):  # here
        share = int.from_bytes(os.urandom(6), "little") / 2**48
        return [share * numpy.eye(workers) + (1 - share) / workers]


class Varies(Mask):
    def encode(self, values, random):  # here
        return values[values > 0]

    def decode(self, parts, shape, random):
        return torch.zeros(shape)


class Rounds(Mask):
    def encode(self, values, random):  # here
        return values + torch.rand_like(values)


class Misshapes(Mask):
    def decode(self, parts, shape, random):  # here
        return parts[0].sum()


class FailsOnZeros(Mask):
    def encode(self, values, random):
        return values * (1 / float(values.norm()))  # here
