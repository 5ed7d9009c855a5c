"""Modules, losses and data sets as people write them. Nothing here knows of Starling."""

import argparse
import copy
import os
import random
import sys
import time

import numpy
import torch
from torch import nn
from torch.ao import quantization
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
from torch.nn import functional as F
from torch.nn.utils.rnn import pack_padded_sequence, pad_sequence
from torch.utils.data import DataLoader, Dataset, IterableDataset, Subset, TensorDataset

WORDS = 9


def seeded(seed):
    return torch.Generator().manual_seed(seed)


def points(count, seed):
    """Sorted by class, so that parts of a batch differ."""
    x = torch.randn(count, 5, generator=seeded(seed))
    x = x[x[:, :3].argmax(1).argsort()]
    return TensorDataset(x, x[:, :3].argmax(1))


def sentences(count, seed):
    lengths = torch.randint(2, 8, (count,), generator=seeded(seed)).tolist()
    return [
        torch.randint(1, WORDS, (n,), generator=seeded(seed + 7 * i)) for i, n in enumerate(lengths)
    ]


def padded(count, seed, ignored=-100):
    rows = sentences(count, seed)
    return TensorDataset(pad_sequence(rows, True), pad_sequence(rows, True, ignored))


def mlp():
    return nn.Sequential(nn.Linear(5, 6), nn.Tanh(), nn.Linear(6, 3))


def bigrams():
    return nn.Sequential(nn.Embedding(WORDS, 4), nn.Linear(4, WORDS))


def cross_entropy(net, *fields):
    return F.cross_entropy(net(*fields[:-1]).flatten(0, -2), fields[-1].flatten())


# Losses with denominators of their own.


def shifted(net, tokens, labels, **options):
    return F.cross_entropy(net(tokens)[:, :-1].transpose(1, 2), labels[:, 1:], **options)


def masked_mean(net, tokens, labels):
    mask = labels >= 0
    return (net(tokens).square().sum(2) * mask).sum() / mask.sum().clamp(min=1)


def normalized(net, tokens, labels):
    weights = (labels >= 0) / (labels >= 0).sum()
    return (net(tokens).square().sum(2) * weights).sum()


def ratio_of_means(net, tokens, labels):
    mask = (labels >= 0).float()
    return (net(tokens).square().sum(2) * mask).mean() / mask.mean()


def over_counted_tokens(net, tokens, labels):
    return shifted(net, tokens, labels, reduction="sum") / (labels[:, 1:] >= 0).sum().item()


def selected(net, tokens, labels):
    return net(tokens)[labels >= 0].square().mean()


def by_sentence(net, tokens, labels):
    pairs = zip(net(tokens), labels, strict=True)
    return sum(F.cross_entropy(logits, row) for logits, row in pairs) / len(tokens)


def regularized(net, tokens, labels):
    return 1e-3 * sum(p.square().sum() for p in net.parameters()) + shifted(net, tokens, labels)


def mostly_padding(count, seed):
    tokens, labels = padded(count, seed).tensors
    labels[2:] = -100
    return TensorDataset(tokens, labels)


def last_ignored(count, seed):
    x, y = points(count, seed).tensors
    return [(x[i], -100 if i == count - 1 else int(y[i])) for i in range(count)]


# Batches with a structure.


def rows(count, seed):
    return [
        {
            "label": int(row[0]) % 3,
            "text": "w" * len(row),
            "segment": [0] * 7,
            "ids": F.pad(row, (0, 7 - len(row))),
            "mask": torch.arange(7) < len(row),
        }
        for row in sentences(count, seed)
    ]


class Pooling(nn.Module):
    def __init__(self):
        super().__init__()
        self.words, self.out = nn.Embedding(WORDS, 4), nn.Linear(4, 3)

    def forward(self, ids, mask, segment=None):
        return self.out(self.words(ids).masked_fill(~mask[..., None], 0).sum(1))


class Reading(Pooling):
    """Takes the whole batch, and tokenizes its text."""

    def forward(self, batch):
        lengths = torch.tensor([len(text) for text in batch["text"]])
        return super().forward(batch["ids"], torch.arange(7) < lengths[:, None])


def pad_batch(examples):
    ids = pad_sequence(examples, True)
    return {"labels": ids.masked_fill(ids == 0, -100), "input_ids": ids}


class Causal(nn.Module):
    """Returns its loss in a dictionary, as the models of Hugging Face do."""

    def __init__(self, dropout=0.0):
        super().__init__()
        self.body = nn.Sequential(*bigrams(), nn.Dropout(dropout))

    def forward(self, input_ids, labels=None, **options):
        loss = None if labels is None else shifted(self.body, input_ids, labels)
        return {"logits": self.body(input_ids), "loss": loss}


class Table(list):
    """Has a column for each feature and one of writers, as a data set of Hugging Face may."""

    column_names = ["label", "writer", *"abcde"]

    def __init__(self, data):
        values = ([int(y), f"w{i % 2}", *x.tolist()] for i, (x, y) in enumerate(data))
        super().__init__(dict(zip(self.column_names, row, strict=True)) for row in values)

    def __getitem__(self, key):
        return [row[key] for row in self] if isinstance(key, str) else super().__getitem__(key)


def pixels(count, seed):
    x, y = points(count, seed).tensors
    return TensorDataset((x * 40 + 128).to(torch.uint8), y.to(torch.int32))


class Wrapping(nn.Linear):
    def forward(self, x):
        return super().forward((x + 200) / 255)  # bytes wrap around


class Packed(Pooling):
    def __init__(self):
        super().__init__()
        self.reader = nn.LSTM(4, 4)

    def forward(self, ids, mask):
        packed = pack_padded_sequence(self.words(ids), mask.sum(1), True, False)
        return self.out(self.reader(packed)[1][0][0])


# State that is more than parameters and buffers.


class Counting(nn.Module):
    """Would show a pass that Starling has made for itself."""

    def __init__(self):
        super().__init__()
        self.inner, self.seen, self.calls = nn.Linear(5, 3), [], torch.zeros(())
        self.noise = numpy.random.default_rng(4)

    def forward(self, x):
        if not self.training:
            return self.inner(x)
        self.seen.append(1)
        self.calls += 1
        return self.inner(x) * (len(self.seen) + self.calls + self.noise.random()) / 4


class ActNorm(nn.Module):
    def __init__(self):
        super().__init__()
        self.shift, self.out = nn.Parameter(torch.zeros(5)), nn.Linear(5, 3)
        self.is_set = False

    def forward(self, x):
        if not self.is_set:
            self.shift.data.copy_(-x.mean(0))
            self.is_set = True
        return self.out(x + self.shift)


def quantized():
    net = nn.Sequential(quantization.QuantStub(), mlp(), quantization.DeQuantStub())
    net.qconfig = quantization.get_default_qat_qconfig("fbgemm")
    return quantization.prepare_qat(net)


class Centering(nn.Linear):
    """One buffer is None until the first pass, and a cache grows."""

    def __init__(self):
        super().__init__(5, 3)
        self.register_buffer("mean", None)
        self.register_buffer("ones", torch.ones(1), persistent=False)

    def forward(self, x):
        if len(self.ones) < len(x):
            self.ones = torch.ones(len(x))
        if self.training:
            self.mean = x.mean(0) if self.mean is None else 0.5 * (self.mean + x.mean(0))
        return super().forward(
            (x - (0 if self.mean is None else self.mean)) * self.ones[: len(x), None]
        )


class Carrying(nn.Linear):
    """Carries a state for each place in the batch from step to step."""

    def __init__(self):
        super().__init__(5, 3)
        self.register_buffer("last", None)

    def forward(self, x):
        if self.training:
            self.last = torch.ones_like(x) if self.last is None else self.last / 2
        return super().forward(x if self.last is None else x * self.last.mean())


class Count:
    steps = 0


class Returning(nn.Linear):
    """Worker 1 dies once, and its successor prints what it has got from worker 0."""

    def __init__(self, folder, has_foreign_class):
        super().__init__(5, 3)
        self.folder, self.count, self.random = folder, Count(), numpy.random.RandomState(0)
        self.other = argparse.Namespace() if has_foreign_class else numpy.arange(2.0)

    def get_extra_state(self):
        return {"count": self.count, "other": self.other, "tensor": torch.ones(2)}

    def set_extra_state(self, state):
        self.count = state["count"]
        if self.count.steps > 5:
            print("has taken", state["tensor"], state["other"], file=sys.stderr, flush=True)

    def forward(self, x):
        self.count.steps += self.training
        self.random.rand()
        time.sleep(0.02)  # Worker 0 would take a core from the successor, which imports torch.
        is_due = self.count.steps > 10 and os.environ.get("STARLING_RANK") == "1"
        if is_due and not os.listdir(self.folder):
            os.mkdir(self.folder + "/died")
            os.kill(os.getpid(), 9)
        return super().forward(x)


class Holding(nn.Linear):
    def __init__(self, other):
        super().__init__(5, 3)
        # No number: restoring that counter would make the saved state the model's own.
        self.other, self.tally = other, ""

    def get_extra_state(self):
        return self.tally, self.other

    def set_extra_state(self, state):
        self.tally, self.other = state

    def forward(self, x):
        self.tally += "|" * self.training
        return super().forward(x)


class Scheduled(nn.Linear):
    def __init__(self):
        super().__init__(5, 3)
        self.steps = 0

    def get_extra_state(self):
        return torch.tensor(self.steps)

    def set_extra_state(self, state):
        self.steps = int(state)

    def forward(self, x):
        self.steps += self.training
        return super().forward(x) * (1 + self.steps / 4)


class WarmingUp(nn.Linear):
    """Counts its steps in a plain attribute."""

    def __init__(self):
        super().__init__(5, 3)
        self.steps, self.logged = 0, 0.0

    def forward(self, x):
        self.steps += self.training
        self.logged = round(float(x.sum()), int(x.abs().sum()) % 5)  # of any length as text
        return super().forward(x) * (1 + self.steps / 4)


class Teacher(nn.Module):
    """The teacher's parameters need no gradient, and yet they change."""

    def __init__(self):
        super().__init__()
        self.student = nn.Sequential(nn.Linear(5, 4000), nn.Tanh(), nn.Linear(4000, 3))
        self.teacher = copy.deepcopy(self.student).requires_grad_(False)

    def forward(self, x):
        if self.training:
            for old, new in zip(self.teacher.parameters(), self.student.parameters(), strict=True):
                old.data.lerp_(new.data, 0.5)
        return 0.1 * (self.student(x) + self.teacher(x))


class Thawing(nn.Linear):
    """Changes a frozen weight, but not in the first pass."""

    def __init__(self):
        super().__init__(5, 3)
        self.bias.requires_grad_(False)
        self.register_buffer("steps", torch.tensor(0))

    def forward(self, x):
        self.steps += self.training
        if self.steps == 3:
            self.bias.data.mul_(0.5)
        return super().forward(x)


def hooked():
    net = mlp()
    net.register_forward_pre_hook(lambda module, inputs: inputs[0] * 3)
    net.register_forward_hook(lambda module, inputs, output: output / 2)
    return net


class Last(nn.Module):
    def forward(self, pair):
        return pair[0]


class Fourier(nn.Module):
    def __init__(self):
        super().__init__()
        self.filter = nn.Parameter(torch.randn(3, dtype=torch.cfloat))
        self.register_buffer("phase", torch.polar(torch.ones(3), torch.arange(3.0)))
        self.register_buffer("signs", torch.tensor([1, -1, 1], dtype=torch.int8))

    def forward(self, x):
        return (torch.fft.rfft(x) * self.filter * self.phase).real * self.signs


class Adapted(nn.Module):
    """A float32 adapter on a frozen base in bfloat16."""

    def __init__(self, width=6):
        super().__init__()
        self.base = nn.Linear(5, width, dtype=torch.bfloat16).requires_grad_(False)
        self.adapter = nn.Linear(6, 3)

    def forward(self, x):
        return self.adapter(F.linear(x.bfloat16(), self.base.weight[:6]).float())


torch.manual_seed(5)
shared_norm = nn.BatchNorm1d(5).requires_grad_(False)
backbone = nn.Embedding(WORDS, 4)


class Growing(nn.Linear):
    """Draws no random number in its first passes."""

    def __init__(self, draw):
        super().__init__(5, 3)
        self.draw = draw
        self.register_buffer("steps", torch.tensor(0))

    def forward(self, x):
        self.steps += self.training
        return super().forward(self.draw(x) if self.training and self.steps > 2 else x)


def noisy(x):
    return x + random.random() + numpy.random.rand()


class Unrepeatable(nn.Linear):
    def forward(self, x):
        return super().forward(x) + random.SystemRandom().random() * self.bias


# Data sets.


class Jittered(Dataset):
    def __init__(self):
        self.data, self.rng, self.torch_rng = points(32, 1), random.Random(0), seeded(0)

    def __len__(self):
        return 32

    def __getitem__(self, i):
        x, y = self.data[i]
        return x + self.rng.random() + torch.rand(5, generator=self.torch_rng), y


class Shuffled(IterableDataset):
    def __init__(self, count):
        self.examples = list(points(count, 1))

    def __iter__(self):
        yield from random.sample(self.examples, len(self.examples))


def numbered():
    """Never ends."""
    for number in range(10**12):
        yield torch.full((5,), float(number)), 0


class Summing(nn.Linear):
    def __init__(self):
        super().__init__(5, 3)
        self.register_buffer("total", torch.zeros(()))

    def forward(self, x):
        self.total += x[:, 0].sum() * self.training
        return super().forward(x / 1000)


def part(which):
    order = torch.randperm(60).tolist()
    data = TensorDataset(torch.eye(60), torch.randint(2, (60,), generator=seeded(1)))
    return [data[i] for i in (order[:40], order[40:])[which]]


def windows():
    text = torch.randint(WORDS, (207,), generator=seeded(1))
    return [(text[i : i + 7], text[i + 1 : i + 8]) for i in range(200)]


def loader(count, seed):
    return DataLoader(Subset(sentences(count, seed), range(count)), 3, collate_fn=pad_batch)


# Random combinations of these habits.


def choices(seed):
    pick = random.Random(seed).choice
    return {
        "form": pick(["tuples", "dicts", "collated", "stream"]),
        "loss": pick(["mean", "weighted", "sum", "masked", "other_index"]),
        "mask": pick([torch.bool, torch.uint8, torch.float32]),
        **{
            name: pick([False, True])
            for name in ("frozen", "eval", "wrapped", "rotary", "max_norm", "shared", "tied")
        },
    }


class Composed(nn.Module):
    def __init__(self, seed):
        super().__init__()
        self.has = has = choices(seed)
        self.words = backbone if has["shared"] else nn.Embedding(WORDS, 4)
        self.mix = nn.Linear(4, 4).requires_grad_(not has["frozen"])
        out = nn.Linear(4, WORDS)
        if has["tied"]:
            out.weight = self.words.weight
        self.out = checkpoint_wrapper(out) if has["wrapped"] else out
        self.limited = nn.Linear(4, 4)
        self.register_buffer("turns", torch.polar(torch.ones(2), torch.arange(2.0)), False)
        self.train(not has["eval"])

    def forward(self, ids, mask):
        assert mask.dtype == self.has["mask"]
        if self.has["max_norm"]:
            self.limited.weight.data = self.limited.weight.data.renorm(2, 0, 0.4)
        x = self.limited(self.mix(self.words(ids) * mask[..., None]).tanh())
        if self.has["rotary"]:
            x = torch.view_as_real(torch.view_as_complex(x.unflatten(2, (2, 2))) * self.turns)
        return self.out(x.flatten(2) * (1 if self.training else 0.5))


def composed_batch(seed, examples):
    has = choices(seed)
    ids = pad_sequence(examples, True)
    labels = ids.masked_fill(ids == 0, -1 if has["loss"] == "other_index" else -100)
    return {"labels": labels, "mask": (ids > 0).to(has["mask"]), "ids": ids}


def composed_collate(seed):
    if choices(seed)["form"] == "collated":
        return lambda rows: composed_batch(seed, rows)
    return torch.utils.data.default_collate


class Again(IterableDataset):
    def __init__(self, examples):
        self.examples = examples

    def __iter__(self):
        return iter(self.examples)


def composed_data(seed, count, data_seed):
    form, examples = choices(seed)["form"], sentences(count, data_seed)
    if form == "collated":
        return examples
    batch = composed_batch(seed, examples)
    if form == "tuples":
        return TensorDataset(batch["ids"], batch["mask"], batch["labels"])
    dicts = [{key: batch[key][i] for key in batch} for i in range(count)]
    return dicts if form == "dicts" else Again(dicts)


def composed_loss(net, ids, mask, labels):
    logits, kind = net(ids, mask), net.has["loss"]
    if kind == "masked":
        return (logits.square().mean(2) * mask).sum() / mask.sum()
    options = {
        "mean": {},
        "weighted": {"weight": torch.arange(1.0, WORDS + 1) / 7},
        "sum": {"reduction": "sum"},
        "other_index": {"ignore_index": -1},
    }[kind]
    loss = F.cross_entropy(logits[:, :-1].transpose(1, 2), labels[:, 1:], **options)
    return loss / 50 if kind == "sum" else loss
