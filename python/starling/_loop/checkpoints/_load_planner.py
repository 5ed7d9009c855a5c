"""Lets torch.distributed.checkpoint load checkpoints that hold less of Starling's state, or none.

That package fills in a state_dict of the running optimizer, and refuses a checkpoint that lacks one
of its keys. But DDP and release 0f58983e saved the torch optimizer without Starling's keys, and
other numbers of shards or workers have other keys. Leaving the keys out would lose them where they
are saved. Only the planner sees both sides, so Starling's keys are fitted to the checkpoint there.
"""

import functools
import operator
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import torch

from starling import _nested
from starling._gpu._pieces import on_host

if TYPE_CHECKING:
    from torch.distributed.checkpoint import DefaultLoadPlanner

KEY = "starling"
ORIGIN = "origin"  # a state's run and its place there, which only sites record
AUTO = "auto"  # the AutoSchedule of method="auto"
LANES = "lanes"  # the number of lanes, which states from earlier releases lack
PROPERTIES = "properties"  # what a site must still have when it resumes
EDITS = "edits"  # whether the script was seen to change the weights between steps
OPTIONAL_KEYS = AUTO, EDITS, LANES, ORIGIN, PROPERTIES
_Path = tuple[str | int, ...]


def _lookup(state: Any, path: _Path) -> Any:
    return functools.reduce(operator.getitem, path, state)


def is_moment(path: _Path) -> bool:
    """Returns whether it ends in param_groups, group, KEY, shard, worker, moments, number, name."""
    is_in_group = len(path) >= 8 and path[-8] == "param_groups" and isinstance(path[-7], int)
    return is_in_group and (path[-6], path[-3]) == (KEY, "moments")


def _is_group_with_record(value: object) -> bool:
    return isinstance(value, Mapping) and "params" in value and isinstance(value.get(KEY), dict)


def _items_of_any_mapping(value: object) -> _nested.Items:
    return value.items() if isinstance(value, Mapping) else _nested.items(value)


def unshare_memory(state: object) -> None:
    """Gives Starling's keys memory of their own, on the host, before a load fills them in place.

    A worker's weights and moments share memory with torch's keys, which may get any worker's
    values. The other tensors would keep the old engine alive beside the one that the resume makes.
    """
    for group in _nested.search(state, _is_group_with_record, _items_of_any_mapping):
        for shard in group[KEY].values():
            if not isinstance(shard, dict):
                continue
            for name, part in shard.items():
                if "sum_of_moments" not in part:  # Only a plain state_dict() has that key.
                    shard[name] = on_host(part, copy=True)


def skip_duplicates(planner: "DefaultLoadPlanner") -> None:
    """Skips the moments that _save_planner.py has stored only under torch's own keys."""
    metadata = getattr(planner, "metadata", None)
    if metadata is None:
        return
    listed = getattr(metadata, "planner_data", None) or ()
    for name, path in list(getattr(planner, "mappings", {}).items()):
        if is_moment(path) and name in listed and name not in metadata.state_dict_metadata:
            parent = _lookup(planner.original_state_dict, path[:-1])
            del parent[path[-1]]
            del planner.mappings[name]
            planner.state_dict.pop(name, None)


def fit_to_checkpoint(planner: "DefaultLoadPlanner") -> None:
    """Fits what lies under KEY in an optimizer's state to the checkpoint."""
    # A partial load keeps what the checkpoint lacks, and the script may count on that.
    if planner.metadata is not None and not getattr(planner, "allow_partial_load", False):
        _LoadTarget(planner).fit_to_checkpoint()


class _LoadTarget:
    """The state_dict that a load planner fills, kept consistent in its nested and flat forms."""

    def __init__(self, planner: "DefaultLoadPlanner") -> None:
        self._planner = planner
        assert planner.metadata is not None
        self._saved_metadata = planner.metadata
        self._stored: dict[str, Any] = planner.metadata.state_dict_metadata

    def fit_to_checkpoint(self) -> None:
        paths = getattr(self._planner, "mappings", {})
        missing = [paths.get(name, ()) for name in self._planner.state_dict.keys() - self._stored]
        # get_state_dict() joins the groups of several optimizers, so any group may have the key.
        in_groups = {
            path[: i + 3]
            for path in missing
            for i in range(len(path) - 2)
            if path[i] == "param_groups" and path[i + 2] == KEY
        }
        for path in in_groups:
            if self._stored_below(path):
                if ORIGIN in self._value_at(path):
                    self._request_parts_of_writer(path)
                self._drop_absent_parts(path, levels=2)  # shards and workers
                for key in OPTIONAL_KEYS:
                    if ".".join(map(str, (*path, key))) not in self._stored:
                        self._drop((*path, key))
            else:
                self._drop(path)
                self._request_record((*path[:-3], KEY))

    def _value_at(self, path: _Path) -> Any:
        return _lookup(self._planner.original_state_dict, path)

    def _stored_below(self, path: _Path) -> list[str]:
        prefix = "".join(f"{part}." for part in path)
        return [name for name in self._stored if name.startswith(prefix)]

    def _drop(self, path: _Path) -> None:
        self._value_at(path[:-1]).pop(path[-1], None)
        for name, entry_path in list(self._planner.mappings.items()):
            if entry_path[: len(path)] == path:
                del self._planner.mappings[name]
                self._planner.state_dict.pop(name, None)

    def _request_parts_of_writer(self, path: _Path) -> None:
        """Lets a site read the parts of another site, whose checkpoint it has a copy of."""
        for shard, parts in self._value_at(path).items():
            if not isinstance(parts, dict):
                continue
            shard_path = (*path, shard)
            saved_paths = self._saved_metadata.planner_data
            saved = {saved_paths[name][len(shard_path)] for name in self._stored_below(shard_path)}
            absent = parts.keys() - saved
            unread = saved - parts.keys()
            if len(absent) == len(unread) == 1:
                self._rename((*shard_path, absent.pop()), unread.pop())
                skip_duplicates(self._planner)

    def _rename(self, path: _Path, key: str) -> None:
        planner = self._planner
        parent = self._value_at(path[:-1])
        parent[key] = parent.pop(path[-1])
        for name, entry_path in list(planner.mappings.items()):
            if entry_path[: len(path)] != path:
                continue
            new_path = (*path[:-1], key, *entry_path[len(path) :])
            new_name = ".".join(map(str, new_path))
            del planner.mappings[name]
            planner.mappings[new_name] = new_path
            planner.state_dict[new_name] = planner.state_dict.pop(name)

    def _drop_absent_parts(self, path: _Path, levels: int) -> None:
        for name in [name for name, part in self._value_at(path).items() if isinstance(part, dict)]:
            if not self._stored_below((*path, name)):
                self._drop((*path, name))
            elif levels > 1:
                self._drop_absent_parts((*path, name), levels - 1)
            else:
                self._drop_absent_entries((*path, name, "engine"))

    def _drop_absent_entries(self, path: _Path) -> None:
        """A checkpoint of another recipe has other state. The resume checks what has come."""
        for name in [*self._value_at(path[:-1]).get(path[-1], ())]:
            if ".".join(map(str, (*path, name))) not in self._stored:
                self._drop((*path, name))

    def _request_record(self, path: _Path) -> None:
        """Asks for the top-level record just as the checkpoint has it, if it has one."""
        self._drop(path)
        for name in self._stored_below(path):
            entry_path = self._saved_metadata.planner_data[name]
            stored = self._stored[name]
            value = None
            if hasattr(stored, "size"):
                value = torch.empty(stored.size, dtype=stored.properties.dtype, device="cpu")
            # Flattening has dropped the record's empty dicts.
            parent = self._value_at(path[:-1]).setdefault(KEY, {"buffers": {}})
            for part in entry_path[len(path) : -1]:
                parent = parent.setdefault(part, {})
            parent[entry_path[-1]] = value
            self._planner.state_dict[name] = value
            self._planner.mappings[name] = entry_path
