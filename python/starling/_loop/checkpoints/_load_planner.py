"""Lets torch.distributed.checkpoint load checkpoints that hold less of Starling's state, or none.

That package fills in a state_dict of the running optimizer, and refuses a checkpoint that lacks one
of its keys. But DDP and release 0f58983e saved the torch optimizer without Starling's keys, and
other numbers of shards or workers have other keys. Leaving the keys out would lose them where they
are saved. Only the planner sees both sides, so Starling's keys are fitted to the checkpoint there.
"""

import functools
import operator
import sys
from typing import Any

import torch

_Path = tuple[str | int, ...]


def fit_in_loads(key: str) -> None:
    """From now on, loads fit what lies under `key` in an optimizer's state to the checkpoint."""
    module = sys.modules.get("torch.distributed.checkpoint.default_planner")
    if module is not None:  # Importing it would cost every script a second.
        _extend(module.DefaultLoadPlanner, key)


@functools.cache
def _extend(kind: Any, key: str) -> None:
    create_local_plan = kind.create_local_plan

    @functools.wraps(create_local_plan)
    def fit_and_create(planner: Any) -> Any:
        # A partial load keeps what the checkpoint lacks, and the script may count on that.
        if planner.metadata is not None and not getattr(planner, "allow_partial_load", False):
            _Template(planner, key).fit()
        return create_local_plan(planner)

    kind.create_local_plan = fit_and_create


class _Template:
    """The state_dict that a planner fills, which it holds both nested and flat."""

    def __init__(self, planner: Any, key: str) -> None:
        self._planner, self._key = planner, key
        self._stored = planner.metadata.state_dict_metadata

    def fit(self) -> None:
        paths = getattr(self._planner, "mappings", {})
        missing = [paths.get(name, ()) for name in self._planner.state_dict.keys() - self._stored]
        # get_state_dict() joins the groups of several optimizers, so any group may have the key.
        in_groups = {
            path[: i + 3]
            for path in missing
            for i in range(len(path) - 2)
            if path[i] == "param_groups" and path[i + 2] == self._key
        }
        for path in in_groups:
            if self._stored_below(path):
                self._drop_absent_parts(path, levels=2)  # shards and workers
            else:
                self._drop(path)
                self._take_record((*path[:-3], self._key))

    def _at(self, path: _Path) -> Any:
        return functools.reduce(operator.getitem, path, self._planner.original_state_dict)

    def _stored_below(self, path: _Path) -> list[str]:
        prefix = "".join(f"{part}." for part in path)
        return [name for name in self._stored if name.startswith(prefix)]

    def _drop(self, path: _Path) -> None:
        self._at(path[:-1]).pop(path[-1], None)
        for name, place in list(self._planner.mappings.items()):
            if place[: len(path)] == path:
                del self._planner.mappings[name]
                self._planner.state_dict.pop(name, None)

    def _drop_absent_parts(self, path: _Path, levels: int) -> None:
        for name in [name for name, part in self._at(path).items() if isinstance(part, dict)]:
            if not self._stored_below((*path, name)):
                self._drop((*path, name))
            elif levels > 1:
                self._drop_absent_parts((*path, name), levels - 1)

    def _take_record(self, path: _Path) -> None:
        """Asks for the top-level record just as the checkpoint has it, if it has one."""
        self._drop(path)
        for name in self._stored_below(path):
            place, stored = self._planner.metadata.planner_data[name], self._stored[name]
            value = None
            if hasattr(stored, "size"):
                value = torch.empty(stored.size, dtype=stored.properties.dtype, device="cpu")
            # Flattening has dropped the record's empty dicts.
            owner = self._at(path[:-1]).setdefault(self._key, {"buffers": {}})
            for part in place[len(path) : -1]:
                owner = owner.setdefault(part, {})
            owner[place[-1]] = self._planner.state_dict[name] = value
            self._planner.mappings[name] = place
