"""Turns the events of a training loop (forward, backward, step) into the steps of the engine."""

import bisect
import contextlib
import functools
import hashlib
import warnings
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import torch
from torch.nn.parallel import DistributedDataParallel

from starling import _config, _device, _engine, _parameters
from starling._errors import ConfigError, RunError
from starling._inner import Inner
from starling._team import Team
from starling._wire import Wire

_F = TypeVar("_F", bound=Callable[..., Any])

# Entries of a parameter group that are no setting of the update rule. Schedulers add most of them.
_NOT_OF_THE_RULE = {"params", "param_names", "name", "initial_lr", "max_lr", "min_lr", "swa_lr"}


def not_compiled(function: _F) -> _F:
    """Keeps torch.compile from tracing `function`."""
    return torch.compiler.disable(function) if hasattr(torch, "compiler") else function


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


def _weight_decays(groups: _parameters.Groups) -> list[float | None]:
    """Returns what groups for Starling's optimizers set beside the learning rate."""
    for k, group in enumerate(groups):
        if others := group.keys() - _NOT_OF_THE_RULE - {"lr", "weight_decay"}:
            raise ConfigError(
                f"parameter group {k} sets {', '.join(sorted(others))}; with Starling's optimizers "
                "a group has only lr and weight_decay: set the rest in the method, or give a torch "
                "optimizer"
            )
    return [float(group["weight_decay"]) if "weight_decay" in group else None for group in groups]


class _BeforeForward:
    """A forward pre-hook that does nothing in a copy of the model, such as a moving average."""

    def __init__(self, call: Callable[[], None] | None = None) -> None:
        self._call = call

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return _BeforeForward, ()

    @not_compiled
    def __call__(self, module: torch.nn.Module, _: Any) -> None:
        if self._call is not None and module.training and torch.is_grad_enabled():
            self._call()


class Stepper:
    """One process's engine, its vectors and its connections. Making one is a collective call."""

    def __init__(self, team: Team, groups: Callable[[], _parameters.Groups]) -> None:
        self.team, self._groups = team, groups
        self.syncs = True  # False in no_sync()
        self.paused = False  # in averaged()
        self.begun = False  # the engine is in a step, or has made it in backward
        self.first_step: int | None = 0  # until a step is made: how many the state has behind it
        self.earlier_bytes = 0  # sent by other engines than the present one
        self._ended = False  # backward has made the engine's step, and step() is still to come
        self._seen: set[int] = set()  # the parameters that this backward pass has completed
        self._next_bucket = 0
        self._unusable: str | None = None
        self._hooks: list[Any] = []
        self._engine: _engine.LoopWorker | None = None

    def plan(
        self,
        model: torch.nn.Module,
        method: _config.Config,
        inner: torch.optim.Optimizer | None,
        overrides: _config.Overrides | None,
        two_levels: bool,
        in_backward: bool,
        deterministic: bool,
    ) -> dict[str, Any]:
        """Checks everything, changes nothing, and returns what all workers must agree on."""
        team, groups = self.team, self._groups()
        self._two_levels, self._in_backward = two_levels, in_backward
        self._deterministic = deterministic
        self.parameters = parameters = _parameters.of_model(
            model, groups, team.own_ranks if two_levels else None
        )
        self._inner = None if inner is None else Inner(inner, parameters)
        one_update = self._inner is not None and not self._inner.by_bucket
        if in_backward and (two_levels or one_update):
            raise ConfigError(
                "in_backward updates bucket by bucket, which neither group= allows, nor a torch "
                "optimizer that has step hooks or is not one of torch.optim's"
            )
        if inner is not None and any("lr" not in group for group in groups):
            raise ConfigError("each parameter group of the torch optimizer needs an lr")
        self.weight_decays = [None] * len(groups) if inner else _weight_decays(groups)
        self._on_gpu = _device.is_gpu(parameters.device)
        if self._on_gpu:
            _device.use(parameters.device)
        source = _config.source(method)
        self._plan = _engine.LoopPlan(
            text=source.text,
            file_or_recipe=source.file_or_recipe or "",
            set=_config.assignments(overrides),
            workers=team.workers,
            workers_per_node=team.workers_per_node,
            float64=parameters.dtype == torch.float64,
            on_gpu=self._on_gpu,
            has_inner=inner is not None,
            sharded=parameters.sharded,
            one_update=one_update,
            may_defer=not (in_backward or two_levels),
            rehearse=team.rank == 0,
            tensors=parameters.for_engine(),
            groups=[
                (float(group["lr"]) if "lr" in group else None, decay)
                for group, decay in zip(groups, self.weight_decays, strict=True)
            ],
        )
        self.facts = facts = self._plan.facts()
        return {
            "the trained parameters (names, shapes, types or groups)": _digest(
                parameters.describe()
            ),
            "the model's frozen parameters or buffers": _digest(
                [(tensor.shape, tensor.dtype) for tensor in parameters.others()]
            ),
            "the method": _digest((facts["method"], facts["clip_norm"])),
            "the buckets (train.bucket_mb)": _digest(facts["bucket_ends"]),
            "in_backward or deterministic": (bool(in_backward), bool(deterministic)),
        }

    def start(self) -> None:
        """Connects the workers, gives them worker 0's model, and hooks into it."""
        facts, parameters = self.facts, self.parameters
        for note in facts["notes"] if self.team.rank == 0 else ():
            warnings.warn(note, stacklevel=3)
        for group, lr in zip(self._groups(), facts["lrs"], strict=True):
            group.setdefault("lr", lr)
        self.wire = Wire(
            self.team, facts["subgroups"], parameters.device, facts["timeout"], self._deterministic
        )
        ends = facts["bucket_ends"]
        with self.failing():
            parameters.allocate(facts["offsets"], ends[-1])
            for tensor in parameters.x, *parameters.others():
                self.wire.broadcast(tensor)
            parameters.write()
            for vector in (parameters.x, parameters.g) if self._on_gpu else ():
                _device.register(vector)
            self._start_engine()
        self._buckets = [
            parameters.between(*pair) for pair in zip([0, *ends[:-1]], ends, strict=True)
        ]
        self._bucket_of = [bisect.bisect_right(ends, offset) for offset in facts["offsets"]]
        self._defers = facts["defers_update"]
        self._g_version = parameters.g._version
        self._hook()

    def _start_engine(self) -> None:
        x, g = self.parameters.x.data_ptr(), self.parameters.g.data_ptr()
        self._engine = _engine.LoopWorker(
            self._plan, self.team.worker, x, g, self.wire, self._inner
        )

    def _hook(self) -> None:
        parameters = self.parameters
        if not self._defers:
            hook = _BeforeForward(self._on_forward)
            self._hooks.append(parameters.model.register_forward_pre_hook(hook))
        is_new = hasattr(torch.Tensor, "register_post_accumulate_grad_hook")
        # The hooks of torch 1 would run after DDP's, and read what that is all-reducing.
        if parameters.sharded or (self._two_levels and not is_new):
            return
        self._accumulators = []
        for index, parameter in enumerate(parameters.params):
            on_gradient = functools.partial(self._on_gradient, index)
            if is_new:
                self._hooks.append(parameter.register_post_accumulate_grad_hook(on_gradient))
                continue
            with torch.enable_grad():
                self._accumulators.append(parameter.view_as(parameter).grad_fn.next_functions[0][0])
            self._hooks.append(self._accumulators[-1].register_hook(on_gradient))

    def check_usable(self) -> None:
        if self._unusable is not None:
            raise RunError(f"this starling.Optimizer {self._unusable}")

    @property
    def engine(self) -> _engine.LoopWorker:
        self.check_usable()
        assert self._engine is not None
        return self._engine

    @property
    def bytes_sent(self) -> int:
        return self.earlier_bytes + (self._engine.bytes_sent() if self._engine else 0)

    @contextlib.contextmanager
    def failing(self) -> Iterator[None]:
        """An exception inside leaves the worker out of step with the others, so they are told."""
        try:
            yield
        except BaseException as error:
            if self._unusable is None:
                self._unusable = f"has failed earlier: {str(error) or type(error).__name__}"
                self.wire.hang_up()
            raise

    def _set_lrs(self) -> None:
        self.engine.set_lrs([float(group["lr"]) for group in self._groups()])

    def read(self) -> None:
        """Takes over what the user has done to the parameters."""
        self.parameters.read()
        # Weights loaded before the first step are the starting point, of DiLoCo's anchor too.
        if self.first_step == 0 and not self.begun and not self._defers:
            self.restart()

    def begin(self) -> None:
        """Begins the engine's step, unless that was done."""
        if self.begun:
            return
        self.read()
        self._set_lrs()
        with self.failing():
            self.engine.begin_step()
        self.begun, self._next_bucket = True, 0

    def _on_forward(self) -> None:
        wrapper = getattr(DistributedDataParallel, "_active_ddp_module", None)
        if wrapper is not None and not self._two_levels:
            if any(p is self.parameters.params[0] for p in wrapper.parameters()):
                raise RunError(
                    "the model was put into DistributedDataParallel, which averages every "
                    "gradient; leave that out, or with Hugging Face use starling.hf.Trainer"
                )
        if self.facts["sends_early"] and not self.paused and self._unusable is None:
            self.begin()

    def _on_gradient(self, index: int, *_: Any) -> None:
        if self.paused:
            return
        if self._ended and self._in_backward:
            raise RunError(
                "with in_backward, a step's backward passes but the last belong in "
                "optimizer.no_sync()"
            )
        if self._ended:  # Averaging the mean once more leaves it as it is.
            self.begun = self._ended = False
        # At once, so that the tensor which autograd has allocated is freed.
        self.parameters.collect(index)
        if not (self.syncs and (self._defers or self._in_backward)):
            return
        if not self._seen:
            self._set_lrs()
            self.begin()
            self._missing = [len(bucket) for bucket in self._buckets]
            self._call_after_backward()
        if index in self._seen:
            with self.failing():
                raise RunError(
                    f"{self.parameters.names[index]} got a second gradient before its backward "
                    "pass had ended; if it is checkpointed, pass use_reentrant=False"
                )
        self._seen.add(index)
        bucket = self._bucket_of[index]
        self._missing[bucket] -= 1
        if bucket == self._next_bucket and self._missing[bucket] == 0:
            with self.failing():
                while self._next_bucket < len(self._buckets):
                    if self._missing[self._next_bucket] > 0:
                        break
                    self._hand_over()

    def _call_after_backward(self, *_: Any) -> None:
        torch.autograd.Variable._execution_engine.queue_callback(self._after_backward)

    def _after_backward(self) -> None:
        # Reentrant checkpointing runs a backward pass inside a node of the real one.
        outer = getattr(torch._C, "_current_autograd_node", lambda: None)()
        if outer is not None:
            outer.register_hook(self._call_after_backward)
        elif self._seen:
            with self.failing():
                self._collect(self._next_bucket)
                self._end()

    def _collect(self, first_bucket: int) -> None:
        for bucket in self._buckets[first_bucket:]:
            for index in bucket:
                self.parameters.collect(index)

    def _hand_over(self) -> None:
        self.engine.bucket_ready(self._next_bucket)
        self._next_bucket += 1

    def _end(self) -> None:
        while self._next_bucket < len(self._buckets):
            self._hand_over()
        self.engine.end_step()
        self._seen.clear()
        self._ended, self._g_version = True, self.parameters.g._version

    def step(self, scale: torch.Tensor | None, found_inf: torch.Tensor | None) -> None:
        """Ends the step. The arguments are GradScaler's."""
        parameters = self.parameters
        if self.paused:
            raise RunError("step() was called inside averaged(), where the model is the average")
        self._check_settings()
        self._set_lrs()
        done = self._in_backward and self._ended
        if self._in_backward and (
            found_inf is not None or (done and self._g_version != parameters.g._version)
        ):
            with self.failing():
                raise RunError(
                    "with in_backward the update is made when backward() returns; leave it out to "
                    "clip or scale gradients"
                )
        if self.begun:
            parameters.read()
        self.begin()
        with self.failing():
            self._check_first_step()
            if not done:
                self._collect(0 if self._ended else self._next_bucket)
            overflow = found_inf is not None and bool(found_inf)
            if overflow:  # The others wait for this worker, so it cannot skip the step.
                parameters.g.zero_()
            elif scale is not None:
                parameters.g.div_(scale.to(parameters.device))
            skips = overflow and self._defers and self._ended  # as all do: the mean has overflowed
            if not self._ended:
                self._end()
            if self._defers and not skips:
                self.engine.deferred_update()
            parameters.write()
        self.begun = self._ended = False
        self._g_version = parameters.g._version

    def _check_settings(self) -> None:
        self.parameters.check_trained()
        if self._inner is not None:
            self._inner.check(1 if self._defers else len(self._buckets))
        elif _weight_decays(self._groups()) != self.weight_decays:
            raise ConfigError(
                "a group's weight_decay has changed; Starling's optimizers follow only lr, so give "
                "a torch optimizer"
            )

    def _check_first_step(self) -> None:
        if self.first_step is None:
            return
        steps, self.first_step = self.wire.gather(self.first_step), None
        for worker, theirs in enumerate(steps):
            if theirs != steps[0]:
                raise RunError(
                    f"worker {worker} starts at step {theirs} and worker 0 at step {steps[0]}; "
                    "each worker loads its own state of the same step"
                )

    def holds_gradients(self) -> bool:
        """Returns whether g has gradients that the next step needs."""
        g = self.parameters.g
        return self._ended or (g._version != self._g_version and bool(g.count_nonzero()))

    def quiesce(self) -> None:
        """Waits for the exchanges in flight."""
        engine = self.engine
        if self._seen:
            raise RunError("a backward pass has not ended")
        with self.failing():
            engine.quiesce()

    def check_same_method(self, saved: str) -> None:
        self._plan.check_same_method(saved)

    def restart(self) -> None:
        """Replaces the engine by one that has made no step."""
        self.quiesce()
        self.begun = self._ended = False
        self._engine = None  # first, so that its memory is free
        with self.failing():
            self._start_engine()

    def close(self, wait: bool) -> None:
        """Unhooks the model and frees what belongs to the engine."""
        for hook in self._hooks:
            hook.remove()
        try:
            # What a forward pass has begun may have no counterpart.
            if wait and self._unusable is None and not self.begun:
                self.quiesce()
        finally:
            self.wire.close(wait and self._unusable is None)
            self.earlier_bytes, self._engine = self.bytes_sent, None
            self._hooks, self._unusable = [], "is closed"
            for vector in self.parameters.x, self.parameters.g:
                _device.free(vector.data_ptr())
