"""Warns of a script or a framework that makes the workers wait for each other in most steps.

torch counts each group's collectives. Only while those counts move are the calls intercepted, for a
few steps, to name the line or the option that causes them.
"""

import itertools
import types

import torch.distributed as dist

from starling._base import _torch_internals, _warnings
from starling._comm import _worker_mesh
from starling._comm._worker_mesh import WorkerMesh

_WATCHED_STEPS = 8
_IDLE_STEPS = 64
_HITS_TO_WARN = 5
# A script that calls these functions of a framework has asked for the collective itself.
_ON_REQUEST = {"all_gather", "all_reduce", "barrier", "broadcast", "gather", "gather_for_metrics"}
_ON_REQUEST |= {"reduce", "wait_for_everyone"}


# The options of frameworks that cause a collective, by a function through which it is made.
_OPTIONS = {
    "log": "self.log(sync_dist=True) in a training step",
    "gather_all_tensors": "a metric's dist_sync_on_step=True, or its compute() in a step,",
}
_OPTIONS_BY_METHOD = {
    "ModelCheckpoint.on_train_batch_end()": "ModelCheckpoint's train_time_interval",
    "DataLoaderDispatcher.__iter__()": "dispatch_batches",
}
_known_to_adapters: set[str] = set()


def leave_to_adapter(*functions: str) -> None:
    """Names functions of a framework whose collectives its adapter warns of before training."""
    _known_to_adapters.update(functions)


def _is_of_framework(frame: types.FrameType) -> bool:
    return _warnings.package_of(frame) in _warnings.FRAMEWORKS


def _asking_method(frames: list[types.FrameType]) -> str:
    """Names the innermost method that has asked a framework's utilities for a collective."""
    for frame in frames:
        function = frame.f_code.co_name
        owner = frame.f_locals.get("self")
        if owner is None or any(verb in function for verb in _ON_REQUEST):
            continue
        return f"{type(owner).__name__}.{function}()"
    return f"{frames[-1].f_code.co_name}()"


def warn_of_option(option: str) -> None:
    _warnings.warn(
        f"{option} makes the workers wait for each other in every local step, which undoes the "
        "method. Turn it off, or let it apply only every mixing.every_steps steps or more rarely"
    )


def _warn_of_method(method: str) -> None:
    if method in _OPTIONS_BY_METHOD:
        warn_of_option(_OPTIONS_BY_METHOD[method])
        return
    _warnings.warn(
        f"the collective in {method} makes the workers wait for each other in every local step, "
        "which undoes the method. The framework's own code makes it, and Starling knows no option "
        "that turns it off. Unless it belongs to a callback that you can remove, start each worker "
        "as a job of its own with site=, so that such collectives stay inside the worker"
    )


class ScriptCollectiveCheck:
    """Warns once if the script runs a collective across workers in most steps."""

    def __init__(self, mesh: WorkerMesh, every_steps: int) -> None:
        self._other_ranks = set(mesh.ranks) - set(mesh.worker_ranks)
        self._every_steps = every_steps
        self._idle_steps = 0 if mesh.is_first else -1  # until the next check; negative means never
        self._groups: list[dist.ProcessGroup] = []
        self._count = 0
        self._watched_steps = 0
        self._hits = 0
        self._line: _warnings.Line | None = None  # of the script's last collective
        self._callers: set[str] = set()  # in this step
        self._option = ""  # of a framework, if that has caused the last collective
        self._method = ""  # of a framework, if no known option has
        self._is_intercepting = False

    def _on_collective(self, group: "dist.ProcessGroup") -> None:
        if group not in self._groups:
            return
        frames = [*itertools.takewhile(_is_of_framework, _warnings.callers())]
        functions = [frame.f_code.co_name for frame in frames]
        options = [_OPTIONS[name] for name in functions if name in _OPTIONS]
        if options:
            self._callers.add("option")
            self._option = options[0]
        elif _known_to_adapters.intersection(functions):
            self._callers.add("known")
        elif functions and functions[-1] not in _ON_REQUEST:
            self._callers.add("method")
            self._method = _asking_method(frames)
        else:
            self._callers.add("script")
            self._line = _warnings.script_line()

    def after_step(self, steps: int) -> None:
        if self._idle_steps:
            self._idle_steps -= 1
        elif not self._groups:
            groups = _worker_mesh.groups_of_script()
            self._groups = [
                group for group in groups if self._other_ranks & set(_worker_mesh.ranks_of(group))
            ]
            self._count = sum(map(_torch_internals.collectives, self._groups))
            self._idle_steps = 0 if self._groups else _IDLE_STEPS
        else:
            self._evaluate_step(steps)

    def _evaluate_step(self, steps: int) -> None:
        earlier = self._count
        self._count = sum(map(_torch_internals.collectives, self._groups))
        callers = self._callers
        self._callers = set()
        if self._every_steps > 1 and (steps - 1) % self._every_steps == 0:
            return  # It follows a mixing, which has synchronized the workers anyway.
        self._watched_steps += 1
        if self._count != earlier:
            # A compiled graph makes its collectives without Python, so it leaves no caller.
            if self._is_intercepting and callers != {"known"}:
                self._hits += 1
            self._set_intercepting(True)
        # The step that starts the interception cannot count as a hit.
        hits_every_step = self._watched_steps == _HITS_TO_WARN and self._hits == _HITS_TO_WARN - 1
        if self._hits >= _HITS_TO_WARN or hits_every_step:
            self.close()
            if "option" in callers:
                warn_of_option(self._option)
                return
            if "method" in callers:
                _warn_of_method(self._method)
                return
            _warnings.warn(
                "the script makes a collective of torch.distributed in most steps, so the workers "
                "wait for each other, which undoes the method; bytes_sent leaves it out. Make it "
                "rarely, as right after an outer step, or only inside a worker's group",
                self._line,
            )
        elif self._watched_steps == _WATCHED_STEPS:
            self.close()
            self._idle_steps = _IDLE_STEPS
            self._watched_steps = 0
            self._hits = 0

    def _set_intercepting(self, enabled: bool) -> None:
        if enabled != self._is_intercepting:
            self._is_intercepting = enabled
            _torch_internals.set_collective_listener(self._on_collective, enabled)

    def close(self) -> None:
        self._set_intercepting(False)
        self._idle_steps = -1
        self._groups = []
