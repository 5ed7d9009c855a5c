"""Four processes on two nodes, saved in each stage of method="auto"."""

from dataclasses import replace

from auto_job import Case
from auto_one_job import Cases
from auto_savers import Distributed, RankZero

ALL_REDUCE = "methods/allreduce"
SLOW_LINK = "methods/slow_link"
STAGES = {
    "exact": Case(waiting_steps=0.1, recipes=(ALL_REDUCE,), steps=17),
    "bfloat16": Case(waiting_steps=0.4, recipes=(ALL_REDUCE, "BF16"), steps=17),
    "nodes": Case(waiting_steps=10, recipes=(ALL_REDUCE, SLOW_LINK)),
    "processes": Case(group="process", recipes=(SLOW_LINK,)),
}
CASES = Cases(
    processes=4,
    nodes=2,
    by_name={
        **STAGES,
        **{f"{name}_distributed": replace(one, saver=Distributed) for name, one in STAGES.items()},
        **{f"{name}_optimizer": replace(one, wraps_optimizer=True) for name, one in STAGES.items()},
        "exact_rank_0": replace(STAGES["exact"], saver=RankZero),
        "one_node": Case(nodes=1, recipes=(ALL_REDUCE,)),
    },
)
store = CASES.store
