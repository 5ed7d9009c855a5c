"""Two workers under method="auto" that call torch.save."""

import torch
from auto_job import Case
from auto_one_job import Cases
from auto_savers import RankZero

SGD = ("sgd",)
MOMENTUM = ("momentum",)
# These leave room for many turns after the checkpoint.
SHORT_TURNS = {"mixing.every_steps": 2, "adapt": False}

CASES = Cases(
    processes=2,
    nodes=1,
    by_name={
        "adamw": Case(counts_tokens=True),
        "sgd": Case(optimizers=SGD, exchange_steps=0.7),
        "momentum": Case(optimizers=MOMENTUM, wraps_optimizer=True, exchange_steps=5),
        "own_optimizer": Case(optimizers=(), wraps_optimizer=True),
        "two_optimizers": Case(optimizers=("momentum", "adamw")),
        # With init_sync, version 0.6.0 resumes this checkpoint from the workers' rounded mean.
        "bfloat16": Case(dtype=torch.bfloat16, init_sync=False),
        "bfloat16_sgd": Case(optimizers=SGD, dtype=torch.bfloat16, wraps_optimizer=True),
        "rank_0": Case(RankZero),
        "rank_0_sgd": Case(RankZero, SGD, wraps_optimizer=True),
        "averaged": Case(saves_averaged=True),
        "delayed": Case(settings={"algorithm.config.delay": 2}, exchange_steps=5),
        "clamped": Case(optimizers=MOMENTUM, clamps=True),
        "measuring": Case(optimizers=MOMENTUM, saved_at=3, steps=7),
        "spikes": Case(signal="spikes"),
        "lasting": Case(optimizers=SGD, signal="lasting", settings=SHORT_TURNS, steps=60),
        "rare": Case(optimizers=SGD, signal="rare", settings=SHORT_TURNS, steps=60),
        "recipe": Case(optimizers=SGD, method="methods/slow_link"),
        "low_bandwidth": Case(settings={"recipe": "methods/low_bandwidth"}),
        # The final average is compressed from 8,192 parameters on.
        "wide": Case(saver=None, width=830),
    },
)
store = CASES.store
