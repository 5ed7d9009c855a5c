"""starling.DataParallel: the module that takes the place of DistributedDataParallel."""

import contextlib
import dataclasses
import os
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Literal

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._auto._report import print_message
from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._base.gpu import _device
from starling._comm._worker_mesh import ranks_of
from starling._ddp._hsdp_adapter import replicated_units, shard_group_of
from starling._ddp._replicas import BUFFER_FLAGS, Replicas
from starling._loop import _ddp_arguments, _discovery, _sharding_advice
from starling._loop._obstacles import plannable
from starling._loop._training_mixin import TrainingMixin
from starling._loop._trainings import Trainings
from starling._method.engine._session import Session
from starling._method.plan._auto_request import begins_as_ddp
from starling._method.plan._options import Options, full_name
from starling._method.plan._regimes import ALL_REDUCE
from starling._method.plan._worker_group import group_of
from starling._model._hooks import not_compiled, not_compiled_itself
from starling._model._parameters import Groups, is_sharded

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup, Reducer
    from torch.distributed.algorithms.join import JoinHook
    from torch.distributed.device_mesh import DeviceMesh

_DDP_BUCKET_MB = 25


def _call(module: torch.nn.Module, inputs: tuple[Any, ...], options: dict[str, Any]) -> Any:
    """Gives torch.compile a frame to start in, as it would skip a torch.nn module's own frame."""
    return module(*inputs, **options)


def _with_mesh_of(module: torch.nn.Module, options: Options) -> Options:
    """Makes each replica of a sharded model a worker."""
    shards, spans_job = shard_group_of(module)
    if shards is None or options.process_group is not None or options.names_workers:
        return options
    if not spans_job:
        return dataclasses.replace(options, group=shards)
    if any(unit.has_custom_all_reduce for unit in replicated_units(module)):
        raise ConfigError("the model has a communication hook already")
    if (stored := _device.of(module).type) != _torch_internals.fsdp_units(module)[0].device.type:
        raise ConfigError(
            f"the shards lie on {stored}, which is not the mesh's device. Under FSDP2's CPU "
            'offloading, call starling.register_quantized_hook(model, bits="auto") instead'
        )
    if torch.distributed.get_rank() == 0 and (advice := _sharding_advice.of(module)):
        print_message([advice])
    return dataclasses.replace(options, group=shards, keeps_mesh=True)


class DataParallel(TrainingMixin, _torch_internals.StandInDDP):
    """Trains `module` with one of Starling's methods, in the line that had DistributedDataParallel.

        model = starling.DataParallel(model, method="methods/diloco", device_ids=[rank])

    The script keeps its torch optimizers and schedulers, made before or after this line. Their
    `step()` also mixes, and their `state_dict()` holds the method's state.

    Args:
        module: On its final device. If `fully_shard` has sharded it, each of its replicas is a
            worker. Under HSDP only the all-reduce between them changes.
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
        closing_report: As for `starling.Optimizer`.
        local_steps: As for `starling.Optimizer`.
        **options: DDP's. Each is honoured, has no effect on the result, or is refused.
            `process_group` has the processes that mix, and only they need to make this call.

    Raises:
        ConfigError: An argument is wrong or unsupported, or differs between workers.
        RunError: A peer is dead, out of step, or slower than `mixing.timeout_seconds`.
    """

    _replicas: Replicas | None = None
    _is_sharded = False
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
        closing_report: bool = True,
        local_steps: bool = False,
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
        self._syncs = True
        self.static_graph = ddp_options.get("static_graph", False)
        self.parameters_to_ignore: list[str] = []  # type: ignore[assignment]  # DDP's is a set.
        self.device = next((p.device for p in module.parameters()), torch.device("cpu"))
        self._input_device = _ddp_arguments.input_device(module, self.device_ids)
        sharded = any(map(is_sharded, module.parameters()))
        names_workers = group is not None
        workers_may_differ = group == "process"
        has_explicit_group = names_workers and not isinstance(group, str)
        group = group_of(module, group, site)
        has_replicas = group is not None and not sharded and len(ranks_of(group)) > 1
        in_group = None
        if group is not None and has_replicas and not isinstance(module, DistributedDataParallel):
            in_group = _ddp_arguments.process_group_of(group)
        training_options = Options(
            full_name(method),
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
            workers_may_differ=workers_may_differ,
            broadcast_buffers=ddp_options.get("forward_sync_buffers", self.broadcast_buffers),
            average_buffers=average_buffers,
            closing_report=closing_report,
            local_steps=local_steps,
            find_unused_parameters=self.find_unused_parameters,
            replicas=in_group,
        )
        if sharded and group is None:
            training_options = _with_mesh_of(module, training_options)
        init_sync = ddp_options.get("init_sync", True)
        inner_options = _ddp_arguments.of_inner_ddp(ddp_options, self._input_device)
        replicas = Replicas(module, inner_options, lambda: [*module.parameters()])
        if in_group is not None:
            if has_explicit_group and init_sync:
                _ddp_arguments.check_replicas(module, in_group, self.device)
            replicas.connect(in_group, init_sync=init_sync)

        def groups() -> Groups:
            whole = [{"params": [*module.parameters()]}]
            is_ddp = begins_as_ddp(training_options) or training_options.method == ALL_REDUCE
            return plannable(module, whole) if is_ddp else whole

        base_options = dataclasses.replace(training_options, gradients_only=True)
        base = Session(base_options, _device.of(module), lambda: (module, None), groups)
        if in_group is not None or base.plan.uses_hook:
            self._replicas = replicas
        self._wrapped: Trainings | None = Trainings(base, training_options, self._replicas)
        # As in DDP, only the older of its two arguments leaves the buffers alone at the start.
        syncs_buffers = self.broadcast_buffers or "forward_sync_buffers" in ddp_options
        self._wrapped.start(init_sync, syncs_buffers)
        self._is_sharded = sharded
        self.bucket_bytes_cap = int(max(float(megabytes), 1) * 2**20)  # torch.compile's minimum
        self._overlaps = training_options.group is None and (
            base.facts.defers_update or in_backward
        )
        if sharded:  # Scripts for FSDP2 keep calling the module itself.
            hook = _torch_internals.before_forward(module, lambda *_: self._before_forward())
            self._wrapped.remove_at_close(hook)

    @not_compiled
    def _before_forward(self) -> None:
        if not torch.is_grad_enabled():
            return
        if self._wrapped is not None:
            self._wrapped.before_forward(self._syncs)
        elif self.training:
            _discovery.note_copy(self.module)

    @not_compiled_itself
    def forward(self, *inputs: Any, **options: Any) -> Any:
        if not self._is_sharded:
            self._before_forward()
        if self._replicas is not None and self._replicas.ddp is not None:
            return _call(self._replicas.ddp, inputs, options)
        if self._input_device is not None and (inputs or options):
            inputs, options = _torch_internals.moved_as_by_ddp(inputs, options, self._input_device)
        with self.compiled_by_bucket() if self._overlaps else contextlib.nullcontext():
            return _call(self.module, inputs, options)

    @property
    def require_backward_grad_sync(self) -> bool:
        """Is False in `no_sync`, as with DDP."""
        return self._syncs

    @require_backward_grad_sync.setter
    def require_backward_grad_sync(self, syncs: bool) -> None:
        self._syncs = syncs
        if self._replicas is not None:
            self._replicas.set_syncs(syncs)

    def __getattr__(self, name: str) -> Any:
        try:
            return super().__getattr__(name)
        except AttributeError:
            # A script for FSDP2 has no wrapper, and so uses the module's own attributes.
            if name.startswith("_") or not self._is_sharded:
                raise
            return getattr(self.module, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name in BUFFER_FLAGS and self._replicas is not None:
            self._replicas.set_attribute(name, value)
            if name == "require_forward_param_sync" and self._replicas.ddp is not None:
                return  # It is read from DDP, which changes it.
        super().__setattr__(name, value)

    def _inner_ddp(self) -> DistributedDataParallel | None:
        return None if self._replicas is None else self._replicas.ddp

    def _use_static_graph(self) -> None:
        self.static_graph = True
        if self._replicas is not None:
            self._replicas.use_static_graph()

    def _stay_synchronous(self, obstacle: str) -> bool:
        """Returns whether a DDP averages all gradients, which it then keeps doing."""
        has_ddp = self._wrapped is not None and self._inner_ddp() is not None
        return has_ddp and self._trainings.current.stay_synchronous(obstacle)

    @property
    def reducer(self) -> "Reducer":
        """DDP's own, for libraries that drive it. `method="auto"` then stays with all-reduce."""
        self._stay_synchronous("it drives DDP's reducer")
        if (ddp := self._inner_ddp()) is None:
            raise ConfigError(
                "only all-reduce in one job and a worker of several processes have DDP's reducer, "
                "which libraries such as torch.distributed.pipelining need"
            )
        return ddp.reducer

    def train(self, mode: bool = True) -> "DataParallel":
        return torch.nn.Module.train(self, mode)

    def __getstate__(self) -> dict[str, Any]:
        # A copy, such as a moving average, runs forward passes but does not communicate.
        without_training = {"_wrapped": None, "_replicas": None, "process_group": None}
        return {**vars(self), **without_training, "_overlaps": False}

    def __setstate__(self, state: dict[str, Any]) -> None:
        torch.nn.Module.__setstate__(self, {"_syncs": True, **state})

    @property
    def _trainings(self) -> Trainings:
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

    def register_comm_hook(self, state: object, hook: Callable[..., Any]) -> None:
        """Where DDP averages the gradients, it takes the place of Starling's hook and its choices.

        The other methods refuse it, because they decide what is sent.
        """
        is_ddp = self._stay_synchronous("it has a communication hook of its own")
        if self._replicas is None or not is_ddp:
            raise ConfigError(
                "this method takes no communication hook; choose one with a compressor, such as "
                'methods/powersgd, or set={"mixing.precision": "BF16"}'
            )
        self._replicas.use_script_hook(state, hook)

    def join_hook(self, **options: Any) -> "JoinHook":
        """Lets torch's Join take this wrapper where DDP runs. Other methods have `join`."""
        self._stay_synchronous("it uses torch's Join")
        of_active = not options.get("divide_by_initial_world_size", True)
        return self._trainings.ready_to_count().join_hook(self._trainings, of_active)
