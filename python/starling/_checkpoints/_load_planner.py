"""Lets torch.distributed.checkpoint load checkpoints that hold less of Starling's state, or none.

That package fills in a state_dict of the running optimizer, and refuses a checkpoint that lacks one
of its keys. But DDP saves the torch optimizer without Starling's keys, and other numbers of shards
or workers have other keys. Leaving the keys out would lose them where they are saved. Only the
planner sees both sides, so Starling's keys are fitted to the checkpoint there.
"""

import contextlib
import functools
import operator
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, TypeGuard

import torch
import torch.distributed as dist

from starling._base import _nested
from starling._base.gpu._pieces import on_host
from starling._comm import _node_group
from starling._method.engine._final_average import FINAL_AVERAGE
from starling._stored import _distributed

if TYPE_CHECKING:
    from torch.distributed.checkpoint import DefaultLoadPlanner

KEY = "starling"
ENGINE = "engine"  # the method's named tensors, in each part of a record
ORIGIN = "origin"  # a state's run and its place there, which only sites record
AUTO = "auto"  # the AutoSchedule of method="auto"
LANES = "lanes"  # the number of lanes
PROPERTIES = "properties"  # what a site must still have when it resumes
EDITS = "edits"  # whether the script was seen to change the weights between steps
STAMP = "stamp"  # what tells the record's age (_record_age.py)
REGIMES = "stages"  # the regimes of method="auto" in one job
TOKENS = "tokens"  # of one worker since its last outer step, if the script counts them
OPTIONAL_KEYS = AUTO, EDITS, LANES, ORIGIN, PROPERTIES, REGIMES, STAMP
_Path = tuple[str | int, ...]

# The records that loads have filled in since the last step, by id. A framework that rebuilds the
# optimizer's state from its own keys does not hand them back.
_filled: dict[int, dict[str, Any]] = {}
_place_of_shard: tuple[int, str] | None = None


def set_place_of_shard(place: tuple[int, str] | None) -> None:
    """Names this process's worker and shard for the coming load, or None for an unsharded model."""
    global _place_of_shard
    _place_of_shard = place


def take_filled(record_id: int) -> dict[str, Any] | None:
    return _filled.pop(record_id, None)


def forget_filled() -> None:
    _filled.clear()


def _name(path: _Path) -> str:
    return ".".join(map(str, path))


def _lookup(state: Any, path: _Path) -> Any:
    return functools.reduce(operator.getitem, path, state)


def _has_stored_form(value: object, stored: Any) -> bool:
    if not hasattr(stored, "size"):  # It was pickled.
        return isinstance(value, str)
    if not isinstance(value, torch.Tensor):
        return False
    return value.shape == stored.size and value.dtype == stored.properties.dtype


def is_moment(path: _Path) -> bool:
    """Returns whether it ends in param_groups, group, KEY, shard, worker, moments, number, name."""
    is_in_group = len(path) >= 8 and path[-8] == "param_groups" and isinstance(path[-7], int)
    return is_in_group and (path[-6], path[-3]) == (KEY, "moments")


def is_record(value: object) -> TypeGuard[dict[str, Any]]:
    """Recognizes the form that a parameter group holds, wherever a framework has put it."""
    return isinstance(value, dict) and value.keys() >= {"format", "steps", "method", "workers"}


def records_in(state: object) -> list[dict[str, Any]]:
    """Lists a record once for each place that holds it."""
    return [*_nested.search(state, is_record, _items_of_any_mapping)]


def _is_in_group(path: _Path) -> bool:
    return len(path) >= 3 and path[-3] == "param_groups" and isinstance(path[-2], int)


def _items_of_any_mapping(value: object) -> _nested.Items:
    return value.items() if isinstance(value, Mapping) else _nested.items(value)


def unshare_memory(state: object) -> None:
    """Gives Starling's keys memory of their own, on the host, before a load fills them in place.

    A worker's weights and moments share memory with torch's keys, which may get any worker's
    values. The other tensors would keep the old engine alive beside the one that the resume makes.
    """
    for record in {id(record): record for record in records_in(state)}.values():
        for shard in record.values():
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
    if planner.metadata is not None:
        _LoadTarget(planner).fit_to_checkpoint()


class _LoadTarget:
    """The state_dict that a load planner fills, kept consistent in its nested and flat forms."""

    def __init__(self, planner: "DefaultLoadPlanner") -> None:
        self._planner = planner
        assert planner.metadata is not None
        self._saved_metadata = planner.metadata
        self._stored: dict[str, Any] = planner.metadata.state_dict_metadata
        self._repeats: set[_Path] = set()

    def fit_to_checkpoint(self) -> None:
        for path in self._paths_of_records():
            if f"{_name(path)}.format" in self._stored:
                record = self._value_at(path)
                _filled[id(record)] = record
                if REGIMES in record or _name((*path, REGIMES)) in self._stored:
                    self._request_any_regime(path)
                    continue
            # A partial load keeps what the checkpoint lacks, and the script may count on that.
            if not getattr(self._planner, "allow_partial_load", False) and self._lacks_any(path):
                self._fit_record(path)
            if f"{_name(path)}.format" in self._stored:
                for engine_path in self._paths_of_engines(path):
                    self._request_as_stored(engine_path)
                    self._request_optional(engine_path[:-1])
                    # Their names depend on the wrappers around the model.
                    if self._stored_below(buffers_path := (*engine_path[:-1], "buffers")):
                        self._value_at(engine_path[:-1]).setdefault("buffers", {})
                        self._request_as_stored(buffers_path)

    def _paths_of_records(self) -> list[_Path]:
        """Leaves one place of a record that a framework has given to each parameter's name."""
        planner = self._planner
        mappings: dict[str, _Path] = getattr(planner, "mappings", {})
        places: dict[object, list[_Path]] = {}
        for entry_path in mappings.values():
            path = entry_path[:-1]
            if entry_path[-1] == "format" and KEY in _name(path):
                with contextlib.suppress(LookupError):  # Flattening has made strings of all keys.
                    if is_record(record := self._value_at(path)):
                        key = path if _is_in_group(path) else id(record)
                        places.setdefault(key, []).append(path)
        kept = [
            max(paths, key=lambda path: f"{_name(path)}.format" in self._stored)
            for paths in places.values()
        ]
        repeats = {path for paths in places.values() for path in paths}.difference(kept)
        depths = {*map(len, repeats)}
        for name, entry_path in list(mappings.items()):
            if any(entry_path[:depth] in repeats for depth in depths):
                del mappings[name]
                planner.state_dict.pop(name, None)
        self._repeats = repeats
        return kept

    def _request_any_regime(self, path: _Path) -> None:
        """Asks for the record as it is stored, since the regime decides its keys and workers."""
        record = self._value_at(path)
        for key in list(record):
            self._drop((*path, key))
        saved_paths = self._saved_metadata.planner_data
        stored = {name: saved_paths[name][len(path) :] for name in self._stored_below(path)}
        workers = {inner[1] for inner in stored.values() if len(inner) > 2} - {"shared"}
        worker = dist.get_rank()
        if _place_of_shard is not None:
            worker, shard = _place_of_shard
            of_shard = {
                name: one for name, one in stored.items() if len(one) <= 2 or one[0] == shard
            }
            if any(len(inner) > 2 for inner in of_shard.values()):
                stored = of_shard
        elif (REGIMES,) in stored.values():
            worker = _node_group.layout_of_job(torch.device("cpu")).node_of_rank[worker]
        own = f"worker {worker}" if f"worker {worker}" in workers else min(workers, default="")
        for name, inner in stored.items():
            if len(inner) <= 2 or inner[1] in ("shared", own):
                parent = record
                for key in inner[:-1]:
                    parent = parent.setdefault(key, {})
                parent[inner[-1]] = self._request(name, (*path, *inner))

    def _lacks_any(self, path: _Path) -> bool:
        missing = self._planner.state_dict.keys() - self._stored
        return any(name.startswith(f"{_name(path)}.") for name in missing)

    def _fit_record(self, path: _Path) -> None:
        if not self._stored_below(path):
            self._drop_record(path)
            return
        if ORIGIN in self._value_at(path):
            self._request_parts_of_writer(path)
        self._drop_absent_parts(path, levels=2)  # shards and workers
        for key in OPTIONAL_KEYS:
            if _name((*path, key)) not in self._stored:
                self._drop((*path, key))

    def _drop_record(self, path: _Path) -> None:
        record = self._value_at(path)
        self._drop(path)
        for repeat in self._repeats:
            parent = self._value_at(repeat[:-1])
            if parent.get(repeat[-1]) is record:
                del parent[repeat[-1]]
        if _is_in_group(path):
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
            new_name = _name(new_path)
            del planner.mappings[name]
            planner.mappings[new_name] = new_path
            planner.state_dict[new_name] = planner.state_dict.pop(name)

    def _drop_absent_parts(self, path: _Path, levels: int) -> None:
        for name in [name for name, part in self._value_at(path).items() if isinstance(part, dict)]:
            if not self._stored_below((*path, name)):
                self._drop((*path, name))
            elif levels > 1:
                self._drop_absent_parts((*path, name), levels - 1)
            elif not (_is_in_group(path[:-1]) or self._stored_below((*path, name, "moments"))):
                self._drop((*path, name, "moments"))

    def _paths_of_engines(self, path: _Path) -> Iterator[_Path]:
        """Yields the engine's entries in each part of a record that the checkpoint has too."""
        value = self._value_at(path)
        if ENGINE in value:
            if self._stored_below(path):
                yield (*path, ENGINE)
            return
        for key, part in list(value.items()):
            if isinstance(part, dict):
                yield from self._paths_of_engines((*path, key))

    def _request_as_stored(self, path: _Path) -> None:
        """Asks for the stored entries, with their types and shapes, and for no others.

        The resume converts and checks them once they have come.
        """
        entries = self._value_at(path)
        for key in list(entries):
            if _name((*path, key)) not in self._stored:
                self._drop((*path, key))
        for name in self._stored_below(path):
            key = name.removeprefix(f"{_name(path)}.")
            if not _has_stored_form(entries.get(key), self._stored[name]):
                entries[key] = self._request(name, (*path, key))

    def _request_optional(self, part: _Path) -> None:
        """Asks for what a worker has only at times, and a job that is about to load never has."""
        for key in TOKENS, FINAL_AVERAGE:
            path = (*part, key)
            if _name(path) in self._stored:
                self._value_at(part)[key] = self._request(_name(path), path)
            else:
                self._drop(path)

    def _request(self, name: str, path: _Path) -> torch.Tensor | None:
        """Returns the placeholder for a stored entry, which the caller puts at `path`."""
        stored = self._stored[name]
        value = None
        if hasattr(stored, "size"):
            value = torch.empty(stored.size, dtype=stored.properties.dtype, device="cpu")
        self._planner.state_dict[name] = value
        self._planner.mappings[name] = path
        return value

    def _request_record(self, path: _Path) -> None:
        """Asks for the top-level record just as the checkpoint has it, if it has one."""
        self._drop(path)
        paths = {name: self._saved_metadata.planner_data[name] for name in self._stored_below(path)}
        if paths:
            record = _distributed.request_top_level_record(paths, len(path), self._request)
            self._value_at(path[:-1])[KEY] = record
