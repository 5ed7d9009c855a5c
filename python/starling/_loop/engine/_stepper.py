"""Turns the events of a training loop (forward, backward, step) into the steps of the engine.

starling.Optimizer and starling.DataParallel are two faces of it.
"""

import bisect
import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar

import torch
from torch.nn.parallel import DistributedDataParallel

from starling import _engine
from starling._comm import _timeline
from starling._comm._lane import Lane
from starling._comm._team import Team
from starling._comm._wire import Wire
from starling._errors import ConfigError, RunError
from starling._gpu import _device
from starling._loop.engine import _engine_state, _loop_plan
from starling._loop.engine._loop_plan import Options, Plan
from starling._loop.engine._membership import Membership
from starling._loop.engine._phase import Phase
from starling._loop.engine._renewal import Renewal
from starling._loop.engine._tokens import Tokens
from starling._loop.model import _audits, _hooks, _parameters
from starling._loop.model._buffers import Buffers

if TYPE_CHECKING:
    from starling._loop.profiling._profile import Profiler

_F = TypeVar("_F", bound=Callable[..., Any])

_UNDEFINED = (
    "the weights are undefined, so resume from the last checkpoint: the GPU has continued without "
    "the values of an exchange when the training {}"
)


def not_compiled(function: _F) -> _F:
    """Keeps torch.compile from tracing `function`."""
    return torch.compiler.disable(function) if hasattr(torch, "compiler") else function


def _is_compiling() -> bool:
    return hasattr(torch, "compiler") and torch.compiler.is_compiling()


class _BeforeForward:
    """A forward pre-hook. Modules that release 0f58983e has pickled hold one that does nothing."""

    def __init__(self, call: Callable[[Any], None] | None = None, optional: bool = False) -> None:
        self._call, self._optional = call and not_compiled(call), optional

    def __call__(self, module: torch.nn.Module, _: Any) -> None:
        if self._call is None or (self._optional and _is_compiling()):
            return
        if module.training and torch.is_grad_enabled():
            self._call(module)


def _after_backward(callback: Callable[[], None]) -> None:
    torch.autograd.Variable._execution_engine.queue_callback(callback)


class Stepper:
    """One process's engine, its vectors and its connections.

    Making one is a collective call. `prepare` returns the model and the torch optimizer, and raises
    in all processes if it does in one.
    """

    def __init__(
        self,
        options: Options,
        device: torch.device,
        prepare: Callable[[], tuple[torch.nn.Module, torch.optim.Optimizer | None]],
        groups: Callable[[], _parameters.Groups],
    ) -> None:
        self.options, self.groups = options, groups
        self.team = Team(options.group, device)
        self.phase = Phase.IDLE
        self.syncs = True  # False in no_sync()
        self.steps = 0  # that the engine has behind it, those before a resume included
        self.earlier_bytes = 0  # sent by other engines than the present one
        self.is_average = False  # All workers hold their average, and have made no step since.
        # Inside join(): announces a step, and returns the workers that make it.
        self.announce: Callable[[Stepper], list[int]] | None = None
        self.active: list[int] | None = None  # what it has returned for this step
        self.mean_of_active = False
        self.unreduced = False  # The model has gradients that the script's step() needs averaged.
        self.profiler: Profiler | None = None  # while profile() records
        self._failure = ""
        self._hooks: list[Any] = []
        self._engine: _engine.LoopWorker | None = None
        self._seen: set[int] = set()  # the parameters that this backward pass has completed
        self._next_bucket = 0
        self._sends_early: bool | None = True if options.legacy else None  # None: not known yet
        self._warned_of_unused = self._sends_in_backward = False

        def plan() -> dict[str, Any]:
            self.model, self.optimizer = prepare()
            self.use(Plan(self.team, options, self.model, self.optimizer, groups()))
            return self.plan.agreement()

        self.team.agree(plan)
        self.renewal = Renewal(self)
        takes_tokens, has_members = self.facts["takes_tokens"], self.facts["has_members"]
        self.tokens = Tokens(takes_tokens, are_weights=takes_tokens and has_members)
        self.membership = Membership(self.team, options, self.plan) if has_members else None
        # Such a loop steps once in each iteration of steps(), and nowhere else.
        self.needs_steps = has_members or self.facts["sync_seconds"] is not None
        self.may_step = not self.needs_steps
        self.is_common_step = True  # With train.sync_seconds, other workers may skip this one.

    def use(self, plan: Plan) -> None:
        self.plan, self.parameters, self.facts = plan, plan.parameters, plan.facts
        # A site that joins needs the optimizer's state, so Starling must know the optimizer.
        needs_optimizer = plan.facts["has_members"] and self.options.gradients_only
        self.defers: bool = plan.facts["defers_update"] and not needs_optimizer

    def connect(self) -> None:
        facts, device = self.facts, self.parameters.device
        self.wire: Lane = self.membership or Wire(
            self.team,
            facts["subgroups"],
            device,
            facts["timeout"],
            self.options.deterministic,
            in_pieces=self.plan.is_whole and not self.defers,
        )

    def start(self) -> None:
        """Starts the engine on the plan's parameters, and hooks into them."""
        facts, parameters = self.facts, self.parameters
        ends = facts["bucket_ends"]
        if self.plan.inner is None:
            for group, lr in zip(self.groups(), facts["lrs"], strict=True):
                group.setdefault("lr", lr)
        if self.membership is not None:
            self.membership.open()
        with self.failing():
            lazy = self.plan.is_whole and self.plan.inner is not None
            lazy &= not (facts["workers_are_equal"] or self.options.legacy)
            parameters.allocate(facts["offsets"], ends[-1], self.options.gradients_only, lazy)
            self._start_engine()
        self._buckets = [
            parameters.between(*pair) for pair in zip([0, *ends[:-1]], ends, strict=True)
        ]
        self._bucket_of = [bisect.bisect_right(ends, offset) for offset in facts["offsets"]]
        self._g_version = parameters.g_version
        self._edits = _audits.Edits(self.wire, parameters)
        self._replicas = _audits.Replicas(self.wire, parameters, self.team.has_gpus)
        self.buffers = Buffers(self.model, parameters.device)
        self._hook()

    def _start_engine(self) -> None:
        x, g = self.parameters.addresses
        plan, peers = self.plan, self.membership.of_engine if self.membership else self.wire
        self._engine = _engine.LoopWorker(
            plan.of_engine, plan.worker, x, g, peers, plan.inner, plan.sum_over_shards
        )
        self._rejections = 0

    def _hook(self) -> None:
        model, options = self.model, self.options
        self._wrappers = [m for m in model.modules() if isinstance(m, DistributedDataParallel)]
        self._modules = list(model) if type(model) is torch.nn.ModuleList else [model]
        self._hooks += _hooks.before_load(model, self.renewal.before_load)
        for module in self._modules if self.wire.orders_streams else ():
            self._hooks.append(_hooks.before_save(module, self.before_save))
        for module in () if options.is_module else self._modules:
            hook = _BeforeForward(self._on_forward_of, optional=self.defers)
            self._hooks.append(_hooks.before_forward(module, hook))
        is_new = hasattr(torch.Tensor, "register_post_accumulate_grad_hook")
        if (
            options.group is not None
            and not self.defers
            and (self.parameters.sharded or not is_new)
        ):
            return
        on_gradient = self._on_gradient
        if options.group is not None and self.defers:
            on_gradient = self._on_gradient_in_group
        self._accumulators = []
        for index, parameter in enumerate(self.parameters.params):
            trains = parameter.requires_grad
            parameter.requires_grad_()
            call = functools.partial(on_gradient, index)
            if is_new:
                self._hooks.append(parameter.register_post_accumulate_grad_hook(call))
            else:
                with torch.enable_grad():
                    node = parameter.view_as(parameter).grad_fn.next_functions[0][0]
                self._accumulators.append(node)
                self._hooks.append(node.register_hook(call))
            parameter.requires_grad_(trains)

    def enter(self, phase: Phase) -> None:
        self.phase = self.phase.to(phase)

    def check_usable(self) -> None:
        if not self.phase.is_final and self.wire.has_aborted:
            self.settle()
        if self.phase.is_final:
            face = "DataParallel" if self.options.is_module else "Optimizer"
            what = "is closed" if self.phase is Phase.CLOSED else self._failure
            raise RunError(f"this starling.{face} {what}")

    def settle(self) -> None:
        """On a GPU, waits until the steps that were made have ended well."""
        with self.failing():
            self.wire.settle()

    def before_save(self, *_: Any) -> None:
        """Keeps a checkpoint from holding what a failed exchange has left on the GPU."""
        if not self.phase.is_final:
            self.settle()
        elif self.wire.has_left_garbage:
            raise RunError(_UNDEFINED.format(self._failure))

    @property
    def engine(self) -> _engine.LoopWorker:
        if self._failure or self._engine is None:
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
            if not self.phase.is_final:
                self._failure = f"has failed earlier: {str(error) or type(error).__name__}"
                self.enter(Phase.FAILED)
                self.wire.hang_up()
            raise

    def _set_lrs(self) -> None:
        if not self.options.gradients_only:
            self.engine.set_lrs([_loop_plan.learning_rate(group) for group in self.groups()])

    def _set_tokens(self) -> None:
        if self.tokens.are_weights:
            self.engine.set_tokens(self.tokens.count)

    def read(self) -> None:
        """Takes over what the script has done to the parameters."""
        if not self.options.gradients_only:
            self.parameters.read()

    def _read_for_step(self) -> None:
        if not self.options.gradients_only:
            self.parameters.read_for_step()

    def forget_until(self, step: int) -> None:
        """Forgets what a site that has just joined would not know."""
        self.is_average, self._replicas.count = False, step

    def begin(self) -> None:
        """Begins the engine's step, unless that was done."""
        self.check_usable()
        if self.phase is not Phase.IDLE:
            return
        if not self.may_step:
            raise RunError(
                "with site=, a history or train.sync_seconds, train in `for step in steps(total)`, "
                "with one step in each iteration: a worker may have to resume at a later step"
            )
        self._read_for_step()
        with self.failing():
            self.active = self.announce(self) if self.announce else None
            self.renewal.before_step()
            if self._broadcasts_at_begin():
                self.broadcast_buffers()
        self._begin_in_engine()

    def _broadcasts_at_begin(self) -> bool:
        # Inside join(), only then is it known whose buffers count.
        return bool(self.announce and self.facts["workers_are_equal"] and self.buffers)

    def _begin_in_engine(self) -> None:
        self._set_lrs()
        self._set_tokens()
        self.wire.progress.in_step = True
        with self.failing(), _timeline.span("begin step"):
            self.engine.begin_step()
        self.enter(Phase.BEGUN)
        self._next_bucket = 0

    def _on_forward_of(self, module: torch.nn.Module) -> None:
        wrapper = getattr(DistributedDataParallel, "_active_ddp_module", None)
        if wrapper is not None and self.options.group is None:
            if any(p is self.parameters.params[0] for p in wrapper.parameters()):
                raise RunError(
                    "the model was put into DistributedDataParallel, which averages every "
                    "gradient; leave that out, or use starling.hf.Trainer, "
                    "starling.accelerate.prepare or starling.lightning.Strategy"
                )
        self.on_forward()

    def on_forward(self) -> None:
        """Before a forward pass that records gradients."""
        if self.profiler is not None:
            self.profiler.add(_timeline.FORWARD)
        if self.phase is not Phase.IDLE:
            return
        self.renewal.reclaim()
        if self.defers or self.options.in_backward:
            self.renewal.grow()
        if self._broadcasts_at_begin():
            self.begin()
        # A forward pass may be one worker's alone, so it does nothing for which all must meet. An
        # exchange over NCCL would hold up every later collective of that worker.
        if self.facts["sends_early"] and self.wire.orders_streams:
            self._sends_in_backward = True
        elif self.facts["sends_early"]:
            self._send_early()

    def _send_early(self) -> None:
        if not self.may_step:
            return
        if self._sends_early and not self.renewal.is_due():
            self.begin()
        if self._sends_early is not False and not self.options.legacy:
            self.read()
            self._edits.mark()

    def _may_sync(self) -> bool:
        # A script that was written for DDP sets its switch on the model.
        return self.syncs and all(
            vars(module).get("require_backward_grad_sync", True)
            for module in self._modules + self._wrappers
        )

    def _on_gradient(self, index: int, *_: Any) -> None:
        phase = self.phase
        if phase is Phase.AVERAGED:
            return
        if self.profiler is not None:
            self.profiler.add(_timeline.GRADIENT, index)
        if phase is Phase.REDUCED:
            if self.options.in_backward:
                raise RunError(
                    "with in_backward, a step's backward passes but the last belong in no_sync()"
                )
            self.enter(Phase.IDLE)  # Averaging the mean once more leaves it as it is.
        if phase is not Phase.REDUCING:
            if not ((self.defers or self.options.in_backward) and self._may_sync()):
                if self._sends_in_backward and phase is Phase.IDLE and self._may_sync():
                    self._sends_in_backward = False
                    self._send_early()
                self.unreduced = True
                return self.parameters.take(index)
            self._set_lrs()
            self.begin()
            self.enter(Phase.REDUCING)
            self._lacking = [len(bucket) for bucket in self._buckets]
            self._call_after_backward()
        if index in self._seen:
            with self.failing():
                raise RunError(
                    f"{self.parameters.names[index]} got a second gradient before its backward "
                    "pass had ended; if it is checkpointed, pass use_reentrant=False"
                )
        self.parameters.collect(index)
        self._seen.add(index)
        bucket = self._bucket_of[index]
        self._lacking[bucket] -= 1
        if self.profiler is not None and self.profiler.holds_buckets_back:
            return  # They leave when the backward pass has ended.
        if bucket == self._next_bucket and self._lacking[bucket] == 0:
            with self.failing():
                while self._next_bucket < len(self._buckets):
                    if self._lacking[self._next_bucket] > 0:
                        break
                    self._hand_over()

    def _on_gradient_in_group(self, index: int, *_: Any) -> None:
        if self.phase is Phase.AVERAGED:
            return
        self.unreduced = True
        if not self._seen and self._may_sync():
            self._seen.add(index)
            # DDP and FSDP2 finish the group's gradients in callbacks, which must come first.
            _after_backward(self._call_after_backward)

    def _call_after_backward(self, *_: Any) -> None:
        _after_backward(self._after_backward)

    def _after_backward(self) -> None:
        # Reentrant checkpointing runs a backward pass inside a node of the real one.
        outer = getattr(torch._C, "_current_autograd_node", lambda: None)()
        if outer is not None:
            outer.register_hook(lambda *_: _after_backward(self._call_after_backward))
        elif self._seen:
            self.reduce()

    def reduce(self) -> None:
        """Makes the engine's step from the gradients that the model has."""
        if self.phase is Phase.REDUCED:
            self.enter(Phase.IDLE)
        self.begin()
        with self.failing(), torch.no_grad():
            self._collect(self._next_bucket)
            self._end()

    def _collect(self, first_bucket: int) -> None:
        for bucket in self._buckets[first_bucket:]:
            for index in bucket:
                self.parameters.collect(index)

    def _hand_over(self) -> None:
        with _timeline.span(f"hand over bucket {self._next_bucket}"):
            self.engine.bucket_ready(self._next_bucket)
        self._next_bucket += 1

    def _unused_everywhere(self) -> set[int]:
        missing = self.parameters.missing
        users = torch.ones_like(self.parameters.starts, dtype=torch.int32)
        if missing:
            users[[*missing]] = 0
        self.wire.sum(users)
        totals = users.tolist() if missing else []  # On a GPU, reading them stops the host.
        return {i for i in missing if totals[i] == 0}

    def _may_have_unused(self) -> bool:
        """All workers and all their shards get the same answer."""
        if self.membership is None:  # On a GPU, looking at the mean would stop the host.
            return self.team.has_gpus or bool(self.parameters.zero_gradients())
        if self.parameters.sharded:
            return self.options.find_unused_parameters
        return bool(self.parameters.zero_gradients())

    def _unused_in_update(self) -> set[int] | None:
        """Returns the parameters that the torch optimizer leaves alone, for `exposing`."""
        if self.options.legacy:
            return set()
        if self.defers or not self.facts["workers_are_equal"]:
            return None
        if self.options.find_unused_parameters and self._next_bucket == 0:
            return self._unused_everywhere()
        if self.parameters.missing and self.active is None and not self._warned_of_unused:
            self._warned_of_unused = True
            _audits.warn(
                f"{self.parameters.names[min(self.parameters.missing)]} has no gradient, and is "
                "updated with the others' or with zeros. With find_unused_parameters=True and "
                "without in_backward, a parameter that no worker has used is left alone"
            )
        return set()

    def _give_back(self) -> None:
        """Gives the model the mean gradient, as DDP does."""
        parameters, unused = self.parameters, set[int]()
        if self.active and self.mean_of_active:
            parameters.g.mul_(self.team.workers / len(self.active))
        if not self.options.legacy and self._may_have_unused():
            unused = self._unused_everywhere()
        parameters.give_back(unused)

    def _end(self) -> None:
        options, progress = self.options, self.wire.progress
        self.wire.is_ending_step = True
        if self.plan.inner is not None:
            self.plan.inner.unused = self._unused_in_update()
        self._set_tokens()
        while self._next_bucket < len(self._buckets):
            self._hand_over()
        with _timeline.span("end step"):
            self.engine.end_step()
        self.steps += 1
        if self.tokens.are_taken and self.engine.mixes():
            self._end_interval()
        if self.defers:
            self._give_back()
        if not self.facts["workers_are_equal"]:
            if options.average_buffers and self.steps % self.facts["every_steps"] == 0:
                self.buffers.average(self.wire)
        elif not options.legacy and self.active is None:
            self.broadcast_buffers()
            self._replicas.tick()
        progress.steps += 1
        progress.in_step = self.wire.is_ending_step = False
        self._seen.clear()
        self.enter(Phase.REDUCED)
        self._g_version = self.parameters.g_version
        self.unreduced = self.is_average = False
        if self.profiler is not None:
            self.profiler.end_step(self)

    def _end_interval(self) -> None:
        self.tokens.count = 0
        if self.engine.rejections() == self._rejections:
            return
        self._rejections = self.engine.rejections()
        if self.optimizer is not None:
            self.optimizer.state.clear()
        if self.team.position == 0:
            _audits.warn(
                f"worker {self.plan.worker} got no weight in step {self.steps - 1}, because its "
                "pseudo-gradient was not finite or too large (reject_above). It restarts from the "
                "others' model, with a fresh inner optimizer"
            )

    def broadcast_buffers(self) -> None:
        if self.options.broadcast_buffers and self.buffers:
            self.buffers.broadcast(self.wire, max(self.active or [0]))

    def step(
        self, scale: torch.Tensor | None = None, found_inf: torch.Tensor | None = None
    ) -> None:
        """Ends the step. The arguments are GradScaler's."""
        self._check_step(has_scaler=found_inf is not None)
        if self.phase is not Phase.IDLE:
            self._read_for_step()
        self.begin()
        parameters, was_reduced = self.parameters, self.phase is Phase.REDUCED
        with self.failing():
            self._check_edits()
            if not (was_reduced and self.options.in_backward):
                self._collect(0 if was_reduced else self._next_bucket)
            overflow = found_inf is not None and bool(found_inf)
            if overflow:  # The others wait for this worker, so it cannot skip the step.
                parameters.g.zero_()
            elif scale is not None:
                parameters.g.div_(scale.to(parameters.device))
            if not was_reduced:
                self._end()
            # If the mean has overflowed, all skip the update.
            if self.defers and not (overflow and was_reduced):
                self.engine.deferred_update()
            parameters.write()
        self.enter(Phase.IDLE)
        self.may_step = not self.needs_steps
        parameters.end_step()
        self._g_version, self._sends_in_backward = parameters.g_version, False

    def _check_step(self, has_scaler: bool) -> None:
        if self.phase is Phase.AVERAGED:
            raise RunError("step() was called inside averaged(), where the model is the average")
        self.check_usable()
        in_backward, is_reduced = self.options.in_backward, self.phase is Phase.REDUCED
        if not (in_backward and is_reduced):
            self.renewal.grow()
        if self.plan.inner is not None:
            self.plan.inner.check(1 if self.defers else len(self._buckets))
        else:
            self.parameters.check_trained()
            if _loop_plan.weight_decays(self.groups()) != self.plan.weight_decays:
                raise ConfigError(
                    "a group's weight_decay has changed; Starling's optimizers follow only lr, so "
                    "give a torch optimizer"
                )
        self._set_lrs()
        if in_backward and (has_scaler or (is_reduced and self.holds_new_gradients())):
            with self.failing():
                raise RunError(
                    "with in_backward the update is made when backward() returns; leave it out to "
                    "clip or scale gradients"
                )

    def _check_edits(self) -> None:
        if self.options.in_backward or not self.facts["sends_early"]:
            self._sends_early = True
            return
        found = self._edits.found()
        if found and self._sends_early:
            _audits.warn(
                "weights were changed between a forward pass and step(), when they had been sent, "
                "so this step mixes the change with older weights. From now on step() sends them"
            )
        if found is not None:
            self._sends_early = not found

    def skip(self) -> None:
        """Takes part in a step without a gradient of its own."""
        self.check_usable()
        if self.phase is Phase.REDUCED and self.options.in_backward:
            raise RunError("with in_backward the update is made when backward() returns")
        self.parameters.drop_gradients()
        if not self.defers:
            with torch.no_grad():
                self.step()
        elif self.phase is Phase.REDUCED:
            self.enter(Phase.IDLE)

    def holds_new_gradients(self) -> bool:
        return self.parameters.g_version != self._g_version

    def quiesce(self) -> None:
        """Waits for the exchanges in flight."""
        engine = self.engine
        if self.phase is Phase.REDUCING:
            raise RunError("a backward pass has not ended")
        with self.failing():
            engine.quiesce()
            self.wire.settle()

    def entries(self) -> _engine_state.Entries:
        self.quiesce()
        return _engine_state.entries(self.engine)

    def check_common_step(self) -> None:
        if not self.is_common_step:
            raise RunError(
                "with train.sync_seconds other workers may skip this step, so average and save in "
                f"one that mixes: where (step + 1) % {self.facts['every_steps']} == 0"
            )

    def meet(self, call: int, *numbers: int) -> list[list[int]]:
        """Begins a call that all workers make together, and waits for the exchanges in flight."""
        self.check_usable()
        self.check_common_step()
        with self.failing():
            rows = self.wire.meet(call, self.phase is Phase.BEGUN, *numbers)
        # A forward pass of one worker alone has started an exchange that the others must join.
        if any(begun for begun, *_ in rows) and self.phase is Phase.IDLE:
            self._begin_in_engine()
        self.quiesce()
        return [row[1:] for row in rows]

    def stop_engine(self) -> None:
        self.quiesce()
        self.enter(Phase.IDLE)
        self.wire.progress.in_step = False
        self.earlier_bytes, self._engine = self.bytes_sent, None
        self._edits.forget()

    def restart(self) -> None:
        """Replaces the engine by one that has made no step."""
        self.stop_engine()  # first, so that its memory is free
        with self.failing():
            self._start_engine()

    def unhook(self) -> None:
        """Lets go of the plan's parameters. The engine has stopped."""
        for hook in self._hooks:
            hook.remove()
        for address in self.parameters.addresses if self._hooks else ():
            _device.free(address)
        self._hooks = []

    def close(self, wait: bool) -> None:
        """Unhooks the model and frees what belongs to the engine."""
        try:
            # What a forward pass has begun may have no counterpart.
            if wait and self._engine and self.phase in (Phase.IDLE, Phase.REDUCED):
                self.quiesce()
            elif wait and not self.phase.is_final:
                self.settle()
        finally:
            self.wire.close(wait and not self.phase.is_final)
            self.earlier_bytes, self._engine = self.bytes_sent, None
            self.enter(Phase.CLOSED)
            self.unhook()
            if self.wire.has_left_garbage:
                _hooks.refuse_saving(self.model, _UNDEFINED.format(self._failure or "was closed"))
            if self.profiler is not None:
                self.profiler.give_up(self, "training ended before all steps were recorded")
