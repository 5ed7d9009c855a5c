"""Quantized all-reduce, AccumAdamW and sharded workers, with four processes."""

from dataclasses import replace

import starling
import torch.distributed as dist
from auto_job import Case
from auto_one_job import Cases
from auto_savers import Distributed, RankZero
from auto_task import OPTIMIZERS

OPTIMIZERS["accum_adamw"] = lambda weights: starling.AccumAdamW(weights, 0.01, weight_decay=0.3)


class WithFirstBuffers(Distributed):
    """The checkpoint takes the buffers from any process, but DDP uses the first's."""

    def save(self, path: str) -> None:
        for buffer in self.model.buffers():
            dist.broadcast(buffer, 0)
        super().save(path)


ALL_REDUCE = "methods/allreduce"
QUANTIZED = "methods/quantized_allreduce"
AUTO = Case(width=64, waiting_steps=1, recipes=(ALL_REDUCE, QUANTIZED), steps=17)
RECIPE = Case(width=64, method=QUANTIZED, settings={"mixing.compressor.config.bits": 3})
GOSSIP = Case(method="methods/gossip_accum_adam", optimizers=("accum_adamw",))
OF_DDP = {
    "auto": AUTO,
    "auto_four_nodes": replace(AUTO, nodes=4),
    "auto_accum_adamw": replace(AUTO, optimizers=("accum_adamw",)),
    "recipe": RECIPE,
}
OF_ENGINE = {
    "recipe_fsdp2": replace(RECIPE, inside="fsdp2"),
    "gossip": GOSSIP,
    "gossip_fsdp2": replace(GOSSIP, inside="fsdp2"),
    "local_steps_fsdp2": Case(inside="fsdp2"),
}
CASES = Cases(
    processes=4,
    nodes=2,
    by_name={
        **OF_DDP,
        **OF_ENGINE,
        **{
            f"{name}_distributed": replace(one, saver=saver)
            for cases, saver in ((OF_DDP, WithFirstBuffers), (OF_ENGINE, Distributed))
            for name, one in cases.items()
        },
        "auto_rank_0": replace(AUTO, saver=RankZero),
        "auto_optimizer": replace(AUTO, wraps_optimizer=True),
    },
)
store = CASES.store
