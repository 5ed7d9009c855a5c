"""Gossip with AccumAdam in starling.Optimizer, saved in the middle of a window."""

from dataclasses import replace

from auto_job import Case
from auto_one_job import Cases
from auto_savers import Distributed, RankZero

SETTINGS = {
    "optimizer.config.lr": 0.01,
    "optimizer.config.window": 4,
    "optimizer.config.beta1": 0.69,
}
# It leaves the optimizer to the recipe, under which the weight decay is an L2 penalty.
OF_RECIPE = Case(
    method="methods/gossip_accum_adam", optimizers=(), wraps_optimizer=True, weight_decay=0.3
)
DECOUPLED = replace(OF_RECIPE, settings={"optimizer.name": "accum_adamw", **SETTINGS})
LAYOUTS = {
    "two_nodes": DECOUPLED,
    "four_nodes": replace(DECOUPLED, nodes=4),
    "fsdp2": replace(DECOUPLED, inside="fsdp2"),
}
CASES = Cases(
    processes=4,
    nodes=2,
    by_name={
        **LAYOUTS,
        **{f"{name}_distributed": replace(one, saver=Distributed) for name, one in LAYOUTS.items()},
        "ddp": replace(DECOUPLED, inside="ddp"),
        "rank_0": replace(DECOUPLED, saver=RankZero),
        "l2": replace(OF_RECIPE, settings={"optimizer.name": "accum_adam", **SETTINGS}),
        "of_recipe": OF_RECIPE,
    },
)
store = CASES.store
