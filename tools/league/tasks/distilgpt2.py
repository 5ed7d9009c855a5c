"""DistilGPT-2 with LoRA, and Tiny Shakespeare in its tokens. It needs transformers and peft."""

import functools
import os
from pathlib import Path
from typing import Any

import peft
import torch
import transformers

NAME = "distilbert/distilgpt2"
CONTEXT = 16
EVALUATED = {"validation": 128, "test": 256}  # windows, spread over a twentieth of the text each


@functools.cache
def tokens() -> Any:
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    folders = [os.environ.get("STARLING_DATA"), cache / "starling/datasets"]
    for file in (Path(folder, "tinyshakespeare/input.txt") for folder in folders if folder):
        if file.exists():
            tokenizer = transformers.AutoTokenizer.from_pretrained(NAME)
            ids = tokenizer(file.read_text(encoding="utf-8"), verbose=False)["input_ids"]
            return torch.tensor(ids[:len(ids) // CONTEXT * CONTEXT]).view(-1, CONTEXT)
    raise FileNotFoundError("Tiny Shakespeare is missing; run `starling fetch tinyshakespeare`")


def windows(split: str) -> list[dict[str, Any]]:
    held = len(tokens()) // 20
    rows = {"train": tokens()[:-2 * held], "validation": tokens()[-2 * held:-held],
            "test": tokens()[-held:]}[split]
    if split in EVALUATED:
        rows = rows[::held // EVALUATED[split]][:EVALUATED[split]]
    return [{"input_ids": row, "labels": row} for row in rows]


def model() -> Any:
    base = transformers.AutoModelForCausalLM.from_pretrained(
        NAME, resid_pdrop=0, embd_pdrop=0, attn_pdrop=0)
    lora = peft.LoraConfig(task_type="CAUSAL_LM", r=8, lora_alpha=32, fan_in_fan_out=True)
    return peft.get_peft_model(base, lora)
