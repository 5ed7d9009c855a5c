"""Small versions of the programs that users bring. `rates[1]` is the best rate of one worker."""

import argparse
import copy
from collections.abc import Iterable

import torch
import torch.nn.functional as F
from torch import nn

from tests.peers.payoff.optimizers import Prodigy
from tests.peers.payoff.regime_tasks import Images, Text
from tests.peers.payoff.training import Task, train

STEPS = 960  # which are 60 intervals of 16
_TEST_EXAMPLES = 4096


def _seeded(seed: int) -> torch.Generator:
    return torch.Generator().manual_seed(seed)


def _mlp(inputs: int, hidden: int, outputs: int) -> nn.Module:
    return nn.Sequential(nn.Linear(inputs, hidden), nn.ReLU(), nn.Linear(hidden, outputs))


class _LinearDecay(Task):
    """The rate falls to 0 without a warm-up."""

    steps = STEPS
    batch = 16

    def schedule(self, progress: float) -> float:
        return 1 - progress


class SgdWithMomentum(Images):
    """An MLP learns Fashion-MNIST with SGD, momentum, weight decay and a cosine."""

    steps = STEPS
    rates = {1: 0.028}


class PlainSgd(SgdWithMomentum):
    """The same without momentum, and with a rate that drops twice."""

    rates = {1: 0.2}

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.SGD(parameters, lr, fused=True)

    def schedule(self, progress: float) -> float:
        return 0.2 ** ((progress > 0.6) + (progress > 0.85))


class LinearProbe(_LinearDecay, SgdWithMomentum):
    """A linear layer that begins at 0 classifies fixed random features of the images."""

    rates = {1: 0.056}

    def __init__(self, args: argparse.Namespace) -> None:
        super().__init__(args)
        projection = torch.randn(192, 256, generator=_seeded(0)) / 192**0.5
        self.train = (self.train[0] @ projection).relu(), self.train[1]
        self.test = (self.test[0] @ projection).relu(), self.test[1]

    def net(self) -> nn.Module:
        probe = nn.Linear(256, 10)
        nn.init.zeros_(probe.weight)
        nn.init.zeros_(probe.bias)
        return probe


class NewClasses(SgdWithMomentum):
    """From the middle of the run on, the odd workers also see the last three classes."""

    rates = {1: 0.028}

    def rows(self, steps: int, seed: int, rank: int, has_all: bool) -> torch.Tensor:
        examples = len(self.train[0])
        first_new = examples * 7 // 10
        random = _seeded(1000 * seed + rank)
        shape = steps, self.batch
        old = torch.randint(first_new, shape, generator=random)
        new = torch.randint(first_new, examples, shape, generator=random)
        share_of_new = 0.3 if has_all else 0.6 * (rank % 2)
        is_new = torch.rand(shape, generator=random) < share_of_new
        is_new[: steps // 2] = False
        return torch.where(is_new, new, old)


class FineTuning(_LinearDecay, Images):
    """AdamW adapts the MLP, which has learned the images, to their mirror images."""

    rates = {1: 0.005}
    optimizer = Task.optimizer

    def __init__(self, args: argparse.Namespace) -> None:
        super().__init__(args)
        self._pretrained, _ = train(SgdWithMomentum(args), SgdWithMomentum.rates[1], seed=0)
        self.train = self.train[0].flip(1), self.train[1]
        self.test = self.test[0].flip(1), self.test[1]

    def net(self) -> nn.Module:
        return copy.deepcopy(self._pretrained)


class OwnRate(SgdWithMomentum):
    """Prodigy trains the MLP, and finds its own rate."""

    rates = {1: 1.0}

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return Prodigy(parameters, lr)


class Autoencoder(_LinearDecay, Images):
    """RMSprop trains an autoencoder of the images."""

    rates = {1: 0.002}

    def __init__(self, args: argparse.Namespace) -> None:
        super().__init__(args)
        self.train = self.train[0], self.train[0]
        self.test = self.test[0], self.test[0]

    def net(self) -> nn.Module:
        return _mlp(192, 32, 192)

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.RMSprop(parameters, lr)

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.mse_loss(output, target)


class LateLossTerm(_LinearDecay, Images):
    """Adam trains an autoencoder. In mid-run, a classification loss of weight 10 joins in."""

    rates = {1: 0.01}

    def __init__(self, args: argparse.Namespace) -> None:
        """The targets are the image, its label and that weight. Each image comes with both."""
        super().__init__(args)

        def targets(images: torch.Tensor, labels: torch.Tensor, weight: float) -> torch.Tensor:
            return torch.column_stack([images, labels, torch.full([len(labels)], weight)])

        with_both = torch.cat([targets(*self.train, 0), targets(*self.train, 10)])
        self.train = self.train[0].repeat(2, 1), with_both
        self.test = self.test[0], targets(*self.test, 10)

    def rows(self, steps: int, seed: int, rank: int, has_all: bool) -> torch.Tensor:
        images = len(self.train[0]) // 2
        rows = super().rows(steps, seed, rank, has_all) % images
        rows[steps // 2 :] += images
        return rows

    def net(self) -> nn.Module:
        return _mlp(192, 32, 192 + 10)

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.Adam(parameters, lr, fused=True)

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        classification = F.cross_entropy(output[:, 192:], target[:, 192].long())
        return F.mse_loss(output[:, :192], target[:, :192]) + target[0, 193] * classification


class LanguageModel(Text):
    """The tiny GPT learns Tiny Shakespeare with AdamW."""

    steps = STEPS


class _Factorization(nn.Module):
    """Predicts a rating as the product of a user's and an item's embedding."""

    def __init__(self, users: int, items: int) -> None:
        super().__init__()
        self.users = nn.Embedding(users, 8)
        self.items = nn.Embedding(items, 8)
        nn.init.normal_(self.users.weight, std=0.1)
        nn.init.normal_(self.items.weight, mean=0.2, std=0.2)

    def forward(self, pairs: torch.Tensor) -> torch.Tensor:
        return (self.users(pairs[:, 0]) * self.items(pairs[:, 1])).sum(1)


class Recommender(_LinearDecay):
    """Adagrad factorizes ratings. A step touches 3 % of the users, and items follow Zipf's law."""

    batch = 32
    rates = {1: 0.28}
    users = 1024
    items = 512

    def __init__(self, args: argparse.Namespace) -> None:
        random = _seeded(0)
        count = 1 << 19
        tastes = torch.randn(self.users, 3, generator=random)
        traits = 0.5 + 0.5 * torch.randn(self.items, 3, generator=random)
        popularity = 1 / torch.arange(10.0, 10 + self.items)
        users = torch.randint(self.users, [count], generator=random)
        items = torch.multinomial(popularity, count, replacement=True, generator=random)
        noise = 0.1 * torch.randn(count, generator=random)
        ratings = (tastes[users] * traits[items]).sum(1) + noise
        pairs = torch.column_stack([users, items])
        self.train = pairs[_TEST_EXAMPLES:], ratings[_TEST_EXAMPLES:]
        self.test = pairs[:_TEST_EXAMPLES], ratings[:_TEST_EXAMPLES]

    def net(self) -> nn.Module:
        return _Factorization(self.users, self.items)

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.Adagrad(parameters, lr, fused=True)

    def schedule(self, progress: float) -> float:
        return 1

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.mse_loss(output, target)


class EmbeddingsWithSgd(Recommender):
    """Plain SGD factorizes the same ratings, as it trains word vectors."""

    rates = {1: 4.0}
    schedule = _LinearDecay.schedule

    def optimizer(self, parameters: Iterable[nn.Parameter], lr: float) -> torch.optim.Optimizer:
        return torch.optim.SGD(parameters, lr, fused=True)


class SparseRewards(_LinearDecay):
    """A policy learns as in GRPO. At first, one group of four answers in 16 earns any reward.

    The targets are a prompt's right answer, and the uniform numbers from which answers are drawn.
    """

    batch = 1
    rates = {1: 0.01}
    answers = 64

    def __init__(self, args: argparse.Namespace) -> None:
        random = _seeded(0)
        count = 1 << 16
        prompts = torch.randn(count, 8, generator=random)
        right = (prompts @ torch.randn(8, 3, generator=random)).argmax(1)
        targets = torch.column_stack([right, torch.rand(count, 4, generator=random)])
        self.train = prompts[_TEST_EXAMPLES:], targets[_TEST_EXAMPLES:]
        self.test = prompts[:_TEST_EXAMPLES], targets[:_TEST_EXAMPLES]

    def net(self) -> nn.Module:
        return _mlp(8, 64, self.answers)

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        log_p = output.log_softmax(1)
        cumulative = log_p.detach().exp().cumsum(1)
        drawn = torch.searchsorted(cumulative, target[:, 1:].contiguous())
        answers = drawn.clamp(max=self.answers - 1)
        rewards = (answers == target[:, :1]).float()
        advantages = rewards - rewards.mean(1, keepdim=True)
        return -(advantages * log_p.gather(1, answers)).mean()

    def test_loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        """Returns the probability of a wrong answer."""
        return 1 - output.softmax(1).gather(1, target[:, :1].long()).mean()


PROGRAMS = {
    "sgd_momentum": SgdWithMomentum,
    "sgd_plain": PlainSgd,
    "linear_probe": LinearProbe,
    "new_classes": NewClasses,
    "embeddings_sgd": EmbeddingsWithSgd,
    "recommender": Recommender,
    "fine_tuning": FineTuning,
    "language_model": LanguageModel,
    "autoencoder": Autoencoder,
    "late_loss_term": LateLossTerm,
    "sparse_rewards": SparseRewards,
    "prodigy": OwnRate,
}
