"""Four processes on two nodes under method="auto", as four workers or as one for each node."""

import torch
import torch.distributed as dist
from auto_job import Case
from auto_one_job import Cases
from auto_savers import Distributed, Each, Flattened, Gathered, RankZero


class WithEqualBuffers(Distributed):
    """The checkpoint takes a worker's buffers from either process, but DDP uses the first's."""

    def save(self, path: str) -> None:
        for buffer in self.model.buffers():
            by_rank = [torch.empty_like(buffer) for _ in range(dist.get_world_size())]
            dist.all_gather(by_rank, buffer)
            buffer.copy_(by_rank[dist.get_rank() // 2 * 2])
        super().save(path)


CASES = Cases(
    processes=4,
    nodes=2,
    by_name={
        "each": Case(Each, ("sgd",)),
        "rank_0": Case(RankZero),
        "distributed": Case(Distributed),
        "measuring": Case(saved_at=3, steps=7),
        "ddp": Case(Each, ("momentum",), inside="ddp"),
        "ddp_distributed": Case(WithEqualBuffers, inside="ddp"),
        "fsdp2": Case(Distributed, inside="fsdp2"),
        "fsdp2_optimizer": Case(Distributed, ("momentum",), wraps_optimizer=True, inside="fsdp2"),
        "fsdp2_flattened": Case(Flattened, inside="fsdp2", dtype=torch.bfloat16),
        "fsdp2_gathered": Case(Gathered, inside="fsdp2"),
    },
)
store = CASES.store
