"""Modules as people write them, for pictures of 8 x 8 pixels in 4 classes.

Each is plain PyTorch, and a config names it: model { name: "python" config { file: "zoo.py"
net: "ConvNet()" } }. Those with a loss of their own have it beside them, for the field `loss`.
//tests:python_model_test trains them here and in a plain PyTorch loop, to the same result.
"""

import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint


class ConvNet(nn.Module):
    """Batch norm, whose running statistics are buffers, and dropout."""

    def __init__(self, dropout=0.0):
        super().__init__()
        self.body = nn.Sequential(
            nn.Conv2d(1, 6, 3, padding=1), nn.BatchNorm2d(6), nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(6, 8, 3), nn.BatchNorm2d(8), nn.ReLU())
        self.drop = nn.Dropout(dropout)
        self.out = nn.Linear(32, 4)

    def forward(self, image):
        return self.out(self.drop(self.body(image).flatten(1)))


class RowTransformer(nn.Module):
    """PyTorch's transformer. The rows of a picture are the words of a sentence."""

    def __init__(self, width=12, dropout=0.0):
        super().__init__()
        self.embed = nn.Linear(8, width)
        self.first = nn.Parameter(torch.randn(1, 1, width) * 0.02)
        layer = nn.TransformerEncoderLayer(width, 2, 24, dropout=dropout, batch_first=True)
        self.encoder = nn.TransformerEncoder(layer, 2)
        self.out = nn.Linear(width, 4)
        angles = torch.arange(9)[:, None] / 10 ** (torch.arange(width) / width)
        self.register_buffer("places", torch.sin(angles), persistent=False)

    def forward(self, image):
        rows = self.embed(image.squeeze(1))
        rows = torch.cat([self.first.expand(len(rows), -1, -1), rows], dim=1)
        return self.out(self.encoder(rows + self.places)[:, 0])


class PixelModel(nn.Module):
    """A language model whose forward returns an object with its loss, as Hugging Face's do. It
    predicts the next of a row of pixels, and its first and its last layer share their weights."""

    class Output:
        def __init__(self, loss, logits):
            self.loss, self.logits = loss, logits

    def __init__(self, width=10):
        super().__init__()
        self.embed = nn.Embedding(5, width)
        self.mix = nn.GRU(width, width, batch_first=True)
        self.head = nn.Linear(width, 5, bias=False)
        self.head.weight = self.embed.weight

    def forward(self, input_ids, labels=None):
        logits = self.head(self.mix(self.embed(input_ids))[0])
        loss = None if labels is None else F.cross_entropy(logits.flatten(0, 1), labels.flatten())
        return self.Output(loss, logits)


def pixel_loss(net, image, label):
    tokens = (image.flatten(1) * 5).long().clamp(0, 4)
    return net(tokens[:, :-1], labels=tokens[:, 1:]).loss


class Autoencoder(nn.Module):
    """The decoder uses the encoder's matrix. There are two losses, and nothing is classified."""

    def __init__(self, code=6):
        super().__init__()
        self.encoder = nn.Linear(64, code)
        self.bias = nn.Parameter(torch.zeros(64))

    def forward(self, x):
        code = torch.tanh(self.encoder(x))
        return F.linear(code, self.encoder.weight.t(), self.bias), code


def reconstruction(net, image, label):
    x = image.flatten(1)
    restored, code = net(x)
    return F.mse_loss(restored, x) + 0.01 * code.abs().mean()


class Experts(nn.Module):
    """Each step uses one of two experts, by a counter in a buffer. The other gets no gradient."""

    def __init__(self):
        super().__init__()
        self.experts = nn.ModuleList([nn.Linear(64, 16), nn.Linear(64, 16)])
        self.out = nn.Linear(16, 4)
        self.register_buffer("steps", torch.tensor(0))

    def forward(self, image):
        x = image.flatten(1)
        if self.training:
            x = self.experts[int(self.steps) % 2](x)
            self.steps += 1
        else:
            x = (self.experts[0](x) + self.experts[1](x)) / 2
        return self.out(torch.relu(x))


class Checkpointed(nn.Module):
    """Saves memory: the backward pass computes the blocks once more, dropout included. All blocks
    share one scale."""

    def __init__(self, dropout=0.0, reentrant=True):
        super().__init__()
        self.first = nn.Linear(64, 16)
        self.scale = nn.Parameter(torch.ones(16))
        self.blocks = nn.ModuleList(
            nn.Sequential(nn.Linear(16, 16), nn.Tanh(), nn.Dropout(dropout)) for _ in range(3))
        self.out = nn.Linear(16, 4)
        self.reentrant = reentrant

    def forward(self, image):
        x = self.first(image.flatten(1))
        for block in self.blocks:
            x = x + checkpoint(lambda x, block=block: block(x * self.scale), x,
                               use_reentrant=self.reentrant)
        return self.out(x)


class Normalized(nn.Module):
    """Weight norm, a frozen layer, and a running mean that forward sets anew."""

    def __init__(self):
        super().__init__()
        self.frozen = nn.Linear(64, 24).requires_grad_(False)
        self.hidden = nn.utils.weight_norm(nn.Linear(24, 16))
        self.out = nn.Linear(16, 4)
        self.register_buffer("mean", torch.zeros(24))

    def forward(self, image):
        x = self.frozen(image.flatten(1))
        if self.training:
            self.mean = 0.9 * self.mean + 0.1 * x.detach().mean(0)
        return self.out(torch.relu(self.hidden(x - self.mean)))


class RowReader(nn.Module):
    """An LSTM that reads a picture row by row, for a loss of PyTorch's such as
    torch.nn.CrossEntropyLoss(label_smoothing=0.1)."""

    def __init__(self):
        super().__init__()
        self.lstm = nn.LSTM(8, 12, num_layers=2, batch_first=True)
        self.out = nn.Linear(12, 4)

    def forward(self, image):
        states, _ = self.lstm(image.squeeze(1))
        return self.out(states[:, -1])


class Variational(nn.Module):
    """Draws random numbers outside of any layer, and reports its loss for each example."""

    def __init__(self, code=4):
        super().__init__()
        self.encoder, self.decoder = nn.Linear(64, 2 * code), nn.Linear(code, 64)

    def forward(self, image, label):
        x = image.flatten(1)
        mean, log_variance = self.encoder(x).chunk(2, dim=1)
        code = mean + torch.randn_like(mean) * (log_variance / 2).exp()
        divergence = (log_variance.exp() + mean ** 2 - 1 - log_variance).sum(1) / 2
        return ((self.decoder(code) - x) ** 2).sum(1) + divergence


def top_2(net, image, label):
    """Cross-entropy, and an example counts as correct if its class is among the best two."""
    scores = net(image)
    correct = (scores.topk(2).indices == label[:, None]).any(1)
    return F.cross_entropy(scores, label, reduction="none"), correct


class MaxNorm(nn.Module):
    """A max-norm constraint, which gives a parameter other memory in every pass."""

    def __init__(self):
        super().__init__()
        self.limited, self.out = nn.Linear(64, 8), nn.Linear(8, 4)

    def forward(self, image):
        self.limited.weight.data = self.limited.weight.data.renorm(2, 0, 0.5)
        return self.out(torch.tanh(self.limited(image.flatten(1))))


def _attack(net, image, label):
    """Returns the image after one step of the fast gradient sign method."""
    if not net.training:
        return image
    image = image.clone().requires_grad_()
    F.cross_entropy(net(image), label).backward()
    return (image + 0.05 * image.grad.sign()).detach()


def adversarial(net, image, label):
    """Adversarial training, which drops the gradients of its attack."""
    image = _attack(net, image, label)
    net.zero_grad(set_to_none=True)
    return F.cross_entropy(net(image), label)


def clean_and_adversarial(net, image, label):
    """The same, but the attack's backward pass counts as the gradient of the clean loss."""
    return F.cross_entropy(net(_attack(net, image, label)), label)
