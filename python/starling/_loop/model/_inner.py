"""A script's torch optimizer: it makes the engine's updates, and its own calls go to Starling."""

import functools
import importlib
import sys
import types
from collections.abc import Callable, Collection, Iterator
from typing import Any

import torch
import torch.distributed as dist

from starling._comm import _timeline
from starling._errors import ConfigError
from starling._gpu import _device
from starling._loop.model._parameters import Parameters, local

_FRAMEWORKS = ("accelerate.", "lightning.", "lightning_fabric.", "pytorch_lightning.")
_OF_SCALER = ("grad_scale", "found_inf")

# Gets every optimizer whose step() runs and that nobody has adopted. It may adopt it.
on_unknown_step: list[Callable[[torch.optim.Optimizer], None]] = []
_updating = False  # An optimizer that steps now does so for the engine.


def is_proxy(optimizer: object) -> bool:
    """Returns whether this is a framework's wrapper, which decides when the real one steps."""
    return any(kind.__module__.startswith(_FRAMEWORKS) for kind in type(optimizer).__mro__)


def unwrapped(optimizer: Any) -> Any:
    while is_proxy(optimizer):
        optimizer = optimizer.optimizer
    return optimizer


def caller(name: str) -> types.FrameType | None:
    """Returns the frame of a function of torch.distributed.checkpoint that has led here.

    That package has no hooks, and treats an optimizer's state as equal in all processes.
    """
    frame = sys._getframe().f_back
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.startswith("torch.distributed.checkpoint") and name in frame.f_code.co_name:
            return frame
        frame = frame.f_back
    return None


def only_makes_state(optimizer: torch.optim.Optimizer | None) -> bool:
    """Returns whether step() is called only so that get_state_dict() finds the state's tensors."""
    return not (optimizer and optimizer.state) and caller("_init_optim_state") is not None


def _has_step_hooks(optimizer: torch.optim.Optimizer) -> bool:
    return any(getattr(optimizer, f"_optimizer_step_{when}_hooks", ()) for when in ("pre", "post"))


class Adoption:
    """Sends an optimizer's step(), state_dict() and load_state_dict() to `owner`'s, until release.

    The owner's step takes a closure and GradScaler's two tensors.
    """

    def __init__(self, optimizer: torch.optim.Optimizer, owner: Any) -> None:
        if (earlier := Adoption.of(optimizer)) is not None:
            earlier.release()
        self.optimizer, self.owner = optimizer, owner
        self.own_step: Callable[[], Any] | None = None  # while the script is in optimizer.step()
        self.plain_state_dict = optimizer.state_dict
        self.plain_load_state_dict = optimizer.load_state_dict
        plain_step = optimizer.step

        # Schedulers look for their marks on it, and for its __func__.
        @functools.wraps(plain_step)
        def step(_: Any, *arguments: Any, **options: Any) -> Any:
            if _updating or Adoption.of(optimizer) is not self:
                return plain_step(*arguments, **options)
            return self.step(plain_step, *arguments, **options)

        self._patches = {
            "_starling": self,
            # GradScaler then calls step() after an overflow too, and leaves unscaling to it.
            "_step_supports_amp_scaling": True,
            "load_state_dict": owner.load_state_dict,
            "state_dict": owner.state_dict,
            "step": types.MethodType(step, optimizer),
        }
        self._replaced = {k: v for k, v in vars(optimizer).items() if k in self._patches}
        vars(optimizer).update(self._patches)
        watch_steps()

    @staticmethod
    def of(optimizer: torch.optim.Optimizer) -> "Adoption | None":
        return vars(optimizer).get("_starling")

    def release(self) -> None:
        attributes = vars(self.optimizer)
        for name, patch in self._patches.items() if Adoption.of(self.optimizer) is self else ():
            if attributes.get(name) is patch:  # A scheduler may have wrapped it since.
                del attributes[name]
                attributes.update({name: self._replaced[name]} if name in self._replaced else {})

    def step(
        self, plain: Callable[..., Any], closure: Any = None, *more: Any, **options: Any
    ) -> Any:
        attributes = vars(self.optimizer)
        # Fused optimizers would unscale once more.
        of_scaler = {name: attributes.pop(name) for name in _OF_SCALER if name in attributes}
        self.own_step = functools.partial(plain, *([None, *more] if more else []), **options)
        try:
            return self.owner.step(closure, *map(of_scaler.get, _OF_SCALER))
        finally:
            self.own_step = None
            attributes.update(of_scaler)


def _before_any_step(optimizer: Any, arguments: Any, options: Any) -> Any:
    """Catches a step() that has gone past its Adoption, such as one that was looked up earlier."""
    if _updating or "_starling_stand_in" in vars(optimizer):
        return None
    for notify in on_unknown_step if Adoption.of(optimizer) is None else ():
        notify(optimizer)
    if (adoption := Adoption.of(optimizer)) is None:
        return None
    step = functools.partial(type(optimizer).step, optimizer)
    loss = adoption.step(step, *arguments[1:], **options)
    # A hook cannot end the call. So that goes on with an optimizer that has no parameters.
    stand_in = object.__new__(type(optimizer))
    vars(stand_in).update(vars(optimizer), _starling_stand_in=True)
    stand_in.param_groups = [{**group, "params": []} for group in optimizer.param_groups]
    return (stand_in,), {} if loss is None else {"closure": lambda: loss}


@functools.cache
def watch_steps() -> None:
    module = importlib.import_module("torch.optim.optimizer")
    if hasattr(module, "register_optimizer_step_pre_hook"):
        module.register_optimizer_step_pre_hook(_before_any_step)


def _tensors_in(value: Any, depth: int = 4) -> Iterator[torch.Tensor]:
    if isinstance(value, torch.Tensor):
        yield value
    elif depth > 0 and isinstance(value, dict | list | tuple | torch.optim.Optimizer):
        items = vars(value) if isinstance(value, torch.optim.Optimizer) else value
        for item in items.values() if isinstance(items, dict) else items:
            yield from _tensors_in(item, depth - 1)


def _collectives() -> int:
    """Returns how many collectives the default process group has started."""
    try:
        return int(dist.group.WORLD._get_sequence_number_for_group())
    except (AttributeError, RuntimeError):
        return 0


class Inner:
    """The callback by which the engine updates a part of x."""

    def __init__(self, optimizer: torch.optim.Optimizer, parameters: Parameters) -> None:
        if isinstance(optimizer, torch.optim.LBFGS | torch.optim.SparseAdam):
            raise ConfigError(
                f"{type(optimizer).__name__} is not supported: the torch optimizer must make a "
                "step from one dense gradient"
            )
        self._optimizer, self._parameters = optimizer, parameters
        self._is_torchs = type(optimizer).__module__.startswith("torch.optim")
        # torch's own optimizers treat each tensor by itself, so one bucket can be updated while the
        # next is in flight. Others may count steps or sum over tensors, and get one call per step.
        self.by_bucket = (
            self._is_torchs and not _has_step_hooks(optimizer) and not parameters.sharded
        )
        self.unused: Collection[int] | None = None  # as Parameters.exposing takes it
        self._members: dict[range, list[list[torch.Tensor]]] = {}  # by bucket and group
        self._trials = 0  # updates that are still to be watched
        self._copied = 0  # updates in a row after which the optimizer had a copy of the weights

    def _unfit(self, what: str, remedy: str) -> ConfigError:
        return ConfigError(
            f"{type(self._optimizer).__name__} {what}, which fits only plain allreduce; {remedy}"
        )

    def _communicates(self) -> ConfigError:
        return self._unfit(
            "communicates between the workers in each step",
            "give each worker a whole optimizer, or shard inside workers with FSDP2 and group=",
        )

    def keep_local(self) -> None:
        """Refuses an optimizer that would undo the method, now or in its first steps."""
        if type(self._optimizer).__module__.startswith("torch.distributed.optim"):
            raise self._communicates()
        self._trials = 0 if self._is_torchs else 8

    def check(self, updates_per_step: int) -> None:
        if updates_per_step > 1 and _has_step_hooks(self._optimizer):
            raise ConfigError(
                "step hooks of the torch optimizer would run once per bucket; register them before "
                "Starling starts to train with it"
            )

    def step(self) -> None:
        """Calls the torch optimizer itself."""
        global _updating
        adoption = Adoption.of(self._optimizer)
        _updating = True
        try:
            (adoption.own_step if adoption and adoption.own_step else self._optimizer.step)()
        finally:
            _updating = False

    def _watched_step(self) -> None:
        values = local(min(self._parameters.params, key=lambda p: (p.grad is None, p.numel() < 16)))
        before, collectives = values.clone(), _collectives()
        self.step()
        if _collectives() != collectives:
            raise self._communicates()
        if torch.equal(before, values):  # A schedule may begin at 0.
            return
        self._trials -= 1
        has_copy = any(
            other.numel() == values.numel()
            and other.data_ptr() != values.data_ptr()
            and torch.equal(other.to(values).view(values.shape), values)
            for other in map(local, _tensors_in(self._optimizer))
            if other.layout == torch.strided and other.is_contiguous()
        )
        # Averages of the weights equal them in a first step, or now and then.
        self._copied = self._copied + 1 if has_copy else 0
        if self._copied == 3:
            raise self._unfit(
                "keeps its own copy of the weights, and so would undo their mixing",
                "train float32 weights under torch.autocast, or use an optimizer without one",
            )

    def __call__(self, offset: int, x: _device.Buffer, g: _device.Buffer) -> None:
        parameters, groups = self._parameters, self._optimizer.param_groups
        with (
            _timeline.span(_timeline.OPTIMIZER),
            parameters.exposing(offset, x, g, self.unused) as indices,
        ):
            if len(indices) == len(parameters.params):
                return self._watched_step() if self._trials else self.step()
            if indices not in self._members:
                self._members[indices] = [[] for _ in groups]
                for i in indices:
                    self._members[indices][parameters.group_of[i]].append(parameters.params[i])
            whole = [group["params"] for group in groups]
            try:
                for group, members in zip(groups, self._members[indices], strict=True):
                    group["params"] = members
                self.step()
            finally:
                for group, members in zip(groups, whole, strict=True):
                    group["params"] = members
