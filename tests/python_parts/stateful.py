"""Parts that keep state outside w.state, or only seem to."""

import collections
import dataclasses
import itertools
import logging
import random
import threading
import types

import numpy
import starling
import torch


class Gossip(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()
        self.make(w)

    def make(self, w):
        pass

    def direction(self, w):
        return w.g

    def step(self, w):
        w.update(self.direction(w).clone())
        self.mix(w.x)


class Tensors(Gossip):
    def __init__(self):
        self.count = torch.zeros((), dtype=torch.int64)
        self.grown = torch.empty(0, dtype=torch.float64)

    def make(self, w):
        self.momentum, self.last = torch.zeros_like(w.x), torch.zeros_like(w.x)
        self.views = w.tensors(self.momentum)
        self.first = w.x.clone()

    def direction(self, w):
        self.count += 1
        for view in self.views.values():
            view.mul_(0.5)
        self.momentum += w.g + 0.1 * self.last + 0.1 * (w.x - self.first) + 0.01 * self.grown.sum()
        self.last.data = w.g.clone()
        self.grown.resize_(w.step + 1)[-1] = w.g.sum()
        return self.momentum / self.count


class Arrays(Gossip):
    def make(self, w):
        self.sums = numpy.zeros((2, len(w.x)), order="F")
        self.row, self.box, self.x = self.sums[1], {}, w.x.numpy()

    def direction(self, w):
        self.row += w.g.numpy()
        self.box.setdefault("late", numpy.ones(3, dtype=numpy.float32))[1:] *= 0.9
        self.box["scalar"] = self.box.get("scalar", numpy.float32(1)) * numpy.float32(0.9)
        factor = float(self.box["late"].sum() * self.box["scalar"])
        return torch.from_numpy(0.1 * factor * self.sums.sum(0) + 0.1 * self.x).to(w.x.dtype)


Pair = collections.namedtuple("Pair", "step gradient")


class Containers(Gossip):
    def __init__(self):
        self.history, self.seen = [], set()
        self.recent = collections.deque(maxlen=3)
        self.counts = collections.defaultdict(int)

    def direction(self, w):
        self.history.append(float(w.g.sum()))
        self.recent.append(Pair(w.step, w.g.clone()))
        self.counts[w.step % 2, "key"] += 1
        self.seen.add(w.step)
        mean = sum(pair.gradient for pair in self.recent) / self.counts[0, "key"]
        return mean / len(self.seen) + 0.01 * sum(self.history)


@dataclasses.dataclass(slots=True)
class Average:
    value: object = 0.0
    inner: object = None


class Helpers(Gossip):
    def make(self, w):
        self.outer = types.SimpleNamespace(average=Average())
        calls = 0

        def count():
            nonlocal calls
            calls += 1
            return calls

        self.count = count

    def direction(self, w):
        average = self.outer.average
        if average.inner is None:  # a new object, with a cycle and with views
            total = torch.zeros_like(w.x)
            average.inner = Average((total, total[:3], w.x[:3]), average)
        total, head, parameters = average.inner.value
        head += 0.1 * parameters
        average.inner.inner.value = 0.5 * average.value + w.g
        return (average.value + total) / self.count()


class Generators(Gossip):
    def make(self, w):
        self.torch, self.python = torch.Generator().manual_seed(1), random.Random(2)
        self.numpy = [numpy.random.default_rng(3), numpy.random.RandomState(4)]

    def direction(self, w):
        if w.step == 1:
            self.numpy.append(numpy.random.default_rng(5))
        draws = float(torch.rand((), generator=self.torch)) + self.python.random()
        return w.g * (draws + sum(generator.random() for generator in self.numpy)) / 5


class TorchOptimizer(Gossip):
    def make(self, w):
        self.parameter = torch.nn.Parameter(w.x)
        self.adam = torch.optim.Adam([self.parameter], lr=0.01)
        self.schedule = torch.optim.lr_scheduler.ExponentialLR(self.adam, 0.9)

    def direction(self, w):
        self.parameter.grad = w.g
        self.adam.step()
        self.schedule.step()
        return w.g


SAVED = (Tensors, Arrays, Containers, Helpers, Generators, TorchOptimizer)


class Everything(Gossip):
    def make(self, w):
        self.parts = [kind() for kind in SAVED]
        for part in self.parts:
            part.make(w)

    def direction(self, w):
        return sum(part.direction(w) for part in self.parts) / len(self.parts)


class Scratch(Gossip):
    """Equals Gossip. Nothing that it changes is state."""

    ones = {}
    log = []
    calls = 0

    def make(self, w):
        self.buffer, self.zeros = torch.empty_like(w.x), torch.zeros_like(w.x)
        self.lock, self.logger = threading.Lock(), logging.getLogger("scratch")

    def direction(self, w):
        self.log.append(w.step)
        type(self).calls += 1
        key = len(w.x), w.x.dtype
        if key not in self.ones:
            self.ones[key] = torch.ones_like(w.x)
        with self.lock:
            return torch.addcmul(self.zeros, w.g, self.ones[key], out=self.buffer)


class CachesCode(Gossip):
    def make(self, w):
        self.rules = {}

    def direction(self, w):
        return self.rules.setdefault("rule", lambda g: g)(w.g)


class Counts(Gossip):
    def make(self, w):
        self.steps = itertools.count(1)

    def direction(self, w):
        return w.g / next(self.steps)


class Yields(Counts):
    def make(self, w):
        self.steps = (2 ** (i % 8) for i in range(10_000))


class ByStep(Gossip):
    def direction(self, w):
        return w.g / (w.step + 1)


class ByPower(Gossip):
    def direction(self, w):
        return w.g / 2 ** (w.step % 8)


class CountsLate(Counts):
    def direction(self, w):
        return w.g if w.dry_run or w.step < 4 else super().direction(w)


class InClass(Gossip):
    momenta = {}

    def make(self, w):
        self.momenta[w.rank] = torch.zeros_like(w.x)

    def direction(self, w):
        return self.momenta[w.rank].lerp_(w.g, 0.5)


class InAttribute(InClass):
    def __init__(self):
        self.momenta = {}


class ListInClass(Gossip):
    history = []

    def make(self, w):
        self.history.clear()

    def direction(self, w):
        self.history.append(w.step)
        return w.g / len(self.history)


class CachingCompressor(starling.Compressor):
    def __init__(self):
        self.buffers, self.statistics = {}, collections.Counter()

    def encode(self, values, random):
        self.statistics["calls"] += 1
        key = values.shape, values.dtype
        return self.buffers.setdefault(key, torch.empty_like(values)).copy_(values)

    def decode(self, parts, shape, random):
        return parts[0]


class WarmsUp(CachingCompressor):
    def encode(self, values, random):
        self.statistics["calls"] += 1
        return values if self.statistics["calls"] < 1000 else values.sign()


class KeepsResidual(CachingCompressor):
    def encode(self, values, random):
        left = self.buffers.setdefault(values.shape, torch.zeros_like(values)).add_(values)
        sent = left.round()
        left -= sent
        return sent


class KeepsMaximum(CachingCompressor):
    def encode(self, values, random):
        largest = self.buffers["max"] = max(self.buffers.get("max", 1), float(values.abs().max()))
        return (values / largest * 8).round() * largest / 8
