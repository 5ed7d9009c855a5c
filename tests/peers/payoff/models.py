"""The small language models that the benchmarks train from scratch."""

import torch
import torch.nn.functional as F
from torch import nn


class _Block(nn.Module):
    """A transformer block without biases."""

    def __init__(self, width: int, heads: int) -> None:
        super().__init__()
        self.heads = heads
        self.qkv = nn.Linear(width, 3 * width, bias=False)
        self.out = nn.Linear(width, width, bias=False)
        self.up = nn.Linear(width, 4 * width, bias=False)
        self.down = nn.Linear(4 * width, width, bias=False)

    def forward(self, x: torch.Tensor, mask: torch.Tensor) -> torch.Tensor:
        width = x.shape[1:]
        projected = self.qkv(F.layer_norm(x, width))
        by_head = projected.view(-1, mask.shape[-1], 3, self.heads, width[0] // self.heads)
        query, key, value = by_head.permute(2, 0, 3, 1, 4)
        scores = torch.add(mask, query @ key.mT, alpha=1 / query.shape[-1])
        attended = scores.softmax(-1) @ value
        x = x + self.out(attended.transpose(1, 2).reshape(x.shape))
        hidden = self.up(F.layer_norm(x, width)).relu()
        return x + self.down(hidden)


class TinyGpt(nn.Module):
    """Transformer blocks with ALiBi in place of position embeddings."""

    def __init__(
        self, width: int, heads: int = 4, context: int = 16, depth: int = 1, vocabulary: int = 64
    ) -> None:
        super().__init__()
        self.embed = nn.Embedding(vocabulary, width)
        self.blocks = nn.ModuleList(_Block(width, heads) for _ in range(depth))
        self.head = nn.Linear(width, vocabulary, bias=False)
        distance = torch.arange(context)[:, None] - torch.arange(context)
        slopes = 2.0 ** (1 - torch.arange(heads))
        bias = -slopes[:, None, None] * distance
        self.mask = bias.masked_fill(distance < 0, -1e4)

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        x = self.embed(tokens.flatten())
        for block in self.blocks:
            x = block(x, self.mask)
        return self.head(F.layer_norm(x, x.shape[1:]))


class LargerGpt(nn.Module):
    """Four transformer blocks over ASCII, with 0.83 M parameters."""

    def __init__(self, width: int = 128, context: int = 32) -> None:
        super().__init__()
        self.embed = nn.Embedding(128, width)
        self.position = nn.Parameter(0.02 * torch.randn(context, width))
        nn.init.normal_(self.embed.weight, std=0.02)
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(width, 4, 4 * width, 0.0, batch_first=True, norm_first=True)
            for _ in range(4)
        )
        self.head = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, 128))
        self.mask = nn.Transformer.generate_square_subsequent_mask(context)

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        x = self.embed(tokens) + self.position
        for block in self.blocks:
            x = block(x, self.mask, is_causal=True)
        return self.head(x).flatten(0, 1)
