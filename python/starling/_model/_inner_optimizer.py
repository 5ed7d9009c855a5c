"""Runs a script's torch optimizer when the engine asks for an update."""

import contextlib
from collections.abc import Collection, Iterator

import torch

from starling._base import _nested, _timeline
from starling._base._errors import ConfigError
from starling._base._torch_internals import collectives, has_step_hooks
from starling._base.gpu import _device
from starling._model import _optimizer_kinds, _optimizer_patch
from starling._model._accum_adamw import AccumAdamW
from starling._model._optimizer_set import OptimizerSet
from starling._model._parameters import Groups, Parameters, local


def _items_or_attributes(value: object) -> _nested.Items:
    return _nested.items(vars(value) if isinstance(value, torch.optim.Optimizer) else value)


def _tensors_in(optimizer: torch.optim.Optimizer) -> Iterator[torch.Tensor]:
    return _nested.search(optimizer, torch.is_tensor, _items_or_attributes)


def check_dense(optimizer: torch.optim.Optimizer) -> None:
    if isinstance(optimizer, torch.optim.SparseAdam):
        raise ConfigError(
            "SparseAdam is not supported, because Starling makes sparse gradients dense; use Adam, "
            "and an embedding with sparse=False"
        )


@contextlib.contextmanager
def _scaled(groups: Groups, key: str, scale: float) -> Iterator[None]:
    """Multiplies a setting of the groups inside, and leaves it as the script has set it."""
    with_key = [] if scale == 1 else [group for group in groups if group.get(key) is not None]
    values = [(group[key], group[key] * scale) for group in with_key]
    for group, (_, scaled) in zip(with_key, values, strict=True):
        group[key] = scaled
    try:
        yield
    finally:
        for group, (original, scaled) in zip(with_key, values, strict=True):
            # An optimizer may have a schedule of its own.
            group[key] = original if group[key] is scaled else group[key] / scale


class InnerOptimizer:
    """The engine's callback that steps the torch optimizer, on all parameters or on one bucket."""

    def __init__(self, optimizer: torch.optim.Optimizer, parameters: Parameters) -> None:
        check_dense(optimizer)
        if isinstance(optimizer, torch.optim.LBFGS):
            raise ConfigError(
                f"{type(optimizer).__name__} is not supported: the torch optimizer must make a "
                "step from one dense gradient"
            )
        self._optimizer = optimizer
        self._parameters = parameters
        kind = type(optimizer)
        self._is_builtin = kind is AccumAdamW or kind.__module__.startswith("torch.optim")
        # These optimizers treat each tensor by itself, so one bucket can be updated while the
        # next is in flight. Others may count steps or sum over tensors, and get one call per step.
        self.takes_parts = self._is_builtin and not has_step_hooks(optimizer)
        self.by_bucket = self.takes_parts and not parameters.sharded
        self._is_sgd = _optimizer_kinds.is_sgd(optimizer)
        self._decouples_by_default = _optimizer_kinds.name_implies_decoupled_decay(optimizer)
        self._skips_update = False
        self._unused: Collection[int] | None = None
        self._bucket_params: dict[range, list[list[torch.Tensor]]] = {}  # by bucket and group
        self._checks_left = 0  # updates that are still to be watched
        # This counts the updates in a row after which the optimizer had a copy of the weights.
        self._steps_with_copy = 0

    def _unsupported_error(self, reason: str, remedy: str) -> ConfigError:
        return ConfigError(
            f"{type(self._optimizer).__name__} {reason}, which fits only plain allreduce; {remedy}"
        )

    def _communication_error(self) -> ConfigError:
        return self._unsupported_error(
            "communicates between the workers in each step",
            "give each worker a whole optimizer, or shard inside workers with FSDP2 and group=",
        )

    def require_local(self) -> None:
        """Refuses an optimizer that would undo the method, now or in its first steps."""
        if type(self._optimizer).__module__.startswith("torch.distributed.optim"):
            raise self._communication_error()
        is_known = self._is_builtin or isinstance(self._optimizer, OptimizerSet)
        self._checks_left = 0 if is_known else 8

    def check(self, updates_per_step: int) -> None:
        if updates_per_step > 1 and has_step_hooks(self._optimizer):
            raise ConfigError(
                "step hooks of the torch optimizer would run once per bucket; register them before "
                "Starling starts to train with it"
            )

    def set_unused(self, unused: Collection[int] | None) -> None:
        """Names the parameters that the next update skips, as Parameters.exposing takes them."""
        self._unused = unused

    def set_idle(self, is_idle: bool) -> None:
        """In an idle step torch's optimizers would only run their hooks, without gradients."""
        self._skips_update = is_idle and self._is_builtin

    def step(self) -> None:
        if not self._skips_update:
            _optimizer_patch.update(self._optimizer)

    @contextlib.contextmanager
    def _with_factors(self, lr_scale: float, decay_scale: float) -> Iterator[None]:
        groups = self._optimizer.param_groups
        decoupled = []
        if self._is_sgd:  # Beside another optimizer, whose factors these are, it keeps its rate.
            lr_scale *= decay_scale
        elif decay_scale != 1:
            default = self._decouples_by_default
            decoupled = [one for one in groups if _optimizer_kinds.decouples_decay(one, default)]
        with _scaled(groups, "lr", lr_scale), _scaled(decoupled, "weight_decay", decay_scale):
            yield

    def update_model(self, lr_scale: float = 1, decay_scale: float = 1) -> None:
        """Updates the model's own weights with their own gradients, outside the engine."""
        with _timeline.span(_timeline.OPTIMIZER), self._with_factors(lr_scale, decay_scale):
            self._step_whole()

    def _step_whole(self) -> None:
        if self._checks_left:
            self._checked_step()
        else:
            self.step()

    def _probe(self) -> torch.Tensor:
        """Returns the values of a parameter that is likely to move, and to be like no other."""
        own = {id(p) for group in self._optimizer.param_groups for p in group["params"]}
        trained = [p for p in self._parameters.params if id(p) in own] or self._parameters.params
        return local(min(trained, key=lambda p: (p.grad is None, p.numel() < 16)))

    def seems_to_copy_weights(self) -> bool:
        values = self._probe()
        return not self._is_builtin and any(
            other.numel() == values.numel()
            and other.data_ptr() != values.data_ptr()
            and torch.equal(other.to(values).view(values.shape), values)
            for other in map(local, _tensors_in(self._optimizer))
            if other.layout == torch.strided and other.is_contiguous()
        )

    def _checked_step(self) -> None:
        """Steps, and refuses an optimizer that communicates or keeps master weights."""
        values = self._probe()
        before = values.clone()
        collectives_before = collectives()
        self.step()
        if collectives() != collectives_before:
            raise self._communication_error()
        if torch.equal(before, values):  # A schedule may begin at 0.
            return
        self._checks_left -= 1
        # Averages of the weights equal them in a first step, or now and then.
        self._steps_with_copy = self._steps_with_copy + 1 if self.seems_to_copy_weights() else 0
        if self._steps_with_copy == 3:
            raise self._unsupported_error(
                "keeps its own copy of the weights, and so would undo their mixing",
                "train float32 weights under torch.autocast, or use an optimizer without one",
            )

    def __call__(
        self, offset: int, x: _device.Buffer, g: _device.Buffer, lr_scale: float, decay_scale: float
    ) -> None:
        parameters = self._parameters
        groups = self._optimizer.param_groups
        with (
            _timeline.span(_timeline.OPTIMIZER),
            self._with_factors(lr_scale, decay_scale),
            parameters.exposing(offset, x, g, self._unused) as indices,
        ):
            if len(indices) == len(parameters.params):
                self._step_whole()
                return
            if indices not in self._bucket_params:
                self._bucket_params[indices] = [[] for _ in groups]
                for i in indices:
                    self._bucket_params[indices][parameters.group_of[i]].append(
                        parameters.params[i]
                    )
            all_params = [group["params"] for group in groups]
            try:
                for group, params in zip(groups, self._bucket_params[indices], strict=True):
                    group["params"] = params
                self.step()
            finally:
                for group, params in zip(groups, all_params, strict=True):
                    group["params"] = params
