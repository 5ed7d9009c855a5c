"""Tiny stand-ins for the model and the text of docs/two_labs.md."""

from pathlib import Path

import tokenizers
import torch
import transformers

MODEL = "distilbert/distilgpt2"  # A folder of this name takes precedence over the download.
_WORDS = "abcdefg"


def write(folder: Path) -> None:
    vocabulary = {word: number for number, word in enumerate(_WORDS)}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(vocabulary, _WORDS[0]))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    transformers.PreTrainedTokenizerFast(tokenizer_object=tokenizer).save_pretrained(folder / MODEL)
    config = transformers.GPT2Config(
        vocab_size=len(_WORDS),
        n_positions=64,
        n_embd=16,
        n_layer=1,
        n_head=1,
        bos_token_id=0,
        eos_token_id=0,
    )
    torch.manual_seed(0)
    transformers.GPT2LMHeadModel(config).save_pretrained(folder / MODEL)
    (folder / "input.txt").write_text(" ".join(_WORDS * 20_000))


def loss_of(model_folder: Path) -> float:
    model = transformers.AutoModelForCausalLM.from_pretrained(model_folder)
    tokens = torch.arange(64)[None] % len(_WORDS)
    return model(tokens, labels=tokens).loss.item()
