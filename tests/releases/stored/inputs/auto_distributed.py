"""Two workers under method="auto" that save with torch.distributed.checkpoint."""

import torch
from auto_job import Case
from auto_one_job import Cases
from auto_savers import Distributed, Flattened, InProcess, InThread, OwnPlanner

CASES = Cases(
    processes=2,
    nodes=1,
    by_name={
        "adamw": Case(Distributed),
        "sgd": Case(Distributed, ("sgd",), exchange_steps=0.7),
        "momentum": Case(Distributed, ("momentum",), wraps_optimizer=True, exchange_steps=5),
        "bfloat16": Case(Distributed, dtype=torch.bfloat16),
        "measuring": Case(Distributed, saved_at=3, steps=7),
        # Right after a rejection, get_state_dict would fill the empty moments with a step of its
        # own, which no history records.
        "spikes": Case(Distributed, ("momentum",), signal="spikes", saved_at=18),
        "flattened": Case(Flattened),
        "own_planner": Case(OwnPlanner),
        "in_thread": Case(InThread),
        "in_process": Case(InProcess),
    },
)
store = CASES.store
