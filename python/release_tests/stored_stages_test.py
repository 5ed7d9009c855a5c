"""A script's checkpoints in each stage of method="auto", and under gossip, open whole."""

import dataclasses
import functools
import itertools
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

import loaded_state
from script_archives import assert_as_stored, assert_near, each

SLOW_LINK = "methods/slow_link"
QUANTIZED = "methods/quantized_allreduce"
# What the changelog tells a script that has left its optimizer to the recipe.
UPGRADES = {"of_recipe": {"optimizer.name": "accum_adam", "optimizer.config.lr": 0.012}}


def is_ddp(case: Any) -> bool:
    return bool(case.recipes) and SLOW_LINK not in case.recipes


def has_local_steps(case: Any) -> bool:
    """Those go on with today's compressor, and so to other bits."""
    return case.method == "auto" and not is_ddp(case)


def assert_has_loaded(found: dict[str, Any], wanted: dict[str, Any], name: str) -> None:
    """Loading computes next to nothing, so the weights, moments and outer state are equal."""
    loaded, stored = found["at_checkpoint"], wanted["at_checkpoint"]
    stored["method"] = [*map(loaded_state.without_residual, stored["method"])]
    for own, saved in zip(loaded["moments"], stored["moments"], strict=True):
        if own.pop("scaled_at", None) is not None:  # AccumAdamW shows them times a power of two.
            for state, key in itertools.product((own, saved), ("exp_avg", "exp_avg_sq")):
                state[key] = state[key].frexp().mantissa
    torch.testing.assert_close({name: loaded}, {name: stored}, rtol=0, atol=0)


def assert_has_trained(found: dict[str, Any], wanted: dict[str, Any]) -> None:
    assert found["trained"] == wanted["trained"] and found["average"].isfinite().all()


def assert_replays(cases: Any, folder: Path, name: str, stored: dict[str, Any]) -> None:
    case = cases.by_name[name]
    if has_local_steps(case):
        with loaded_state.replay_that_warns():
            assert_has_trained(cases.replay(folder, name), stored)
        return
    found = cases.replay(folder, name)
    if "accum_adamw" in case.optimizers:
        del found["at_checkpoint"]["moments"], stored["at_checkpoint"]["moments"]
    assert_as_stored({name: comparable(found, case)}, {name: comparable(stored, case)}, folder)


def drop_engine_state(end: dict[str, Any]) -> None:
    """Under the hook no engine runs, whose only entry was the largest learning rate so far."""
    assert end["at_checkpoint"]["method"].pop().keys() <= {"lr_max"}


def comparable(end: dict[str, Any], case: Any) -> dict[str, Any]:
    """Leaves out in what torch's own DDP differs from the all-reduce that has stored the run."""
    if is_ddp(case):
        drop_engine_state(end)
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
        assert_has_loaded(found, wanted, name)
        if has_local_steps(case) or "BF16" in case.recipes:
            assert_has_trained(found, wanted)
        elif is_ddp(case):  # After a resume its first pass has other buckets, and so other sums.
            assert_near({name: found}, {name: wanted})
        else:
            assert_as_stored({name: found}, {name: wanted}, folder)
    for name, stored in ends["replayed"].items():
        assert_replays(cases, folder, name, stored)


def check_quantized_cases(folder: Path, cases: Any) -> None:
    """A replay of all-reduce takes the compressor that has run, and a resume today's."""
    # The release has kept the two nodes of the first case, also where a later one names four.
    by_name = {name: dataclasses.replace(case, nodes=None) for name, case in cases.by_name.items()}
    cases = dataclasses.replace(cases, by_name=by_name)
    ends = torch.load(folder / f"ends.{dist.get_rank()}.pt")
    for name, case in cases.by_name.items():
        found = cases.resume(folder, name)
        wanted = ends["resumed"][name]
        if case.method == QUANTIZED and case.inside == "fsdp2":
            drop_engine_state(found)
            drop_engine_state(wanted)
        assert_has_loaded(found, wanted, name)
        if has_local_steps(case) or QUANTIZED in (case.method, *case.recipes):
            assert_has_trained(found, wanted)
        else:
            assert_as_stored({name: found}, {name: wanted}, folder)
    for name, stored in ends["replayed"].items():
        assert_replays(cases, folder, name, stored)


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
