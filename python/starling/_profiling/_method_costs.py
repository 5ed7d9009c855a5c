"""Measures what a method computes beside the optimizer: mixing, compressing and outer steps.

The engine runs the method on synthetic tensors of the model's shapes, and nothing is sent.
"""

import contextlib
import math
import random
import statistics
import time
from collections.abc import Iterator, Sequence

import torch

from starling import _engine
from starling._base import _config
from starling._base._errors import ConfigError, Error
from starling._base.gpu import _device
from starling._method.engine._session import Session
from starling._method.plan._loop_plan import Plan
from starling._method.plan._options import Options

_MAX_ELEMENTS = 1 << 25  # Of a larger model a sample of the tensors is measured.
_LONGEST_INTERVAL = 10_000
_INTERVALS = 5

_Messages = list[tuple[int, _device.Buffer]]


def plan_of(session: Session, method: _config.Config, shapes: Sequence[Sequence[int]]) -> Plan:
    """Returns the plan of `method` for a torch optimizer and new tensors."""
    mesh = session.mesh.for_trial()
    parameters = session.parameters
    tensors = [
        torch.zeros(tuple(shape), dtype=parameters.dtype, device=parameters.device)
        for shape in shapes
    ]
    model = torch.nn.ParameterList(map(torch.nn.Parameter, reversed(tensors)))
    options = Options(method, deterministic=session.options.deterministic, gradients_only=True)
    plan = Plan(mesh, options, model, None, [{"params": list(model), "lr": 1e-3}])
    if plan.facts.python_parts:
        raise ConfigError("its parts in Python could keep state that training shares")
    if plan.facts.needs_steps:
        raise ConfigError("with a history or train.sync_seconds, its steps are not alike")
    return plan


class _MockPeers:
    """A mock of the other workers and the optimizer, which times itself to be subtracted."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self.seconds = 0.0
        self.updates = False

    def now(self) -> float:
        _device.synchronize(self._device)
        return time.perf_counter()

    @contextlib.contextmanager
    def _timed(self) -> Iterator[None]:
        begin = self.now()
        yield
        self.seconds += self.now() - begin

    def exchange(self, sends: _Messages, receives: _Messages) -> int:
        # Each peer answers with the worker's own message, which can be decoded.
        with self._timed():
            for _, destination in receives:
                for _, source in sends:
                    if source[1:] == destination[1:]:  # the same count and dtype
                        _device.view(destination).copy_(_device.view(source))
                        break
        return 0

    def all_reduce(self, members: list[int], buffer: _device.Buffer) -> int:
        return 0

    def wait(self, handle: int) -> None:
        pass

    def update(self, offset: int, x: _device.Buffer, g: _device.Buffer, *scales: float) -> None:
        if self.updates:
            with self._timed():
                _device.view(x).sub_(_device.view(g), alpha=1e-3)


def _ms_per_step(plan: Plan) -> float | None:
    facts = plan.facts
    parameters = plan.parameters
    every = facts.every_steps
    ends = facts.bucket_ends
    peers = _MockPeers(parameters.device)
    if every > _LONGEST_INTERVAL:
        return None
    parameters.allocate(facts.offsets, ends, lazy=False, needs_g=True)
    try:
        generator = torch.Generator().manual_seed(0)  # This leaves the script's RNG untouched.
        noise = torch.randn(ends[-1], generator=generator, device="cpu").to(parameters.g)
        x, g = parameters.addresses
        engine = _engine.LoopWorker(plan.engine_plan, 0, x, g, peers, peers.update, None, None)
        engine.set_lrs(list(facts.lrs))
        engine.skip_steps(every << 20)  # past any warm-up without compression
        intervals = []
        for _ in range(1 + _INTERVALS):
            parameters.g.copy_(noise)
            peers.seconds = 0
            begin = peers.now()
            for step in range(every):
                peers.updates = step == every - 1  # One update makes the differences nonzero.
                engine.begin_step()
                for bucket in range(len(ends)):
                    engine.bucket_ready(bucket)
                engine.end_step()
            intervals.append(peers.now() - begin - peers.seconds)
        return 1e3 * statistics.median(intervals[1:]) / every
    finally:
        for address in parameters.addresses:
            _device.free(address)


def measure(session: Session, method: _config.Config) -> float | None:
    """Returns the mean ms per step, or None if the method cannot run, as for lack of memory."""
    shapes = [shape for _, shape, _ in session.parameters.for_engine()]
    sizes = [*map(math.prod, shapes)]
    remaining = _MAX_ELEMENTS
    sample = []
    for index in random.Random(0).sample(range(len(shapes)), len(shapes)):
        if sizes[index] <= remaining:
            sample.append(index)
            remaining -= sizes[index]
    try:
        ms = _ms_per_step(plan_of(session, method, [shapes[i] for i in sorted(sample)]))
    except (Error, RuntimeError, MemoryError):
        return None
    if ms is None:
        return None
    sampled_elements = _MAX_ELEMENTS - remaining
    return ms * sum(sizes) / sampled_elements
