"""starling.Optimizer: any of Starling's methods in a PyTorch training loop."""

import contextlib
import dataclasses
import os
import types
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NoReturn, SupportsIndex

import torch

from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._base._torch_internals import SCALER_ATTRIBUTES
from starling._base.gpu import _device
from starling._checkpoints._saved_state import has_record
from starling._ddp._replicas import Replicas
from starling._loop._obstacles import plannable
from starling._loop._training_mixin import TrainingMixin
from starling._loop._trainings import Trainings
from starling._method.engine._session import Session
from starling._method.plan._auto_request import begins_as_ddp
from starling._method.plan._options import Options, full_name
from starling._method.plan._worker_group import group_of
from starling._model import _optimizer_patch
from starling._model._hooks import not_compiled
from starling._model._wrapper_optimizers import parameters_of

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.device_mesh import DeviceMesh


def _inner_property(name: str) -> Any:
    """Returns a property that forwards to the torch optimizer, if there is one."""

    # The value is looked up each time, because load_state_dict replaces these attributes.
    def get_value(self: "Optimizer") -> object:
        return vars(self._inner or self)[name]

    def set_value(self: "Optimizer", value: object) -> None:
        vars(self._inner or self)[name] = value

    return property(get_value, set_value)


class Optimizer(TrainingMixin, _torch_internals.Unscaling):
    """Trains `model` with one of Starling's methods, in place of DistributedDataParallel.

    All processes make it together, after `init_process_group`. Workers start from the model of
    worker 0, or from their mean where an earlier optimizer of Starling's has trained it.

        optimizer = torch.optim.AdamW(model.parameters())
        optimizer = starling.Optimizer(model, "methods/diloco", optimizer)

    Args:
        model: A module or a list of modules, on its final device. 16-bit weights need `inner`.
        method: A recipe's name, a config file, or a dict with `algorithm`, `topology`, `mixing`,
            `seed`, and without `inner` also `optimizer`.
        inner: The torch optimizer that makes the local updates. Without it, `method` or `set` must
            name one of Starling's, and `set` or `params` its learning rate.
        params: Without `inner`: the parameters to train, or groups with `lr` and `weight_decay`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.
        group: The ProcessGroup or DeviceMesh of the processes that form one worker, and run DDP or
            FSDP2 among themselves. "node" stands for `starling.node_group()`. "process" makes each
            process a worker, which is the default, except that `method="auto"` chooses its workers.
        site: A folder of `starling sites`. The whole job is then one worker of a run across sites,
            which may die, return and join. The loop must go over `steps`.
        run_name: The name of that run, equal at all sites. It tells a new run from a restart.
        offload: Keeps the outer step's anchor, momentum and error feedback in host memory, and
            makes that step on the CPU. The GPU still compresses, unless `deterministic` is set or
            the compressor is `tiled_hadamard`, or `one_bit` under `overlapped_diloco`. It is the
            default with `site`, except that `method="auto"` then moves the state to a GPU that has
            room.
        lanes: Into how many parts a new run across sites cuts the model, if this site is its
            first. The default is its number of processes. With "whole", each process of DDP sends
            the whole model in place of its share, also with `group`.
        in_backward: Updates and sends each bucket as soon as its gradient is complete. Gradients
            can then be neither clipped nor scaled.
        deterministic: Adds in the order of `starling train`, for bitwise identical results.
            All-reduces of more than two workers then do not overlap with compute.
        broadcast_buffers: Under all-reduce methods, gives all workers the buffers of worker 0 in
            each step, as DDP does.
        average_buffers: Under the other methods, averages floating-point buffers over all workers
            every `mixing.every_steps` steps.
        find_unused_parameters: Under `method="auto"` and all-reduce with compression, allows
            parameters without a gradient, at the cost of a small all-reduce in each step. The other
            methods always do.
        closing_report: Lets the first process print what `metrics` has measured, at the run's end.
        local_steps: Lets `method="auto"` change to local steps on a slow link, as a loop over
            `steps` does. The script must then save and evaluate the workers' average.

    Raises:
        ConfigError: An argument is wrong or unsupported, or differs between workers.
        RunError: A peer is dead, out of step, or slower than `mixing.timeout_seconds`. Any later
            call may raise this, and so may the model's forward and backward passes.
    """

    _training_set: Trainings
    _inner: torch.optim.Optimizer | None = None
    _proxy: torch.optim.Optimizer | None = None  # a framework's wrapper of `_inner`
    param_groups = _inner_property("param_groups")
    defaults = _inner_property("defaults")
    state = _inner_property("state")

    def __init__(
        self,
        model: torch.nn.Module | Sequence[torch.nn.Module],
        method: _config.Config,
        inner: torch.optim.Optimizer | None = None,
        *,
        params: Iterable[torch.Tensor | tuple[str, torch.Tensor] | dict[str, Any]] | None = None,
        set: _config.Overrides | None = None,
        group: "ProcessGroup | DeviceMesh | Literal['node', 'process'] | None" = None,
        site: str | os.PathLike[str] | None = None,
        run_name: str | None = None,
        offload: bool | None = None,
        lanes: int | str | None = None,
        in_backward: bool = False,
        deterministic: bool = False,
        broadcast_buffers: bool = True,
        average_buffers: bool = False,
        find_unused_parameters: bool = False,
        closing_report: bool = True,
        local_steps: bool = False,
    ) -> None:
        options = Options(
            full_name(method),
            set,
            group_of(model, group, site),
            site=site,
            run_name=run_name,
            offload=offload,
            lanes=lanes,
            in_backward=in_backward,
            deterministic=deterministic,
            broadcast_buffers=broadcast_buffers,
            average_buffers=average_buffers,
            find_unused_parameters=find_unused_parameters,
            closing_report=closing_report,
            local_steps=local_steps,
            names_workers=group is not None,
        )
        if inner is not None and begins_as_ddp(options):
            self._training_set = self._begin_as_ddp(options, model, inner, params)
        else:
            session = Session(
                options,
                _device.of(model),
                lambda: self._init_optimizer(model, inner, params),
                lambda: self.param_groups,
            )
            self._training_set = Trainings(session, options)
        base_state = types.SimpleNamespace(
            state_dict=super().state_dict, load_state_dict=super().load_state_dict
        )
        self._training_set.start(syncs_buffers=broadcast_buffers, base_state=base_state)
        if "lr" in self.param_groups[0]:
            self.defaults.setdefault("lr", self.param_groups[0]["lr"])  # Some schedulers read it.

    @property
    def _trainings(self) -> Trainings:
        return self._training_set

    def _begin_as_ddp(
        self,
        options: Options,
        model: torch.nn.Module | Sequence[torch.nn.Module],
        inner: torch.optim.Optimizer,
        params: Iterable[torch.Tensor | tuple[str, torch.Tensor] | dict[str, Any]] | None,
    ) -> Trainings:
        checked: list[torch.nn.Module] = []

        def prepare() -> tuple[torch.nn.Module, None]:
            checked.append(self._init_optimizer(model, inner, params)[0])
            return checked[0], None

        base = Session(
            dataclasses.replace(options, gradients_only=True),
            _device.of(model),
            prepare,
            lambda: plannable(checked[0], self.param_groups),
        )
        optimizer = _optimizer_patch.unwrapped(inner)
        ddp_options = {
            "broadcast_buffers": options.broadcast_buffers,
            "find_unused_parameters": options.find_unused_parameters,
        }
        replicas = Replicas(base.model, ddp_options, lambda: [*parameters_of(optimizer)])
        return Trainings(base, options, replicas, optimizer)

    def _init_optimizer(
        self,
        model: torch.nn.Module | Sequence[torch.nn.Module],
        inner: torch.optim.Optimizer | None,
        params: Iterable[torch.Tensor | tuple[str, torch.Tensor] | dict[str, Any]] | None,
    ) -> tuple[torch.nn.Module, torch.optim.Optimizer | None]:
        """Checks the arguments, initializes the base class, and returns the model and `inner`."""
        if isinstance(model, list | tuple) and all(isinstance(m, torch.nn.Module) for m in model):
            model = torch.nn.ModuleList(model)
        if not isinstance(model, torch.nn.Module):
            raise ConfigError(f"the first argument is the model, not a {type(model).__name__}")
        proxy = inner if _optimizer_patch.is_proxy(inner) else None
        inner = _optimizer_patch.unwrapped(inner)
        if inner is not None:
            if not isinstance(inner, torch.optim.Optimizer) or isinstance(inner, Optimizer):
                raise ConfigError(f"inner is a torch optimizer, not {inner.__class__!r}")
            if params is not None:
                raise ConfigError("give either a torch optimizer or params=, not both")
            params = [dict(group) for group in inner.param_groups]
        try:
            super().__init__(model.parameters() if params is None else params, {})
        except (TypeError, ValueError) as error:
            raise ConfigError(str(error)) from error
        self._inner = inner
        self._proxy = proxy
        return model, inner

    def __getattr__(self, name: str) -> Any:
        # Forwards extra methods, such as train() and eval() of schedule-free optimizers.
        if self._inner is None or name.startswith("_") or name in SCALER_ATTRIBUTES:
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
        if hasattr(self._inner, name):
            return getattr(self._inner, name)
        return getattr(self._proxy or self._inner, name)

    @not_compiled
    def step(self, closure: Callable[[], Any] | None = None) -> Any:
        """Updates the model and mixes it with the others', as the method says.

        Afterwards the gradients are undefined, because some methods reuse their memory.
        """
        if self._proxy is not None:
            return self._proxy.step(closure)  # It decides whether the torch optimizer steps.
        scale, found_inf = map(vars(self).get, SCALER_ATTRIBUTES)
        trainings = self._trainings
        if trainings.is_open:
            trainings.current.settle(may_communicate=True)
        return trainings.current.step_optimizer(self._inner, closure, scale, found_inf)

    def zero_grad(self, *arguments: Any, **options: Any) -> None:
        """Resets the gradients, through the torch optimizer if there is one."""
        optimizer = self._proxy or self._inner
        if optimizer:
            optimizer.zero_grad(*arguments, **options)
        else:
            super().zero_grad(*arguments, **options)

    def join(self) -> contextlib.AbstractContextManager[None]:
        """Inside, workers may make different numbers of steps, as in DDP's `join`.

        A worker at the end skips steps until all are there. Each step costs a small all-reduce.
        """
        return self._trainings.join(throws=False, of_active=False)

    @contextlib.contextmanager
    def no_sync(self) -> Iterator[None]:
        """Backward passes inside only accumulate gradients, as in DDP's `no_sync`."""
        with contextlib.ExitStack() as stack:
            if replicas := self._trainings.replicas:
                stack.callback(replicas.set_syncs, replicas.syncs)
                replicas.set_syncs(False)
            for training in self._trainings.engine.started:
                mode = training.mode
                stack.callback(mode.set_syncs, mode.set_syncs(False))
            yield

    def state_dict(self) -> dict[str, Any]:
        """Returns this process's state, with its own parameters and buffers.

        Workers differ, so an exact resume needs that of every process. As with torch's optimizers,
        the tensors are not copies, and change when training goes on.
        """
        return self._trainings.current.state_dict(self._inner)

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        """Restores what `state_dict` has returned, the model's weights included.

        Each process loads its own state, or all load worker 0's. A warning says what that loses.
        """
        # torch.distributed.checkpoint gives an optimizer whatever the checkpoint has for it.
        may_lack_record = self._inner and _torch_internals.in_distributed_checkpoint()
        if isinstance(state_dict, Mapping) and not (may_lack_record or has_record(state_dict)):
            raise ConfigError(
                "this is not the state_dict of a starling.Optimizer; load that of a torch "
                "optimizer into the torch optimizer"
            )
        self._trainings.current.load_state_dict(self._inner, state_dict)

    def add_param_group(self, param_group: dict[str, Any]) -> None:
        if self._inner is not None:
            self._inner.add_param_group(param_group)
            return
        if hasattr(self, "_training_set"):
            raise ConfigError(
                "parameters cannot be added to Starling's optimizers; give a torch optimizer"
            )
        super().add_param_group(param_group)

    def __reduce_ex__(self, protocol: SupportsIndex) -> NoReturn:
        raise TypeError("a starling.Optimizer cannot be copied or pickled; save its state_dict()")
