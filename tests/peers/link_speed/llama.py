"""The task for HSDP: a Llama-style model learns the characters of Tiny Shakespeare.

The task is held out. It must stay out of all fits of auto's tables and of the recipes' constants.
"""

import argparse

import torch
import torch.nn.functional as F
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard

from tests.peers.payoff.tasks import SHAKESPEARE, as_tensor, read_data, split_windows
from tests.peers.payoff.training import Task

_VOCABULARY = 128
_CONTEXT = 64
_WIDTH = 128
_HEAD_SIZE = 32
_KEY_WIDTH = 64  # Two heads of queries share a head of keys and values.
_HIDDEN = 384
_LAYERS = 4
_ROTARY_BASE = 10_000


def _rotated(heads: torch.Tensor, angles: torch.Tensor) -> torch.Tensor:
    """Applies rotary position embeddings. `angles` are unit complex numbers."""
    pairs = torch.view_as_complex(heads.unflatten(-1, (-1, 2)))
    return torch.view_as_real(pairs * angles).flatten(-2)


class Block(nn.Module):
    """Grouped-query attention and SwiGLU, each after an RMS norm."""

    def __init__(self) -> None:
        super().__init__()
        self.attention_norm = nn.RMSNorm(_WIDTH)
        self.query = nn.Linear(_WIDTH, _WIDTH, bias=False)
        self.key = nn.Linear(_WIDTH, _KEY_WIDTH, bias=False)
        self.value = nn.Linear(_WIDTH, _KEY_WIDTH, bias=False)
        self.output = nn.Linear(_WIDTH, _WIDTH, bias=False)
        self.feed_forward_norm = nn.RMSNorm(_WIDTH)
        self.gate = nn.Linear(_WIDTH, _HIDDEN, bias=False)
        self.up = nn.Linear(_WIDTH, _HIDDEN, bias=False)
        self.down = nn.Linear(_HIDDEN, _WIDTH, bias=False)

    def forward(self, x: torch.Tensor, angles: torch.Tensor) -> torch.Tensor:
        normed = self.attention_norm(x)
        query, key, value = (
            layer(normed).unflatten(-1, (-1, _HEAD_SIZE)).transpose(1, 2)
            for layer in (self.query, self.key, self.value)
        )
        attended = F.scaled_dot_product_attention(
            _rotated(query, angles), _rotated(key, angles), value, is_causal=True, enable_gqa=True
        )
        x = x + self.output(attended.transpose(1, 2).flatten(2))
        normed = self.feed_forward_norm(x)
        return x + self.down(F.silu(self.gate(normed)) * self.up(normed))


class Llama(nn.Module):
    """A decoder with 0.82 M parameters."""

    def __init__(self) -> None:
        super().__init__()
        self.embedding = nn.Embedding(_VOCABULARY, _WIDTH)
        self.blocks = nn.ModuleList(Block() for _ in range(_LAYERS))
        self.norm = nn.RMSNorm(_WIDTH)
        self.head = nn.Linear(_WIDTH, _VOCABULARY, bias=False)
        for matrix in self.parameters():
            if matrix.ndim == 2:
                nn.init.normal_(matrix, std=0.02)
        frequencies = _ROTARY_BASE ** -(torch.arange(0, _HEAD_SIZE, 2) / _HEAD_SIZE)
        self.angles = torch.exp(1j * torch.arange(_CONTEXT)[:, None] * frequencies)

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        x = self.embedding(tokens)
        for block in self.blocks:
            x = block(x, self.angles)
        return self.head(self.norm(x).flatten(0, 1))


class ShardedLlama(Task):
    """Two workers train it under HSDP. The loss is the cross-entropy of a character."""

    batch = 4
    rates = {1: 1e-3}

    def __init__(self, args: argparse.Namespace) -> None:
        tokens = as_tensor(read_data(args, SHAKESPEARE)).long()
        self.train, self.test = split_windows(tokens, _CONTEXT, test_size=256)

    def net(self) -> nn.Module:
        return Llama()


def shard(net: nn.Module, reduce_dtype: torch.dtype | None = None) -> None:
    """Makes each of the two nodes a replica. Having one process, it has one shard."""
    assert isinstance(net, Llama)
    mesh = init_device_mesh("cpu", (2, 1), mesh_dim_names=("replicate", "shard"))
    policy = MixedPrecisionPolicy(reduce_dtype=reduce_dtype)
    for module in *net.blocks, net:
        fully_shard(module, mesh=mesh, mp_policy=policy, reshard_after_forward=False)
