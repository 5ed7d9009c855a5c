"""profile(): records a script's training steps, and writes the files for `starling advise`."""

import collections
import dataclasses
import json
import os
import socket
import statistics
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import torch

from starling._base import _config, _timeline, _warnings
from starling._base._errors import ConfigError
from starling._base._timeline import Event
from starling._comm import _worker_mesh
from starling._comm._communicator import Call
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._method.engine._session import Session
from starling._profiling import _link_rates, _method_costs

Methods = Sequence[str] | Mapping[str, _config.Config]

ONE_OPTIMIZER = "profile() describes one optimizer that steps once in each iteration"

_RECIPES = "allreduce gossip gossip_accum_adam local_sgd diloco powersgd qsgd top_k_sgd"
_DEFAULT_METHODS: dict[str, _config.Config] = {
    **{f"methods/{name}": f"methods/{name}" for name in _RECIPES.split()},
    "allreduce in BF16": {"algorithm": "allreduce", "mixing": {"precision": "BF16"}},
    "one-peer gossip": {"algorithm": "gossip", "topology": "one_peer_exp"},
}
_WARMUP_STEPS = 3


@dataclasses.dataclass
class _ComputeTimes:
    """A worker's compute time per step in ms, without waits and without the method's work."""

    forward: float
    backward: list[float]  # by bucket
    rest: float
    by_step: dict[int, float]  # both passes, in the steps that count

    @property
    def passes(self) -> float:
        return self.forward + sum(self.backward)


def _in_compute_time(start: float, events: list[Event], method_updates: bool) -> list[Event]:
    """Returns a step's events on a clock that starts at 0 and runs only during compute."""
    elapsed = 0.0
    last = start
    spans: list[str] = []
    result = []
    for ms, kind, detail in events:
        inside = spans[-1] if spans else _timeline.OPTIMIZER
        if inside == _timeline.OPTIMIZER or (method_updates and inside != _timeline.WAIT):
            elapsed += max(ms - last, 0)
        if kind == _timeline.BEGIN:
            spans.append(detail)
        elif kind == _timeline.END:
            spans.pop()
        last = ms
        result.append((elapsed, kind, detail))
    return result


def _compute(
    events: list[Event], last_steps: int, buckets: list[range], method_updates: bool
) -> _ComputeTimes | None:
    """Summarizes the last steps. Returns None if none of them had a backward pass."""
    rows = {}  # by step: when the forward pass and each bucket ended
    rests = []
    for number, (start, step) in enumerate(list(_timeline.steps_of(events))[-last_steps:]):
        compute_events = _in_compute_time(start, step, method_updates)
        forward, gradients = _timeline.passes_of(0, compute_events)
        if gradients:
            times = [max(ms - forward, 0) for ms in _timeline.bucket_times(gradients, buckets)]
            step_end, _, _ = compute_events[-1]
            rows[number] = times
            rests.append(step_end - times[-1])
    if not rows:
        return None
    rest = statistics.median(rests)  # An evaluation does not count.
    # Passes are delayed more often than sped up, so their median would predict too little. One that
    # takes twice as long is taken for a single event, such as a compilation.
    longest = 2 * statistics.median(row[-1] for row in rows.values())
    rows = {number: row for number, row in rows.items() if row[-1] <= longest}
    times = [*map(statistics.mean, zip(*rows.values(), strict=True))]
    backward = [end - begin for begin, end in zip(times, times[1:], strict=False)]
    return _ComputeTimes(
        times[0], backward, rest, {number: row[-1] for number, row in rows.items()}
    )


def _jitter(workers: list[dict[int, float]]) -> float:
    """Returns the independent noise that would make the slowest worker wait as long as it did.

    The spread of the passes would say too much: what delays all workers at once makes none wait.
    """
    common = set(workers[0]).intersection(*workers)
    slowest = max(sum(passes[step] for step in common) for passes in workers)
    if len(workers) == 1 or slowest == 0:
        return 0
    together = sum(max(passes[step] for passes in workers) for step in common)
    # Blom's estimate of the mean of the largest among so many standard normal values
    largest = statistics.NormalDist().inv_cdf((len(workers) - 0.375) / (len(workers) + 0.25))
    return (together / slowest - 1) / largest


def _textproto(fields: Mapping[str, object], indent: str = "") -> str:
    """Returns fields in protobuf's text format, with a line for each entry of a list."""

    def rounded(value: object) -> object:
        if isinstance(value, dict):
            return {name: rounded(field) for name, field in value.items()}
        return float(f"{value:.9g}") if isinstance(value, float) else value

    lines = []
    for name, values in fields.items():
        entries = values if isinstance(values, list) else [values]
        for value in entries:
            if isinstance(value, dict) and any(isinstance(v, list) for v in value.values()):
                lines.append(f"{indent}{name} {{\n{_textproto(value, indent + '  ')}{indent}}}\n")
            else:
                lines.append(f"{indent}{name}: {_config.value(rounded(value), name)}\n")
    return "".join(lines)


def _describe_method(name: str, method: _config.Config) -> dict[str, object]:
    """Returns a method as the profile holds it, which then needs no other file."""
    text, path = _config.source(method)
    if path is not None and not os.path.isfile(path):
        return {"name": name, "recipe": path}
    if path is not None:
        text = Path(path).read_text(encoding="utf-8")
    return {"name": name, "config": text}


class Profiler:
    """Records the steps after a call of profile(), and then measures and writes the profile.

    All ranks must construct it together. Its holder reports each step to it.
    """

    def __init__(
        self,
        session: Session,
        first_step: int,
        is_busy: bool,
        folder: object,
        steps: int,
        methods: Methods | None,
    ) -> None:
        session.check_usable()
        self._steps = steps
        self._count = 0
        self._is_rank_zero = session.mesh.rank == 0
        # Messages slow down the passes beside them, which methods that send less would not see. So
        # under plain all-reduce the later half of the steps sends after the backward pass.
        self.holds_buckets_back = False
        self._plan: object = None  # under which the steps so far were made
        self._recording: _timeline.Recording | None = None
        answers = _worker_mesh.gather(
            lambda: (
                (first_step, self._check(session, is_busy, folder, methods)),
                socket.gethostname(),
            ),
            session.parameters.device,
            session.options.process_group,
        )
        first_request, first_host = answers[0]
        if any(request != first_request for request, _ in answers):
            raise ConfigError("all workers must call profile() in the same step, and alike")
        # Only torchrun says how many processes a machine has.
        neighbours = sum(host == first_host for _, host in answers)
        self._per_node = min(session.mesh.workers_per_node, neighbours)
        if session.mesh.workers % self._per_node:
            raise ConfigError("profile() needs the same number of workers on each machine")

    def _check(
        self, session: Session, is_busy: bool, folder: object, methods: Methods | None
    ) -> object:
        """Validates and keeps the arguments, and returns what all workers must agree on."""
        if session.facts.needs_steps:
            raise ConfigError(
                "profile() needs workers that make the same steps over a process group, which "
                "site=, a history and train.sync_seconds rule out; profile without them"
            )
        if not session.mesh.is_whole_job or session.options.group is not None:
            raise ConfigError(
                "profile() takes no group= and no process_group=, because predictions know nothing "
                "of the traffic inside a worker; profile with one process per worker"
            )
        if is_busy or _timeline.recording is not None:
            raise ConfigError("another profile is still being recorded")
        if isinstance(self._steps, bool) or not isinstance(self._steps, int) or self._steps < 1:
            raise ConfigError(f"profile() records at least 1 step, not {self._steps!r}")
        if not isinstance(folder, str | os.PathLike):
            raise ConfigError(f"profile() takes the folder to write to, not {folder!r}")
        self._methods = (
            _DEFAULT_METHODS if methods is None else self._check_methods(session, methods)
        )
        self._described = [_describe_method(name, method) for name, method in self._methods.items()]
        self._folder = Path(folder).absolute()
        try:
            if session.mesh.rank == 0:
                self._folder.mkdir(parents=True, exist_ok=True)
                tempfile.TemporaryFile(dir=self._folder).close()
        except OSError as error:
            raise ConfigError(f"profile() cannot write to {folder}: {error.strerror}") from error
        return self._steps, self._described

    @staticmethod
    def _check_methods(session: Session, methods: object) -> dict[str, _config.Config]:
        if isinstance(methods, list | tuple) and all(isinstance(name, str) for name in methods):
            methods = dict(zip(methods, methods, strict=True))
        if not (isinstance(methods, Mapping) and methods):
            raise ConfigError(
                f"methods is a list of recipes or files, or a dict of names and methods, not "
                f"{methods!r}"
            )
        for name, method in methods.items():
            try:
                _method_costs.plan_of(session, method, [(8, 8)])
            except ConfigError as error:
                raise ConfigError(f"profile() cannot measure {name!r}: {error}") from error
        return {str(name): method for name, method in methods.items()}

    def add(self, kind: int, detail: object = None) -> None:
        if self._recording is not None:
            self._recording.add(kind, detail)

    def _stop(self) -> None:
        if self._recording is not None:
            self._recording.stop()
        self._recording = None

    def cancel(self, why: str) -> None:
        self._stop()
        if self._is_rank_zero:
            _warnings.warn(f"no profile was written to {self._folder}: {why}")

    def end_step(self, session: Session, steps: int, barrier: Callable[[Call], object]) -> bool:
        """Returns whether it needs more steps."""
        if self._plan is not session.plan:  # Parameters were added, so the recording restarts.
            self._stop()
            self._plan = session.plan
            self._count = 0
        self._count += 1
        if self._count == _WARMUP_STEPS:
            self._recording = _timeline.record(session.parameters.device)
        self.add(_timeline.STEP_END, steps - 1)
        left = _WARMUP_STEPS + self._steps - self._count
        self.holds_buckets_back = session.facts.defers_update and left <= self._steps // 2
        if left == 0:
            self._finish(session, barrier)
        return left > 0

    def _finish(self, session: Session, barrier: Callable[[Call], object]) -> None:
        recording = self._recording
        comm = session.comm
        mesh = session.mesh
        assert recording is not None and isinstance(comm, ProcessGroupCommunicator)
        self._stop()
        barrier(Call.PROFILE)
        comm.checked_barrier(Call.PROFILE)  # All leave this second barrier at the same time.
        events = recording.events()
        buckets, sizes = _buckets(session)
        device = session.parameters.device
        links = None
        if mesh.workers > 1:
            links = _link_rates.measure(mesh, comm, device, sizes, self._per_node)
        # All measure at once, and disturb each other as they would in training.
        costs = [_method_costs.measure(session, method) for method in self._methods.values()]
        records = _gather(comm, mesh.worker, [events, costs])
        if mesh.rank != 0:
            return
        timelines = [events for events, _ in records]
        # Starling's optimizers update inside the method's calls.
        method_updates = session.plan.inner is None and not session.facts.defers_update
        last_steps = max(self._steps // 2, 1) if session.facts.defers_update else self._steps
        summaries = [
            _compute(timeline, last_steps, buckets, method_updates) for timeline in timelines
        ]
        computes = [summary for summary in summaries if summary is not None]
        if not computes:
            self.cancel("no recorded step had a backward pass")
            return
        # No method outruns the slowest worker.
        slowest = max(computes, key=lambda compute: compute.passes + compute.rest)
        source = (
            f"{last_steps} steps, {mesh.workers} workers, torch {torch.__version__}, {device.type}"
        )
        model = self._model_spec(session, source, slowest, sizes, [costs for _, costs in records])
        files = {
            "model.textproto": _textproto(model),
            "timeline.json": json.dumps(_timeline.trace(timelines, buckets)),
        }
        if links is not None:
            jitter = _jitter([compute.by_step for compute in computes])
            noise = {"distribution": "LOGNORMAL", "relative": jitter}
            cluster = {"name": "measured", **links, "jitter": noise, "model": model}
            files["cluster.textproto"] = _textproto(cluster)
        self._write(files)

    def _model_spec(
        self,
        session: Session,
        source: str,
        compute: _ComputeTimes,
        sizes: list[int],
        costs: list[list[float | None]],
    ) -> dict[str, object]:
        backward = sum(compute.backward)
        shapes = collections.Counter(shape for _, shape, _ in session.parameters.for_engine())
        methods = []
        for method, *times in zip(self._described, *costs, strict=True):
            known = [ms for ms in times if ms is not None]
            methods.append({**method, "ms": statistics.median(known) if known else None})
        return {
            "name": type(session.model).__name__,
            "source": source,
            "fixed_ms": compute.passes,
            "forward_share": compute.forward / compute.passes if compute.passes else 0,
            "update_ms": compute.rest,
            "bucket": [
                {"mb": size / 1e6, "backward_share": ms / backward if backward else None}
                for size, ms in zip(sizes, compute.backward, strict=True)
            ],
            "loop": {
                "workers": session.mesh.workers,
                "on_gpu": session.plan.on_gpu,
                "float64": session.parameters.dtype == torch.float64,
                "method": methods,
                "tensor": [{"shape": shape, "count": count} for shape, count in shapes.items()],
            },
        }

    def _write(self, files: dict[str, str]) -> None:
        try:
            for name, text in files.items():
                (self._folder / name).write_text(text, encoding="utf-8")
        except OSError as error:  # Training matters more.
            self.cancel(str(error))
            return
        flags = f"--cluster={self._folder}/cluster.textproto"
        if "cluster.textproto" not in files:
            flags = f"--model={self._folder}/model.textproto --cluster=NAME --workers=N"
        print(f"starling: the profile is written; run `starling advise {flags}`", file=sys.stderr)


def _buckets(session: Session) -> tuple[list[range], list[int]]:
    """Returns the tensors and the bytes of each bucket in which all-reduce would send the model."""
    facts = session.facts
    parameters = session.parameters
    # On a GPU, methods other than all-reduce have a single bucket.
    if len(facts.bucket_ends) == 1 and not facts.defers_update:
        facts = session.plan.facts_of_all_reduce()
    pairs = list(zip([0, *facts.bucket_ends], facts.bucket_ends, strict=False))
    size = torch.finfo(parameters.dtype).bits // 8
    tensors = [parameters.between(begin, end) for begin, end in pairs]
    sizes = [size * (end - begin) for begin, end in pairs]
    return tensors, sizes


def _gather(comm: ProcessGroupCommunicator, worker: int, value: object) -> list[Any]:
    """Gathers JSON values in worker 0. Unlike torch's gather, it names a peer that has failed."""
    data = bytearray(json.dumps(value).encode())
    results = []
    for sender, (size,) in enumerate(comm.checked_barrier(Call.PROFILE, len(data))):
        text = data if sender == worker else bytearray(size)
        comm.broadcast(torch.frombuffer(text, dtype=torch.uint8), sender)
        results.append(json.loads(text) if worker == 0 else None)
    return results
