"""A task with rare classes, metrics for it, and a method that logs."""

import starling
import torch

generator = torch.Generator().manual_seed(0)
LABELS = torch.tensor([0, 0, 0, 0, 1, 1, 2] * 13)
INPUTS = torch.randn(91, 3, generator=generator, dtype=torch.float64) + torch.eye(3)[LABELS]
data = torch.utils.data.TensorDataset(INPUTS, LABELS)
PARTS = [slice(0, 14), slice(14, 35), slice(35, 63), slice(63, 91)]


def part(worker):
    return torch.utils.data.TensorDataset(INPUTS[PARTS[worker]], LABELS[PARTS[worker]])


def net():
    layers = torch.nn.Linear(3, 4), torch.nn.Tanh(), torch.nn.Linear(4, 3)
    return torch.nn.Sequential(*layers).double()


def doubling_loss(net, x, y):
    return torch.nn.functional.cross_entropy(net(2 * x), y)


def twice(net, x, y):
    return doubling_loss(net, x, y) + doubling_loss(net, -x, y)


def macro_f1(outputs, targets):
    classes = outputs.size(1)
    pairs = targets * classes + outputs.argmax(1)
    confusion = pairs.bincount(minlength=classes**2).view(classes, classes).double()
    return (2 * confusion.diag() / (confusion.sum(0) + confusion.sum(1))).nan_to_num().mean()


def errors(outputs, targets):
    return (outputs.argmax(1) != targets).sum()


def in_order(outputs, targets):
    return torch.equal(targets, LABELS)


def broken(outputs, targets):
    return outputs.missing


def per_class(outputs, targets):
    return outputs.mean(0)


class Logging(starling.Algorithm):
    def start(self, w):
        self.mix = w.mixer()

    def step(self, w):
        w.log("rank", w.rank)
        w.log("loss", w.g.norm())
        if w.rank == 2 and w.step < 5:
            w.log("early", w.step)
        w.update()
        self.mix(w.x)
