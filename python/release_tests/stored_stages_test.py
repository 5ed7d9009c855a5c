"""A script's checkpoints in each stage of method="auto", and under gossip, open whole."""

import functools
import os
import sys
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

import apis  # noqa: F401 (It finds `workers`.)
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(Path(__file__).absolute().parents[2] / "tests/releases/stored"))

from script_archives import assert_as_stored, assert_near, each

SLOW_LINK = "methods/slow_link"
QUANTIZED = "methods/quantized_allreduce"
# What the changelog tells a script that has left its optimizer to the recipe.
UPGRADES = {"of_recipe": {"optimizer.name": "accum_adam", "optimizer.config.lr": 0.012}}


def is_ddp(case: Any) -> bool:
    return bool(case.recipes) and SLOW_LINK not in case.recipes


def comparable(end: dict[str, Any], case: Any) -> dict[str, Any]:
    """Leaves out in what torch's own DDP differs from the all-reduce that has stored the run."""
    if is_ddp(case):  # No engine runs, whose only entry was the largest learning rate so far.
        assert end["at_checkpoint"]["method"].pop().keys() <= {"lr_max"}
    # Until its next forward pass, DDP leaves each process its own last update of the buffers.
    is_source = dist.get_rank() == 0 if is_ddp(case) else os.environ["LOCAL_RANK"] == "0"
    if case.recipes and not case.group and not is_source:
        del end["own"]
    return end


def check_cases(folder: Path, cases: Any) -> None:
    ends = torch.load(folder / f"ends.{dist.get_rank()}.pt")
    for name, case in cases.by_name.items():
        found = comparable(cases.resume(folder, name, **UPGRADES.get(name, {})), case)
        wanted = comparable(ends["resumed"][name], case)
        # Loading computes nothing, so the weights, moments and outer state are equal anywhere.
        loaded = ({name: one["at_checkpoint"]} for one in (found, wanted))
        torch.testing.assert_close(*loaded, rtol=0, atol=0)
        # After a resume DDP's first pass has other buckets, and so another order of its sums.
        if not is_ddp(case):
            assert_as_stored({name: found}, {name: wanted}, folder)
        elif "BF16" not in case.recipes:
            assert_near({name: found}, {name: wanted})
        else:
            assert found["trained"] == wanted["trained"] and found["average"].isfinite().all()
    for name, stored in ends["replayed"].items():
        case = cases.by_name[name]
        found = comparable(cases.replay(folder, name), case)
        assert_as_stored({name: found}, {name: comparable(stored, case)}, folder)


def check_quantized_cases(folder: Path, cases: Any) -> None:
    """A replay takes the compressor that has run, and a resume today's."""
    ends = torch.load(folder / f"ends.{dist.get_rank()}.pt")
    for name, case in cases.by_name.items():
        found = cases.resume(folder, name)
        wanted = ends["resumed"][name]
        loaded = ({name: one["at_checkpoint"]} for one in (found, wanted))
        torch.testing.assert_close(*loaded, rtol=0, atol=0)
        if QUANTIZED in (case.method, *case.recipes):
            assert found["trained"] == wanted["trained"] and found["average"].isfinite().all()
        else:
            assert_as_stored({name: found}, {name: wanted}, folder)
    for name, stored in ends["replayed"].items():
        assert_as_stored({name: cases.replay(folder, name)}, {name: stored}, folder)


class StoredStagesTest(unittest.TestCase):
    def check(self, part: str, check: Callable[[Path, Any], None] = check_cases) -> None:
        for folder, script in each(part):
            cases = script.CASES
            workers.run(cases.processes, functools.partial(check, folder, cases))

    def test_each_stage_of_auto_loads_resumes_and_replays(self) -> None:
        self.check("auto_stages")

    def test_gossip_with_accum_adam_loads_and_resumes(self) -> None:
        self.check("gossip")

    def test_quantized_all_reduce_accum_adamw_and_shards_load_resume_and_replay(self) -> None:
        self.check("quantized", check_quantized_cases)


if __name__ == "__main__":
    unittest.main()
