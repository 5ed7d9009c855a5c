"""Methods that look at single messages, at numbers of examples and at a second gradient."""

import starling
import torch

generator = torch.Generator().manual_seed(0)
INPUTS = torch.randn(10, 3, generator=generator, dtype=torch.float64)
LABELS = torch.arange(10) % 2
GROUPS = [0] * 4 + [1] * 3 + [2] * 2 + [3]
data = torch.utils.data.TensorDataset(INPUTS, LABELS)


def net(dropout=0.0):
    layers = torch.nn.Linear(3, 4), torch.nn.BatchNorm1d(4), torch.nn.Dropout(dropout)
    return torch.nn.Sequential(*layers, torch.nn.Tanh(), torch.nn.Linear(4, 2)).double()


class Sam(starling.Algorithm):
    needs_topology, vectors = False, 0

    def __init__(self, rho):
        self.rho = rho

    def step(self, w):
        w.update(w.gradient_at(w.x + self.rho * w.g / (w.g.norm() + 1e-12)))


class SamePoint(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        assert torch.equal(w.gradient_at(w.x), w.g)
        w.update()
        self.mix(w.x)


class Plain(SamePoint):
    def step(self, w):
        w.update()
        self.mix(w.x)


class FromMessages(starling.Algorithm):
    """Is Plain, and remembers each sender's last message."""

    gathers = True

    def start(self, w):
        self.gather, self.last = w.gatherer(), {}

    def step(self, w):
        w.update()
        messages = self.gather(w.x)
        assert torch.equal(messages.values[messages.senders.index(w.rank)], w.x)
        self.last.update(zip(messages.senders, messages.values, strict=True))
        w.x.copy_(messages.weights @ messages.values)


class FromLastMessages(FromMessages):
    def step(self, w):
        super().step(w)
        w.x.copy_(torch.stack([self.last[rank] for rank in sorted(self.last)]).mean(0))


class Counts(starling.Algorithm):
    """Moves the parameters to the mean of the ranks, weighted by examples."""

    needs_topology = False

    def start(self, w):
        self.average = w.averager(w.examples)

    def step(self, w):
        self.average(w.x.fill_(w.rank))
