"""Checkpoints the state that an algorithm keeps in its attributes instead of `w.state`.

A resumed run builds the algorithm again and calls `start`, which gives the same objects as the
first time. A checkpoint holds those that have changed since, by their paths from `self`, and the
memory of all tensors and arrays, which `start` may have copied from the parameters. They are
refilled in place, so views and aliases remain what they were.
"""

import collections
import functools
import hashlib
import json
import types
import warnings
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import torch

from starling._plugins import _contents, _shared_state
from starling._plugins._contents import Content
from starling._plugins._object_codec import Decoder, Encoder, UnsavableError
from starling._plugins._parts import Algorithm
from starling._plugins._storages import Storage
from starling._plugins._worker import Worker

_FORMAT = 1
_ADVICE = "keep state in w.state(), or compute it from w.step"
# Shared state is compared before and after so many first steps, and as many first mixings.
_WATCHED_STEPS = 3


class _TrackedObject(NamedTuple):
    """An object that an algorithm can reach, with its content when it was found."""

    value: object
    content: Content | None  # None for shared objects and resources


class _EncodedChanges(NamedTuple):
    """The serialized objects that changed since `start`, and the paths that cannot be saved."""

    encoder: Encoder
    records: dict[str, Any]
    unsaved: list[str]
    iterators: list[str]  # Unlike `unsaved`, these prevent a resume.


def _summarize(paths: Iterable[str]) -> str:
    names = list(dict.fromkeys(paths))
    text = ", ".join(names[:3])
    if len(names) > 3:
        text += f" and {len(names) - 3} more"
    return text


def _container_paths(paths: Iterable[str]) -> list[str]:
    """Leaves out the keys of shared containers, so that all workers give the same warning."""
    return [path.partition("[")[0] for path in paths]


def _is_script_variable(path: str) -> bool:
    return path.startswith(_shared_state.GLOBAL) and _shared_state.in_own_loop()


def _walk(roots: Mapping[str, object], shared: set[int]) -> dict[str, _TrackedObject]:
    """Returns the objects that are reachable from `roots`, by their shortest paths."""
    found: dict[str, _TrackedObject] = {}
    seen: set[int] = set()
    queue = collections.deque(roots.items())
    while queue:
        path, value = queue.popleft()
        if id(value) in seen:
            continue
        seen.add(id(value))
        while path in found:  # Two keys may look alike.
            path += "'"
        if id(value) in shared or _contents.is_resource(value):
            found[path] = _TrackedObject(value, None)
            continue
        content = _contents.content_of(value)
        found[path] = _TrackedObject(value, content)
        queue.extend((path + label, child) for label, child in content.children())
        queue.append((path + ".__class__", type(value)))
    return found


class AttributeState:
    """A tracker that saves and restores the changes to an algorithm's attributes after `start`."""

    starts = 0  # of all algorithms in this process, which may set class attributes

    @classmethod
    def count_start(cls) -> None:
        cls.starts += 1

    def __init__(self, algorithm: Algorithm, w: Worker) -> None:
        self._name = type(algorithm).__name__
        self._arguments = repr(vars(algorithm).get("_starling_call"))
        vectors = {"w.x": w.x, "w.g": w.g, **{f"w.state({n!r})": v for n, v in w._states.items()}}
        mixers = {f"mixer {number}": mixer for number, mixer in enumerate(w._mixers)}
        roots = {**vectors, **mixers, "w": w, "self": algorithm}
        self._storages = {path: Storage(vector) for path, vector in vectors.items()}
        # A function that start() has made has a closure of its own, which is no shared state.
        code = [
            value
            for value, _ in _walk(roots, set()).values()
            if isinstance(value, type)
            or (isinstance(value, types.FunctionType) and "<locals>" not in value.__qualname__)
        ]
        self._shared = _shared_state.SharedState(algorithm, code, self._storages.values())
        self._objects = _walk(roots, self._shared.ids - set(map(id, roots.values())))
        self._paths = {id(value): path for path, (value, _) in self._objects.items()}
        self._digests: dict[str, bytes] = {}  # of the storages that the algorithm owns
        addresses = set()
        for path, (value, content) in self._objects.items():
            storage = Storage.of(value) if content is not None else None
            if storage is None or any(self._storages[name].holds(storage) for name in vectors):
                continue
            key = storage.device, storage.address, storage.size
            if key not in addresses or not storage.size:
                addresses.add(key)
                self._storages[path] = storage
                self._digests[path] = storage.digest()
        self._sizes = {path: storage.size for path, storage in self._storages.items()}
        has_mutable_objects = any(
            content is not None and path not in roots and not isinstance(value, tuple)
            for path, (value, content) in self._objects.items()
        )
        self._may_change = has_mutable_objects or any(
            isinstance(item, functools.cached_property)
            for kind in type(algorithm).__mro__
            for item in vars(kind).values()
        )
        self._step = -1  # the last one that the objects have seen
        self._has_gap = False  # The run resumed without its attributes, and has not yet warned.
        # The built-in methods need no watching, and may have many clients.
        is_built_in = type(algorithm).__module__ == "starling.methods"
        self._watched_steps = _WATCHED_STEPS if is_built_in else 0
        self._watched_mixings = self._watched_steps
        self._shared_changes: dict[str, int] = {}  # the first step that has changed each path
        self._unsaved_shared: list[str] = []  # the paths that have changed in several steps
        self._has_warned_of_resume = False
        self._before: tuple[int, _shared_state.Snapshot] | None = None
        self._latest_snapshot: _shared_state.Snapshot | None = None  # once caches are filled

    def before(self, step: int, mixes: bool) -> None:
        """Is called before each `begin` and `step` of the algorithm."""
        if step > 0 and self._step < 0:
            self._has_gap = self._may_change
        if self._watched_steps < _WATCHED_STEPS or (
            mixes and self._watched_mixings < _WATCHED_STEPS
        ):
            self._before = AttributeState.starts, self._shared.snapshot()

    def after(self, step: int, mixes: bool, ends_step: bool) -> None:
        """Warns of state that no checkpoint can hold. A run that is never resumed needs none."""
        self._step = step
        if self._before is None:
            return
        starts, before = self._before
        self._before = None
        self._latest_snapshot = self._shared.snapshot()
        if starts == AttributeState.starts:
            # What changes in one step only may be a cache that was filled for other tensors.
            for path in _shared_state.changes(before, self._latest_snapshot):
                first_step = self._shared_changes.setdefault(path, step)
                if first_step != step and not _is_script_variable(path):
                    self._unsaved_shared += _container_paths([path])
        if not ends_step:
            return
        self._watched_steps += 1
        if mixes:
            self._watched_mixings += 1
        _, _, unsaved, iterators = self._encode()
        self._warn_of_resume(iterators)
        self._warn_of_unsaved([*unsaved, *_container_paths(self._shared_changes)])
        if self._has_gap:
            self._warn_of_gap([*self._changed_storages(), *self._changed_objects()])

    def save(self) -> bytes:
        """Returns a JSON header and the storages' bytes, or b"" if nothing could be state."""
        encoder, objects, unsaved, iterators = self._encode()
        changed = self._changed_storages()
        if self._latest_snapshot is not None:
            shared = _shared_state.changes(
                self._latest_snapshot, self._shared.snapshot(), with_growth=True
            )
            unsaved += _container_paths(self._shared_changes)
            unsaved += _container_paths(path for path in shared if not _is_script_variable(path))
        self._warn_of_resume(iterators)
        self._warn_of_unsaved(unsaved)
        self._warn_of_gap([*changed, *objects])
        if not (self._may_change or objects or unsaved or iterators):
            return b""
        header = {
            "format": _FORMAT,
            "step": self._step,
            "lost": unsaved,
            "iterators": iterators,
            **({"shared": self._unsaved_shared[:1]} if self._unsaved_shared else {}),
            "arguments": self._arguments,
            "storages": [
                [path, self._sizes[path], self._storages[path].size, path in changed]
                for path in self._digests
            ],
            "new_storages": [[str(s.device), s.size] for s in encoder.new_storages],
            "objects": {p: [type(self._objects[p].value).__name__, objects[p]] for p in objects},
        }
        storages = [*(self._storages[path] for path in self._digests), *encoder.new_storages]
        data = [storage.read() for storage in storages if storage.size]
        return b"".join([json.dumps(header).encode(), b"\n", *data])

    def load(self, saved: bytes) -> None:
        """Restores the result of `save`, before the first step."""
        try:
            end = saved.index(b"\n")
            header = json.loads(saved[:end])
            if header["format"] != _FORMAT:
                raise ValueError(f"format {header['format']}")
            obstacle = self._resume_obstacle(header["iterators"], header.get("shared", []))
            if not obstacle:
                with torch.no_grad():
                    self._fill(header, memoryview(saved)[end + 1 :])
        except (LookupError, TypeError, ValueError, RuntimeError, AttributeError) as error:
            raise ValueError(
                f"the saved attributes are damaged, or do not fit what start() has made ({error}); "
                "start() must make the same objects in every run, or else keep state in w.state()"
            ) from None
        if obstacle:
            raise ValueError(f"the run cannot be resumed, because {obstacle}")
        self._step = header["step"]
        self._warn_of_unsaved(header["lost"])

    def _fill(self, header: Mapping[str, Any], data: memoryview) -> None:
        new_storages = [
            Storage(torch.empty(0, device=device)) for device, _ in header["new_storages"]
        ]
        sizes = [size for _, size in header["new_storages"]]
        if sum(sizes) + sum(size for _, _, size, _ in header["storages"]) != len(data):
            raise ValueError("their length is wrong")
        for path, initial_size, size, has_changed in header["storages"]:
            values = data[:size]
            data = data[size:]
            fits = path in self._digests and self._sizes[path] == initial_size
            if has_changed and not fits:
                raise ValueError(path)
            # A constant is restored only if the constructor's arguments are the same and its bytes
            # differ. One with equal bytes may lie in read-only memory.
            if has_changed or (
                fits
                and header["arguments"] == self._arguments
                and hashlib.sha256(values).digest() != self._digests[path]
            ):
                self._storages[path].write(values)
        for storage, size in zip(new_storages, sizes, strict=True):
            storage.write(data[:size])
            data = data[size:]
        known = {p: value for p, (value, _) in self._objects.items()}
        decoder = Decoder(known, self._storages, new_storages, self._admit)
        for path, (kind, record) in header["objects"].items():
            value, content = self._objects[path]
            if content is None or type(value).__name__ != kind:
                raise ValueError(path)
            decoder.fill(value, record)

    def _admit(self, name: str, code: object) -> None:
        from starling_interpreter import trust  # It exists once the engine has run Python.

        if not (trust.is_given() or self._shared.owns(code)):
            raise trust.refusal(f"state of {self._name}", name)

    def _changed_storages(self) -> list[str]:
        return [p for p, digest in self._digests.items() if self._storages[p].digest() != digest]

    def _changed_objects(self) -> list[str]:
        return [
            path
            for path, (value, initial) in self._objects.items()
            if initial is not None and not initial.is_same(_contents.content_of(value))
        ]

    def _encode(self) -> _EncodedChanges:
        changed = self._changed_objects()
        iterators = [path for path in changed if _contents.is_iterator(self._objects[path].value)]
        unsaved: list[str] = []
        while True:  # After a failure the numbers of new objects must start again.
            encoder = Encoder(self._paths, self._storages)
            records = {}
            try:
                for path in changed:
                    if path not in unsaved and path not in iterators:
                        records[path] = encoder.content(self._objects[path].value)
            except UnsavableError as error:
                if error.is_iterator:
                    iterators.append(path)
                else:
                    unsaved.append(path)
            except RecursionError:
                unsaved.append(path)
            else:
                return _EncodedChanges(encoder, records, unsaved, iterators)

    @staticmethod
    def _resume_obstacle(iterators: list[str], shared: list[str]) -> str:
        """Returns why a resume would be wrong, or an empty text."""
        if iterators:
            return (
                f"no checkpoint can hold the position of the iterator in {iterators[0]}; {_ADVICE}"
            )
        if shared:
            return (
                f"it changes {shared[0]}, which the workers of a process share and no checkpoint "
                f"holds; {_ADVICE}"
            )
        return ""

    def _warn_of_resume(self, iterators: list[str]) -> None:
        obstacle = self._resume_obstacle(iterators, self._unsaved_shared)
        if obstacle and not self._has_warned_of_resume:
            self._has_warned_of_resume = True
            self._warn(f"the run cannot be resumed, because {obstacle}")

    def _warn_of_unsaved(self, paths: list[str]) -> None:
        if paths and not self._has_warned_of_resume:
            self._warn(
                f"checkpoints cannot hold the changes of {_summarize(paths)}. Unless that is only "
                f"a cache or a log, a resume is not exact; {_ADVICE}"
            )

    def _warn_of_gap(self, changed: list[str]) -> None:
        if self._has_gap and changed:
            self._has_gap = False
            self._warn(
                f"the run resumes without the earlier values of {_summarize(changed)}. Unless "
                f"that is only scratch memory or a cache, the resume is not exact; {_ADVICE}"
            )

    def _warn(self, text: str) -> None:
        warnings.warn(f"starling: {self._name}: {text}", stacklevel=1)
