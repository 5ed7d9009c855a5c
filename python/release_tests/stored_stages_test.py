"""A script's checkpoints in each stage of method="auto", and under gossip, open whole."""

import functools
import sys
import unittest
from pathlib import Path
from typing import Any

import apis  # noqa: F401 (It finds `workers`.)
import torch
import torch.distributed as dist
import workers

sys.path.insert(0, str(Path(__file__).absolute().parents[2] / "tests/releases/stored"))

from script_archives import assert_as_stored, each

# What the changelog tells a script that has left its optimizer to the recipe.
UPGRADES = {"of_recipe": {"optimizer.name": "accum_adam", "optimizer.config.lr": 0.012}}


def check_cases(folder: Path, cases: Any) -> None:
    ends = torch.load(folder / f"ends.{dist.get_rank()}.pt")
    for name in cases.by_name:
        found = cases.resume(folder, name, **UPGRADES.get(name, {}))
        wanted = ends["resumed"][name]
        # Loading computes nothing, so the weights, moments and outer state are equal anywhere.
        loaded = ({name: one["at_checkpoint"]} for one in (found, wanted))
        torch.testing.assert_close(*loaded, rtol=0, atol=0)
        assert_as_stored({name: found}, {name: wanted}, folder)
    for name, wanted in ends["replayed"].items():
        assert_as_stored({name: cases.replay(folder, name)}, {name: wanted}, folder)


class StoredStagesTest(unittest.TestCase):
    def check(self, part: str) -> None:
        for folder, script in each(part):
            cases = script.CASES
            workers.run(cases.processes, functools.partial(check_cases, folder, cases))

    def test_each_stage_of_auto_loads_resumes_and_replays(self) -> None:
        self.check("auto_stages")

    def test_gossip_with_accum_adam_loads_and_resumes(self) -> None:
        self.check("gossip")


if __name__ == "__main__":
    unittest.main()
