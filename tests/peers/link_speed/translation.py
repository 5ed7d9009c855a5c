"""The benchmark's task: a Transformer learns to translate Multi30k from German to English.

The task is held out. It must stay out of all fits of auto's tables and of the recipes' constants.
"""

import argparse
import collections
import gzip
import re

import torch
import torch.nn.functional as F
from torch import nn

from tests.peers.payoff.tasks import read_data
from tests.peers.payoff.training import Examples, Task

Sentence = list[str]

_PADDING, _UNKNOWN, _BEGIN, _END = range(4)
_FIRST_WORD = 4
_VOCABULARY = 1536  # of each language
_LENGTH = 16  # Longer sentences are left out, and shorter ones padded, so all steps cost the same.
_WIDTH = 128
_HEADS = 4
_LAYERS = 2  # of the encoder, and of the decoder


def _read_sentences(args: argparse.Namespace, splits: list[str], language: str) -> list[Sentence]:
    files = [read_data(args, f"multi30k/{split}.{language}.gz") for split in splits]
    lines = [line for file in files for line in gzip.decompress(file).splitlines()]
    return [re.findall(r"\w+", line.decode().lower()) for line in lines]


def _number_words(sentences: list[Sentence]) -> dict[str, int]:
    counts = collections.Counter(word for sentence in sentences for word in sentence)
    common = counts.most_common(_VOCABULARY - _FIRST_WORD)
    return {word: number for number, (word, _) in enumerate(common, _FIRST_WORD)}


def _encode(sentence: Sentence, numbers: dict[str, int]) -> list[int]:
    """Returns one token more than `_LENGTH`, with the marks of the beginning and the end."""
    words = [numbers.get(word, _UNKNOWN) for word in sentence]
    padding = [_PADDING] * (_LENGTH - 1 - len(words))
    return [_BEGIN, *words, _END, *padding]


class Translator(nn.Module):
    """An encoder and a decoder with 1.06 M parameters. The output layer is the target embedding."""

    def __init__(self) -> None:
        super().__init__()
        self.source_embedding = nn.Embedding(_VOCABULARY, _WIDTH)
        self.target_embedding = nn.Embedding(_VOCABULARY, _WIDTH)
        nn.init.normal_(self.source_embedding.weight, std=0.05)
        nn.init.normal_(self.target_embedding.weight, std=0.05)
        self.position = nn.Parameter(0.05 * torch.randn(_LENGTH, _WIDTH))
        shape = _WIDTH, _HEADS, 2 * _WIDTH
        options = {"dropout": 0.0, "batch_first": True, "norm_first": True}
        self.encoder = nn.ModuleList(
            nn.TransformerEncoderLayer(*shape, **options) for _ in range(_LAYERS)
        )
        self.encoder_norm = nn.LayerNorm(_WIDTH)
        self.decoder = nn.ModuleList(
            nn.TransformerDecoderLayer(*shape, **options) for _ in range(_LAYERS)
        )
        self.decoder_norm = nn.LayerNorm(_WIDTH)
        self.causal_mask = nn.Transformer.generate_square_subsequent_mask(_LENGTH)

    def forward(self, pairs: torch.Tensor) -> torch.Tensor:
        source, target = pairs.unbind(1)
        is_padding = source == _PADDING
        memory = self.source_embedding(source) + self.position
        for layer in self.encoder:
            memory = layer(memory, src_key_padding_mask=is_padding)
        memory = self.encoder_norm(memory)
        x = self.target_embedding(target) + self.position
        for layer in self.decoder:
            x = layer(
                x, memory, self.causal_mask, memory_key_padding_mask=is_padding, tgt_is_causal=True
            )
        return F.linear(self.decoder_norm(x), self.target_embedding.weight).flatten(0, 1)


class Translation(Task):
    """The loss is the cross-entropy of a word. The test has the splits val and test_2016_flickr."""

    batch = 10
    rates = {1: 1.4e-3}

    def __init__(self, args: argparse.Namespace) -> None:
        self._german = _number_words(_read_sentences(args, ["train"], "de"))
        self._english = _number_words(_read_sentences(args, ["train"], "en"))
        self.train = self._read_examples(args, ["train"])
        self.test = self._read_examples(args, ["val", "test_2016_flickr"])

    def _read_examples(self, args: argparse.Namespace, splits: list[str]) -> Examples:
        german = _read_sentences(args, splits, "de")
        english = _read_sentences(args, splits, "en")
        pairs = [
            pair for pair in zip(german, english, strict=True) if max(map(len, pair)) < _LENGTH
        ]
        sources = torch.tensor([_encode(source, self._german) for source, _ in pairs])
        targets = torch.tensor([_encode(target, self._english) for _, target in pairs])
        inputs = torch.stack([sources[:, 1:], targets[:, :-1]], dim=1)
        return inputs, targets[:, 1:]

    def net(self) -> nn.Module:
        return Translator()

    def loss(self, output: torch.Tensor, target: torch.Tensor) -> torch.Tensor:
        return F.cross_entropy(output, target.flatten(), ignore_index=_PADDING)
