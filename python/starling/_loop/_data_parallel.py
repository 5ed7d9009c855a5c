"""starling.DataParallel: the module that takes the place of DistributedDataParallel."""

import contextlib
import dataclasses
import os
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, NoReturn, cast

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._comm._worker_mesh import ranks_of
from starling._loop import _ddp_arguments
from starling._loop._per_optimizer import PerOptimizerTrainings
from starling._loop._staged import StagedModuleTrainings
from starling._loop._training import Training
from starling._loop._training_mixin import TrainingMixin
from starling._loop._wrapped import AllReduceTrainings, DataParallelTrainings
from starling._method.engine._session import Session
from starling._method.plan._options import Options
from starling._method.plan._worker_group import group_of
from starling._model._hooks import not_compiled, not_compiled_itself
from starling._model._parameters import is_sharded
from starling._stepping._overlap import GradientsOnlyMode

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup
    from torch.distributed.device_mesh import DeviceMesh

_DDP_BUCKET_MB = 25


def _wrap(
    module: torch.nn.Module, model: torch.nn.Module, options: Options, init_sync: bool
) -> DataParallelTrainings:
    """Creates the model's trainings, in a collective call.

    `model` is `module` itself, or the DDP that wraps it within the worker's group.
    """
    groups = [{"params": list(model.parameters())}]
    base_options = dataclasses.replace(options, gradients_only=True)
    base = Training(Session(base_options, _device.of(model), lambda: (model, None), lambda: groups))
    if init_sync:
        base.sync_initial_model()
    if isinstance(base.mode, GradientsOnlyMode):
        return AllReduceTrainings(base, module, options, init_sync)
    if base.session.plan.begins_exact:
        return StagedModuleTrainings(base, module, options, init_sync)
    return PerOptimizerTrainings(base, module, options, init_sync)


def _call(module: torch.nn.Module, inputs: tuple[Any, ...], options: dict[str, Any]) -> Any:
    """Gives torch.compile a frame to start in, as it would skip a torch.nn module's own frame."""
    return module(*inputs, **options)


class DataParallel(TrainingMixin, _torch_internals.ReducerlessDDP):
    """Trains `module` with one of Starling's methods, in the line that had DistributedDataParallel.

        model = starling.DataParallel(model, method="methods/diloco", device_ids=[rank])

    The script keeps its torch optimizers and schedulers, made before or after this line. Their
    `step()` also mixes, and their `state_dict()` holds the method's state.

    Args:
        module: On its final device.
        *arguments: DDP's, from `device_ids` on.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.
        group: The ProcessGroup or DeviceMesh of the processes that form one worker, or "node" for
            those of a node. They run DDP among themselves, unless `fully_shard` has sharded the
            module over them. "process" makes each process a worker, which is the default, except
            that `method="auto"` chooses its workers.
        site: As for `starling.Optimizer`.
        run_name: As for `starling.Optimizer`.
        offload: As for `starling.Optimizer`.
        lanes: As for `starling.Optimizer`.
        in_backward: As for `starling.Optimizer`.
        deterministic: As for `starling.Optimizer`.
        average_buffers: As for `starling.Optimizer`.
        **options: DDP's. Each is honoured, has no effect on the result, or is refused.
            `process_group` has the processes that mix, and only they need to make this call.

    Raises:
        ConfigError: An argument is wrong or unsupported, or differs between workers.
        RunError: A peer is dead, out of step, or slower than `mixing.timeout_seconds`.
    """

    _in_group: torch.nn.Module
    _overlaps = False  # whether buckets are sent during the backward pass

    def __init__(
        self,
        module: torch.nn.Module,
        *arguments: Any,
        method: _config.Config,
        set: _config.Overrides | None = None,
        group: "ProcessGroup | DeviceMesh | Literal['node', 'process'] | None" = None,
        site: str | os.PathLike[str] | None = None,
        run_name: str | None = None,
        offload: bool | None = None,
        lanes: int | str | None = None,
        in_backward: bool = False,
        deterministic: bool = False,
        average_buffers: bool = False,
        **options: Any,
    ) -> None:
        torch.nn.Module.__init__(self)
        if torch.__version__ < "2.7":
            raise ConfigError("starling.DataParallel needs torch 2.7; use starling.Optimizer")
        if not isinstance(module, torch.nn.Module):
            raise ConfigError(
                f"the first argument is a module, not a {type(module).__name__}; wrap each of "
                "several modules by itself, or with site= one nn.ModuleDict of them"
            )
        ddp_options = _ddp_arguments.by_name(arguments, options)
        if "bucket_cap_mb" in ddp_options:
            set = {"train.bucket_mb": ddp_options["bucket_cap_mb"], **(set or {})}
        self.module = module
        self.device_ids = ddp_options.get("device_ids")
        self.output_device = ddp_options.get("output_device")
        mixing_group = _ddp_arguments.mixing_group(ddp_options, group, site)
        self.process_group = mixing_group or _torch_internals.default_group()
        megabytes = (set or {}).get("train.bucket_mb", _DDP_BUCKET_MB)
        self.broadcast_buffers = ddp_options.get("broadcast_buffers", True)
        self.find_unused_parameters = ddp_options.get("find_unused_parameters", False)
        self.require_backward_grad_sync = True
        self.require_forward_param_sync = True
        self.static_graph = False
        self.parameters_to_ignore: list[str] = []  # type: ignore[assignment]  # DDP's is a set.
        self.device = next((p.device for p in module.parameters()), torch.device("cpu"))
        self._input_device = _ddp_arguments.input_device(module, self.device_ids)
        sharded = any(map(is_sharded, module.parameters()))
        in_group = module
        names_workers = group is not None
        has_explicit_group = names_workers and not isinstance(group, str)
        group = group_of(module, group, site)
        if group is not None and not sharded and len(ranks_of(group)) > 1:
            if not isinstance(module, DistributedDataParallel):
                ddp_options["process_group"] = _ddp_arguments.process_group_of(group)
                if has_explicit_group and ddp_options.get("init_sync", True):
                    _ddp_arguments.check_replicas(module, ddp_options["process_group"], self.device)
                in_group = DistributedDataParallel(module, **ddp_options)
        # Outside _modules, so that state_dict() has each tensor once.
        object.__setattr__(self, "_in_group", in_group)
        training_options = Options(
            method,
            set,
            group,
            mixing_group,
            site=site,
            run_name=run_name,
            offload=offload,
            lanes=lanes,
            in_backward=in_backward,
            deterministic=deterministic,
            is_module=True,
            names_workers=names_workers,
            broadcast_buffers=ddp_options.get("forward_sync_buffers", self.broadcast_buffers),
            average_buffers=average_buffers,
            find_unused_parameters=self.find_unused_parameters,
        )
        self._wrapped: DataParallelTrainings | None = _wrap(
            module, in_group, training_options, ddp_options.get("init_sync", True)
        )
        self._is_hooked = sharded
        self.bucket_bytes_cap = int(max(float(megabytes), 1) * 2**20)  # torch.compile's minimum
        plan = self._wrapped.base.session.plan
        is_all_reduce = plan.facts.defers_update or plan.begins_exact
        self._overlaps = group is None and (is_all_reduce or in_backward)
        if sharded:  # Scripts for FSDP2 keep calling the module itself.
            hook = _torch_internals.before_forward(module, lambda *_: self._before_forward())
            self._wrapped.base.on_close(hook.remove)

    @not_compiled
    def _before_forward(self) -> None:
        if self._wrapped is not None and torch.is_grad_enabled():
            self._wrapped.before_forward(self.require_backward_grad_sync)

    @not_compiled_itself
    def forward(self, *inputs: Any, **options: Any) -> Any:
        if not self._is_hooked:
            self._before_forward()
        if self._in_group is not self.module:
            ddp = cast(DistributedDataParallel, self._in_group)
            ddp.require_backward_grad_sync = self.require_backward_grad_sync
        elif self._input_device is not None and (inputs or options):
            inputs, options = _torch_internals.moved_as_by_ddp(inputs, options, self._input_device)
        with self.compiled_by_bucket() if self._overlaps else contextlib.nullcontext():
            return _call(self._in_group, inputs, options)

    def train(self, mode: bool = True) -> "DataParallel":
        return torch.nn.Module.train(self, mode)

    def __getstate__(self) -> dict[str, Any]:
        # A copy, such as a moving average, runs forward passes but does not communicate.
        without_training = {"_wrapped": None, "_overlaps": False, "process_group": None}
        return {**vars(self), **without_training, "_in_group": self.module}

    def __setstate__(self, state: dict[str, Any]) -> None:
        torch.nn.Module.__setstate__(self, state)

    @property
    def _trainings(self) -> DataParallelTrainings:
        if self._wrapped is None:
            raise ConfigError("this is a copy of a starling.DataParallel, which has no workers")
        return self._wrapped

    @contextlib.contextmanager
    def no_sync(self) -> Iterator[None]:
        """Backward passes of the forward passes inside only accumulate gradients, as with DDP."""
        previous = self.require_backward_grad_sync
        self.require_backward_grad_sync = False
        try:
            yield
        finally:
            self.require_backward_grad_sync = previous

    def join(
        self,
        divide_by_initial_world_size: bool = True,
        enable: bool = True,
        throw_on_early_termination: bool = False,
    ) -> contextlib.AbstractContextManager[None]:
        """Inside, workers may make different numbers of steps. The arguments are DDP's.

        A worker at the end skips steps until all are there. Each step costs a small all-reduce.
        """
        if not enable:
            return contextlib.nullcontext()
        return self._trainings.join(throw_on_early_termination, not divide_by_initial_world_size)

    def register_comm_hook(self, state: object, hook: object) -> NoReturn:
        """Is refused, because the method decides what is sent."""
        raise ConfigError(
            "communication hooks are not supported; choose a method with a compressor, such as "
            'methods/powersgd, or set={"mixing.precision": "BF16"}'
        )

    def join_hook(self, **_: object) -> NoReturn:
        """Is refused: use `join`."""
        raise ConfigError("torch's Join is not supported; train inside `with model.join():`")
