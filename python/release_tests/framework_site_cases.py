"""What the tests of the frameworks at sites share."""

import functools
import unittest
from collections.abc import Callable, Sequence
from typing import Any

import tokenizers
import torch
import transformers
from site_jobs import Sites, sites
from transformers import GPT2Config, GPT2LMHeadModel

PROCESSES = 1, 2  # of two sites
TRAINERS = "trainer", "lightning"
FRAMEWORKS = *TRAINERS, "accelerate", "fabric"
PAUSE = 0.03  # in each step of a site that trains until something happens


def at_both(
    run: Sites, name: str, function: Callable[..., Any], processes: Sequence[int] = PROCESSES
) -> list[Any]:
    for site, count in enumerate(processes):
        options = {"site": run.folder(site), "set": {"min_workers": 2}}
        run.start(f"{name}{site}", count, functools.partial(function, site, options))
    return [run.results(f"{name}{site}")[0] for site in range(2)]


def tiny_gpt(words: str) -> tuple[GPT2LMHeadModel, transformers.PreTrainedTokenizerFast]:
    vocabulary = {word: number for number, word in enumerate(words)}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(vocabulary, words[0]))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    torch.manual_seed(0)
    sizes: dict[str, Any] = {
        "vocab_size": len(words),
        "n_positions": 8,
        "n_embd": 8,
        "n_layer": 1,
        "n_head": 2,
    }
    return GPT2LMHeadModel(GPT2Config(bos_token_id=0, eos_token_id=0, **sizes)), (
        transformers.PreTrainedTokenizerFast(
            tokenizer_object=tokenizer, eos_token=words[0], pad_token=words[0]
        )
    )


def in_each(*frameworks: str) -> Callable[..., Any]:
    def decorate(test: Callable[..., None]) -> Callable[..., None]:
        def each(self: unittest.TestCase) -> None:
            for framework in frameworks:
                with self.subTest(framework), sites(2) as run:
                    test(self, framework, run)

        return each

    return decorate
