"""All that rests on private names of torch, or on behaviour that it does not promise.

`_NEEDS` lists these names, and `check` warns of each one that is missing.
python/release_tests/torch_internals_test.py shows that they still do what we use them for.
"""

import collections
import contextlib
import copy
import ctypes
import datetime
import functools
import gc
import importlib
import inspect
import io
import operator
import os
import pickle
import re
import sys
import types
import warnings
import zipfile
from collections.abc import Callable, Iterator
from multiprocessing.process import BaseProcess
from typing import TYPE_CHECKING, Any, SupportsInt, cast

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel
from torch.utils.hooks import RemovableHandle

from starling._base._errors import ConfigError

if TYPE_CHECKING:
    from torch.distributed.algorithms.join import Join, JoinHook
    from torch.distributed.checkpoint import DefaultLoadPlanner, DefaultSavePlanner, SavePlan

CallArguments = tuple[tuple[Any, ...], dict[str, Any]]  # positional and keyword

TESTED = "torch 2.7 and 2.16"
SCALER_ATTRIBUTES = (
    "grad_scale",
    "found_inf",
)  # what GradScaler sets on an optimizer during its step()
IGNORED_BY_DDP = "_ddp_params_and_buffers_to_ignore"
ALL_GATHER_INTO_TENSOR = "_allgather_base"  # a method of ProcessGroup

_CHECKPOINT = "torch.distributed.checkpoint"
_JOIN_PLANS = "create_default_global_save_plan"
_COLLECT_STATES = "_stateful_to_state_dict"
_DDP = "torch.nn.parallel.distributed:DistributedDataParallel"
# These call into C++, which sends the order of the buckets and the buffers.
_BROADCASTS_OF_DDP = "_pre_forward _distributed_broadcast_coalesced"
_ACTIVATION_WRAPPER = (
    "torch.distributed.algorithms._checkpoint.checkpoint_wrapper:ActivationWrapper"
)
_SET_BY_LOAD = "differentiable"  # a key of an optimizer's defaults
_FAILS = "training will fail"
_ENDS_WORKERS = "SIGTERM may end a DataLoader's workers before the script saves"
_MISPLACES = f"{_CHECKPOINT} may mix up the workers' states"
# "module:path" of a class or function, the names that it has or uses, and the cost of their loss.
_NEEDS = [
    ("torch:Tensor", "_version _indices _values", _FAILS),
    ("torch:Tensor", "_post_accumulate_grad_hooks", _FAILS),
    ("torch:_C", "_current_autograd_node", "reentrant checkpointing reduces gradients too early"),
    ("torch:", "_foreach_add_ _foreach_div_ _foreach_mul_ _foreach_sub_ _foreach_zero_", _FAILS),
    ("torch:", "_foreach_addcdiv_ _foreach_addcmul_ _foreach_mul _foreach_sqrt_", _FAILS),
    ("torch:_C", "_current_graph_task_id", "join() will fail"),
    ("torch:_C", "_storage_Use_Count", "the weights may be held twice"),
    ("torch._dynamo:OptimizedModule.__init__", "_orig_mod", "compiled models cannot resume"),
    ("torch.amp:GradScaler.step", "_step_supports_amp_scaling", "an overflow stops the training"),
    (
        "torch.amp:GradScaler.step",
        " ".join(SCALER_ATTRIBUTES),
        "GradScaler's gradients stay scaled",
    ),
    ("torch.autograd:Variable._execution_engine", "queue_callback", _FAILS),
    ("torch.cuda:", "_sleep", "`starling doctor --gpu --speed` will fail"),
    ("torch.distributed:ProcessGroup", f"_get_backend {ALL_GATHER_INTO_TENSOR}", _FAILS),
    ("torch.distributed:ProcessGroup", "_get_sequence_number_for_group", "collectives go unseen"),
    ("torch.distributed:ProcessGroup", "bound_device_id", "process_group= will fail"),
    ("torch.distributed:distributed_c10d", "_process_group_name", "process_group= will fail"),
    ("torch.distributed:distributed_c10d._world", "pg_map", _FAILS),
    ("torch.distributed:distributed_c10d", "_get_default_store", _FAILS),
    ("torch.distributed:distributed_c10d.all_reduce", "group", "a deadlock ends in a timeout"),
    (
        f"{_ACTIVATION_WRAPPER}.__init__",
        "_checkpoint_wrapped_module",
        "a site or a checkpoint with other activation checkpointing is refused",
    ),
    ("torch.distributed.fsdp:", "FullyShardedDataParallel", "FSDP1 is not refused"),
    ("torch.distributed.utils:", "_to_kwargs", _FAILS),
    (f"{_CHECKPOINT}:DefaultLoadPlanner.set_up_planner", "mappings original_state_dict", _FAILS),
    (f"{_CHECKPOINT}:DefaultSavePlanner.set_up_planner", "mappings state_dict", _FAILS),
    (f"{_CHECKPOINT}.default_planner:", _JOIN_PLANS, "checkpoints hold some moments twice"),
    (f"{_CHECKPOINT}:load", "_load_state_dict", "saving copies the optimizer's state"),
    (f"{_CHECKPOINT}.state_dict_saver:", _COLLECT_STATES, "a checkpoint by name is far larger"),
    (f"{_CHECKPOINT}.state_dict:", "_init_optim_state _load_optim_state_dict", _MISPLACES),
    (f"{_CHECKPOINT}.state_dict:_get_optim_state_dict", "info", _MISPLACES),
    (
        "torch.nn:Module",
        "_buffers _non_persistent_buffers_set _forward_pre_hooks _forward_hooks",
        _FAILS,
    ),
    ("torch.nn:Module", "_state_dict_pre_hooks _load_state_dict_pre_hooks", _FAILS),
    ("torch.nn:Module", "_register_load_state_dict_pre_hook", _FAILS),
    ("torch.nn:Module", "_state_dict_hooks _register_state_dict_hook", _FAILS),
    (_DDP, "_active_ddp_module", "DDP around starling.Optimizer's model is not refused"),
    (_DDP, "_inside_ddp_forward _pre_forward _post_forward _check_reducer_finalized", _FAILS),
    (_DDP, "_get_ddp_logging_data", _FAILS),
    (f"{_DDP}.register_comm_hook", "_comm_hooks", _FAILS),
    (f"{_DDP}._pre_forward", "_join_config _sync_buffers _divide_by_initial_world_size", _FAILS),
    (_DDP, _BROADCASTS_OF_DDP, "processes that are out of step may wait for the timeout"),
    ("torch.distributed.algorithms.join:Join.__init__", "_join_hooks", "join() will fail"),
    (f"{_DDP}.__init__", "bucket_bytes_cap", "a compiled model may fail"),
    (f"{_DDP}.__init__", IGNORED_BY_DDP, "tensors that DDP ignores may be synchronized"),
    ("torch.optim:Optimizer.register_step_pre_hook", "_optimizer_step_pre_hooks", "hooks repeat"),
    ("torch.optim:Optimizer.register_step_post_hook", "_optimizer_step_post_hooks", "hooks repeat"),
    ("torch.optim:Optimizer.__setstate__", _SET_BY_LOAD, "steps() may miss a loaded step count"),
    ("torch.optim.lr_scheduler:LRScheduler.step", "_step_count", "a straggler's schedule may lag"),
    (
        "torch.utils.data:DataLoader.__iter__",
        "_iterator",
        "persistent workers may give a site the wrong batches",
    ),
    ("torch.utils.data:DataLoader", "_get_iterator", _ENDS_WORKERS),
    (
        "torch.utils.data.dataloader:_MultiProcessingDataLoaderIter.__init__",
        "_workers",
        _ENDS_WORKERS,
    ),
]
_FSDP = "torch.distributed.fsdp._fully_shard"
_FSDP_REDUCTION = "foreach_reduce"
_HOOK_OF_HSDP = "the hook for HSDP"
_HSDP_NEEDS = [
    (f"{_FSDP}._fsdp_collectives:{_FSDP_REDUCTION}", "fsdp_params current_stream", _HOOK_OF_HSDP),
    (f"{_FSDP}._fsdp_state:FSDPState.__init__", "_is_root", _HOOK_OF_HSDP),
    (f"{_FSDP}._fsdp_state:FSDPState.init", "_modules _mp_policy", _HOOK_OF_HSDP),
    (f"{_FSDP}._fsdp_state:FSDPState", "_lazy_init", _HOOK_OF_HSDP),
    (f"{_FSDP}._fsdp_common:", "HSDPMeshInfo", _HOOK_OF_HSDP),
    (
        f"{_FSDP}._fsdp_param_group:FSDPParamGroup.__init__",
        "post_forward_mesh_info _partial_reduce_output",
        _HOOK_OF_HSDP,
    ),
    (f"{_FSDP}._fsdp_common:DDPMeshInfo.__post_init__", "replicate_process_group", _HOOK_OF_HSDP),
    (
        f"{_FSDP}._fsdp_param:FSDPParam._init_sharded_param",
        "padded_sharded_param_size",
        _HOOK_OF_HSDP,
    ),
]
if dist.is_available() and dist.is_nccl_available():
    _NEEDS += [
        ("torch:", "_foreach_copy_ _foreach_norm", _FAILS),
        ("torch.cuda:synchronize", "_cuda_synchronize", 'method="auto" misses that call\'s cost'),
        ("torch.distributed:ProcessGroupNCCL", "get_error", "NCCL's errors are timeouts"),
        ("torch.distributed:ProcessGroupNCCL", "_add_ephemeral_timeout", "stragglers may be fatal"),
    ]


def _has(owner: Any, name: str) -> bool:
    if hasattr(owner, name) or name in getattr(owner, "__annotations__", ()):
        return True
    code = getattr(inspect.unwrap(owner), "__code__", None)
    return code is not None and name in (
        *code.co_names,
        *code.co_varnames,
        *code.co_cellvars,
        *code.co_consts,
    )


def _warn(lacking: str, consequence: str, tested: str) -> None:
    warnings.warn(
        f"starling: {lacking}, so {consequence}. Starling is tested with {tested}", stacklevel=2
    )


def missing(needs: list[tuple[str, str, str]]) -> Iterator[tuple[str, str]]:
    """Yields what the loaded modules lack of `needs`, and its cost. The form is `_NEEDS`'s."""
    for place, names, consequence in needs:
        module, _, path = place.partition(":")
        if (owner := sys.modules.get(module)) is None:
            continue
        for word in filter(None, path.split(".")):
            owner = getattr(owner, word, None)
        for name in names.split():
            if not _has(owner, name):
                yield f"{module}.{path}".rstrip(".") + f" lacks {name}", consequence


def expect(needs: list[tuple[str, str, str]], tested: str) -> None:
    for lacking, consequence in missing(needs):
        _warn(lacking, consequence, tested)


def require(needs: list[tuple[str, str, str]], tested: str) -> None:
    """Refuses a feature if a name is missing. Each of `needs` ends with the feature's name."""
    for lacking, feature in missing(needs):
        raise ConfigError(f"{feature} needs {tested}: in the installed version, {lacking}")


def check() -> None:
    if torch.__version__ >= "2.7":  # Older ones are known to lack some of the names.
        expect(_NEEDS, TESTED)


# Tensors and modules.

_WRAPPER_PREFIXES = re.compile(r"(?<![^.])(module|_checkpoint_wrapped_module|_orig_mod)\.")
version: Callable[[torch.Tensor], int] = operator.attrgetter("_version")  # counts edits in place


def sparse_parts(tensor: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the indices and values, also of a tensor that is not coalesced."""
    return tensor._indices(), tensor._values()


def is_shared(tensor: torch.Tensor) -> bool:
    """Returns whether another tensor may have this one's storage."""
    if not hasattr(torch._C, "_storage_Use_Count"):
        return True
    storage = tensor.untyped_storage()
    return bool(torch._C._storage_Use_Count(storage._cdata) > 2)  # `storage` counts too.


def uncompiled(name: str) -> str:
    """Returns the name that a parameter or buffer has without torch.compile."""
    return name.replace("_orig_mod.", "")


def is_from_pretrained(weight: torch.Tensor) -> bool:
    """Whether from_pretrained() of Transformers has read it from a file."""
    return hasattr(weight, "_is_hf_initialized")


def without_wrappers(name: str) -> str:
    """Returns a tensor's name without DDP, activation checkpointing and torch.compile."""
    return _WRAPPER_PREFIXES.sub("", name)


def buffers_of(module: torch.nn.Module) -> tuple[dict[str, Any], set[str]]:
    """Returns the module's own live dict of buffers, and the names that are not persistent."""
    return module._buffers, module._non_persistent_buffers_set


def is_fsdp1(module: torch.nn.Module) -> bool:
    return type(module).__name__ == "FullyShardedDataParallel"


def _reduce_without_our_hooks(hooks: Any, protocol: int) -> tuple[object, ...]:
    script_hooks = [(key, hook) for key, hook in hooks.items() if key not in hooks.starling_keys]
    return collections.OrderedDict, (), None, None, iter(script_hooks)


def _hide_from_copies(hooks: Any, handle: RemovableHandle) -> RemovableHandle:
    """Keeps a hook out of the module's copies and pickles, such as a moving average."""
    # The dict itself must stay, because the handles of the script's own hooks refer to it.
    vars(hooks).setdefault("starling_keys", set()).add(handle.id)
    hooks.__reduce_ex__ = functools.partial(_reduce_without_our_hooks, hooks)
    return handle


def before_forward(module: torch.nn.Module, hook: Callable[..., None]) -> RemovableHandle:
    handle = module.register_forward_pre_hook(hook)
    hooks = cast(collections.OrderedDict[int, Callable[..., Any]], module._forward_pre_hooks)
    hooks.move_to_end(handle.id, last=False)  # before FSDP2 gathers the shards
    return _hide_from_copies(hooks, handle)


def after_forward(module: torch.nn.Module, hook: Callable[..., object]) -> RemovableHandle:
    return _hide_from_copies(module._forward_hooks, module.register_forward_hook(hook))


def before_save(module: torch.nn.Module, hook: Callable[..., None]) -> RemovableHandle:
    return _hide_from_copies(
        module._state_dict_pre_hooks, module.register_state_dict_pre_hook(hook)
    )


def after_save(module: torch.nn.Module, hook: Callable[..., None]) -> RemovableHandle:
    """Unlike `before_save`, it also works with torch 1.13."""
    return _hide_from_copies(module._state_dict_hooks, module._register_state_dict_hook(hook))


def before_load(module: torch.nn.Module, hook: Callable[..., None]) -> RemovableHandle:
    handle = module._register_load_state_dict_pre_hook(hook)
    return _hide_from_copies(module._load_state_dict_pre_hooks, handle)


# Data loaders.


def drop_persistent_workers(loader: "torch.utils.data.DataLoader[Any]") -> None:
    """Makes a loader forget its iterator, which holds its workers and its earlier batch sampler."""
    vars(loader).update(_iterator=None)


_LoaderContext = Callable[
    ["torch.utils.data.DataLoader[Any]"], contextlib.AbstractContextManager[None]
]


def around_worker_starts(context: _LoaderContext) -> None:
    """From now on, each DataLoader starts its workers inside `context`."""
    loader_classes: list[type] = [torch.utils.data.DataLoader]
    for loader_class in loader_classes:
        loader_classes += loader_class.__subclasses__()  # They need not call their base.
        if "_get_iterator" in vars(loader_class):
            _patch_loader(loader_class, context)


@functools.cache
def _patch_loader(loader_class: Any, context: _LoaderContext) -> None:
    get_iterator = loader_class._get_iterator

    @functools.wraps(get_iterator)
    def get_in_context(loader: "torch.utils.data.DataLoader[Any]") -> object:
        with context(loader) if loader.num_workers else contextlib.nullcontext():
            return get_iterator(loader)

    loader_class._get_iterator = get_in_context


def loader_workers() -> list[BaseProcess]:
    """Returns the worker processes of all DataLoaders. It searches all objects."""
    iterators = [obj for obj in gc.get_objects() if "DataLoaderIter" in type(obj).__name__]
    return [worker for iterator in iterators for worker in getattr(iterator, "_workers", ())]


# Autograd.


def is_last_gradient_hook(parameter: torch.Tensor, handle: RemovableHandle) -> bool:
    """Returns whether no hook was registered after this post-accumulate-grad hook."""
    return next(reversed(parameter._post_accumulate_grad_hooks)) == handle.id


def after_backward(callback: Callable[[], None]) -> None:
    torch.autograd.Variable._execution_engine.queue_callback(callback)


def is_in_backward() -> bool:
    return torch._C._current_graph_task_id() != -1


def running_node() -> "torch.autograd.graph.Node | None":
    """Returns the node of a backward pass that this thread is in, if any."""
    return getattr(torch._C, "_current_autograd_node", lambda: None)()


# Optimizers.

# GradScaler then calls step() after an overflow too, and leaves unscaling to it.
UNSCALES = {"_step_supports_amp_scaling": True}
Unscaling: Any = type("Unscaling", (torch.optim.Optimizer,), UNSCALES)
if TYPE_CHECKING or hasattr(torch.optim.lr_scheduler, "LRScheduler"):
    Scheduler = torch.optim.lr_scheduler.LRScheduler
else:
    Scheduler = torch.optim.lr_scheduler._LRScheduler


def scheduler_calls(scheduler: Scheduler) -> int:
    """Returns how often its step() was called, or a constant if it does not count that."""
    return getattr(scheduler, "_step_count", 0)


def has_step_hooks(optimizer: torch.optim.Optimizer) -> bool:
    return any(getattr(optimizer, f"_optimizer_step_{when}_hooks", ()) for when in ("pre", "post"))


def takes_hooks(optimizer: torch.optim.Optimizer) -> bool:
    """Is False for a wrapper of other optimizers that has not initialized its base class."""
    return "_optimizer_step_post_hooks" in vars(optimizer)


def may_have_loaded(optimizer: torch.optim.Optimizer) -> bool:
    """Is True after load_state_dict(), and always for a class that sets this default itself."""
    return _SET_BY_LOAD in optimizer.defaults


PLACEHOLDER = "starling_placeholder"  # the attribute that marks the result of `end_of_step`


class _Probe(torch.optim.Optimizer):
    """An optimizer whose step() returns `self`, to test whether a pre-hook can replace that."""

    starling_placeholder: bool

    def step(self, closure: Callable[[], float] | None = None) -> Any:
        return self


@functools.cache
def _check_placeholder() -> None:
    probe = _Probe([torch.zeros(1, device="cpu")], {})
    probe.starling_placeholder = True
    probe.register_step_pre_hook(lambda *_: ((None,), {}))
    if probe.step() is probe:
        _warn("a pre-hook cannot replace the optimizer", "step() may update twice", TESTED)


def end_of_step(optimizer: torch.optim.Optimizer, loss: object) -> CallArguments:
    """Returns the result of a pre-hook with which step() only returns `loss`."""
    _check_placeholder()
    # A hook cannot end the call, so the call continues on an optimizer that has no parameters.
    placeholder = object.__new__(type(optimizer))
    groups = [{**group, "params": []} for group in optimizer.param_groups]
    placeholder.__dict__.update(vars(optimizer), starling_placeholder=True, param_groups=groups)
    options = {} if loss is None else {"closure": lambda: loss}
    return (placeholder,), options


# DistributedDataParallel and process groups.


class StandInDDP(DistributedDataParallel):
    """A DDP subclass that holds the real one, if any, and answers libraries' private calls."""

    def _inner_ddp(self) -> DistributedDataParallel | None:
        raise NotImplementedError

    def _use_static_graph(self) -> None:
        raise NotImplementedError

    def __getattr__(self, name: str) -> Any:
        try:
            return super().__getattr__(name)
        except AttributeError:
            ddp = self._inner_ddp()
            if ddp is None or name not in vars(ddp):
                raise
            return vars(ddp)[name]

    def _set_static_graph(self) -> None:
        self._use_static_graph()

    def _get_ddp_logging_data(self) -> dict[str, Any]:
        ddp = self._inner_ddp()
        return {} if ddp is None else ddp._get_ddp_logging_data()

    @property
    def _join_config(self) -> Any:
        return cast(DistributedDataParallel, self._inner_ddp())._join_config

    @_join_config.setter
    def _join_config(self, config: Any) -> None:
        cast(DistributedDataParallel, self._inner_ddp())._join_config = config

    def compiled_by_bucket(self) -> contextlib.AbstractContextManager[None]:
        """Inside, torch.compile cuts its graphs after each `bucket_bytes_cap` of parameters."""
        inside: contextlib.AbstractContextManager[None] = self._inside_ddp_forward()
        return inside


def before_ddp_forward(ddp: DistributedDataParallel) -> None:
    """With `after_ddp_forward`, does what a call of `ddp` does around that of its module."""
    ddp._pre_forward()


def after_ddp_forward(ddp: DistributedDataParallel, outputs: list[object]) -> list[object]:
    return list(ddp._post_forward(outputs))


def broadcast_buffers(ddp: DistributedDataParallel) -> None:
    ddp._sync_buffers()


def compiles_reducer(ddp: DistributedDataParallel) -> bool:
    """Whether torch.compile is set to trace the all-reduces, which then pass through no bucket."""
    return bool(getattr(ddp, "_use_python_reducer", False))


def count_reduced_parameters(ddp: DistributedDataParallel) -> int:
    return int(ddp._get_ddp_logging_data()["num_parameter_tensors"])


def leave_hook_out_of_copies(ddp: DistributedDataParallel) -> None:
    """DDP copies and pickles its hook's state, although only `compiles_reducer` would call it."""
    ddp._comm_hooks.clear()


def has_comm_hook(ddp: DistributedDataParallel) -> bool:
    return bool(ddp._get_ddp_logging_data().get("comm_hook"))


def check_reduction_has_ended(ddp: DistributedDataParallel) -> None:
    """Raises DDP's own error if a backward pass has left out parameters that it waits for."""
    ddp._check_reducer_finalized()


def is_in_join(ddp: DistributedDataParallel) -> bool:
    return bool(ddp._join_config.enable)


def divides_by_all_in_join(ddp: DistributedDataParallel) -> bool:
    return bool(ddp._divide_by_initial_world_size)


def replace_join_hook(join: "Join", hook: "JoinHook") -> None:
    join._join_hooks = [hook]


def leave_join(ddp: DistributedDataParallel) -> None:
    """After torch's Join, each forward pass would stay a collective call."""
    ddp._join_config = ddp._join_config._replace(enable=False)


def running_ddp() -> DistributedDataParallel | None:
    """Returns the DistributedDataParallel whose forward pass runs now, if any."""
    return getattr(DistributedDataParallel, "_active_ddp_module", None)


def moved_as_by_ddp(
    inputs: tuple[Any, ...], options: dict[str, Any], device: torch.device
) -> CallArguments:
    (inputs,), (options,) = dist.utils._to_kwargs(inputs, options, device, False)
    return inputs, options


def default_group() -> "dist.ProcessGroup":
    """Returns the default group. Before init_process_group() it is None, as WorkerMesh reports."""
    return cast(dist.ProcessGroup, dist.group.WORLD)


def default_timeout(device: torch.device) -> float:
    """Returns the default group's time limit in seconds, or 0 if its backend does not tell."""
    try:
        return float(default_group()._get_backend(device).options._timeout.total_seconds())
    except (AttributeError, RuntimeError):
        return 0


def default_store() -> "dist.Store":
    return dist.distributed_c10d._get_default_store()


def process_groups() -> list["dist.ProcessGroup"]:
    """Returns the process groups that this process belongs to."""
    c10d = dist.distributed_c10d
    return list(c10d._world.pg_map if hasattr(c10d, "_world") else c10d._pg_map)


def new_group_among(
    ranks: list[int], name: str, timeout: datetime.timedelta | None, backend: str | None
) -> "dist.ProcessGroup":
    """Makes a process group that only its members ask for. `name` is new, and the same in all."""
    # torch would name it by a count that all processes must share, and would split NCCL's
    # communicator off the default group's, which needs all processes too.
    c10d = dist.distributed_c10d
    default = default_group()
    make_name = c10d._process_group_name
    device = default.bound_device_id
    c10d._process_group_name = lambda *_, **__: name  # type: ignore[assignment]
    default.bound_device_id = None
    try:
        # Without a device, torch would guess one from the rank.
        group = dist.new_group(
            ranks, timeout, backend, use_local_synchronization=True, device_id=device
        )
        return cast(dist.ProcessGroup, group)
    finally:
        c10d._process_group_name = make_name
        default.bound_device_id = device


def collectives(group: "dist.ProcessGroup | None" = None) -> int:
    """Returns how many collectives a process group (by default the world) has started."""
    group = group or default_group()
    try:
        return int(group._get_sequence_number_for_group())  # type: ignore[attr-defined]
    except (AttributeError, RuntimeError):
        return 0


_COLLECTIVE = re.compile("_?(all_?(gather|reduce|to)|barrier|broadcast|gather|reduce|scatter)")
_listeners: list[Callable[["dist.ProcessGroup"], None]] = []
_original_collectives: dict[str, object] = {}  # ProcessGroup's own methods, while anybody listens


def _with_listeners(method: Callable[..., Any]) -> Callable[..., Any]:
    def call(group: "dist.ProcessGroup", *arguments: Any, **options: Any) -> Any:
        for listener in _listeners:
            listener(group)
        return method(group, *arguments, **options)

    return torch.compiler.disable(call) if hasattr(torch, "compiler") else call


def set_collective_listener(listener: Callable[["dist.ProcessGroup"], None], listens: bool) -> None:
    """Adds or removes a listener that gets the group of each collective that Python starts."""
    group_class = dist.ProcessGroup
    if listens:
        _listeners.append(listener)
    else:
        _listeners.remove(listener)
    if _listeners and not _original_collectives:
        _original_collectives.update(
            {name: method for name, method in vars(group_class).items() if _COLLECTIVE.match(name)}
        )
        for name in _original_collectives:
            setattr(group_class, name, _with_listeners(getattr(group_class, name)))
    while _original_collectives and not _listeners:
        setattr(group_class, *_original_collectives.popitem())


def has_failed(group: "dist.ProcessGroup", device: torch.device) -> bool:
    backend = group._get_backend(device)
    return hasattr(backend, "get_error") and int(cast(SupportsInt, backend.get_error())) != 0


def extend_timeout(
    group: "dist.ProcessGroup", device: torch.device, extension: datetime.timedelta
) -> None:
    """Gives a group's coming NCCL collectives more time, until the first of them has ended."""
    with contextlib.suppress(AttributeError, RuntimeError):  # It may have another backend.
        group._get_backend(device)._add_ephemeral_timeout(extension)


# With these, an error of NCCL neither ends the process nor holds up the group for a dump, and a
# wait leaves the host free.
_WITHOUT_WATCHDOG = {
    "TORCH_NCCL_ASYNC_ERROR_HANDLING": "0",
    "TORCH_NCCL_BLOCKING_WAIT": "0",  # It wins over the older NCCL_BLOCKING_WAIT.
    "TORCH_NCCL_WAIT_TIMEOUT_DUMP_MILSEC": "0",
}


@contextlib.contextmanager
def without_nccl_watchdog() -> Iterator[None]:
    """A process group reads these variables when it is made."""
    before = {name: os.environ[name] for name in _WITHOUT_WATCHDOG if name in os.environ}
    os.environ.update(_WITHOUT_WATCHDOG)
    try:
        yield
    finally:
        for name in _WITHOUT_WATCHDOG:
            del os.environ[name]
        os.environ.update(before)


def never_free_default_group() -> None:
    """Lets the process exit after one of its NCCL groups has failed.

    Such a failure makes the default group's monitor sleep for eight minutes, and the group's
    destructor would wait for that thread.
    """
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(default_group()))


def call_of_thread(thread: int) -> tuple[str, "dist.ProcessGroup"] | None:
    """Returns the function of torch.distributed in which a thread is, and its process group."""
    frame = sys._current_frames().get(thread)
    if frame is not None and frame.f_code.co_name in _BROADCASTS_OF_DDP.split():
        if isinstance(ddp := frame.f_locals.get("self"), DistributedDataParallel):
            return "broadcast", ddp.process_group
    found = None
    while frame is not None and f"torch{os.sep}distributed" in frame.f_code.co_filename:
        code = frame.f_code
        if code.co_filename.endswith("distributed_c10d.py") and "group" in code.co_varnames:
            found = code.co_name, frame.f_locals.get("group") or default_group()
        frame = frame.f_back
    return found


# FSDP2.


class _ReplicaGroupStandIn:
    """Takes the place of HSDP's group of replicas, for a unit without set_custom_all_reduce.

    For a mesh without replicas `group` is None, and FSDP2 then divides only by its own shards.
    """

    def __init__(self, group: "dist.ProcessGroup | None", all_reduce: Callable[..., None]) -> None:
        self.group = group
        self._all_reduce = all_reduce

    def size(self) -> int:
        return 1 if self.group is None else self.group.size()

    def allreduce(self, tensors: list[torch.Tensor], options: "dist.AllreduceOptions") -> object:
        self._all_reduce(tensors[0], self.group, options.reduceOp)
        return types.SimpleNamespace(wait=lambda: True)


class FsdpUnit:
    """The parameters that one call of fully_shard has sharded over one mesh."""

    def __init__(self, module: torch.nn.Module, parameter_group: Any, is_only_one: bool) -> None:
        self.module = module
        self._parameter_group = parameter_group
        self._own_all_reduce = getattr(parameter_group, "_all_reduce_comm", None)
        self.device: torch.device = parameter_group.device
        mesh_info = parameter_group.mesh_info
        ranks = mesh_info.mesh.mesh
        dimension = mesh_info.replicate_mesh_dim
        table = ranks[None] if dimension is None else ranks.movedim(dimension, 0)
        self.ranks_by_replica: list[list[int]] = table.reshape(len(table), -1).tolist()
        self._has_replicas = dimension is not None
        has_setter = is_only_one and hasattr(module, "set_custom_all_reduce")
        self._has_setter = has_setter and self._has_replicas
        self._mesh_infos = mesh_info, parameter_group.post_forward_mesh_info
        self.shards: dist.ProcessGroup | None = getattr(mesh_info, "shard_process_group", None)
        policy = cast(Any, module)._get_fsdp_state()._mp_policy
        # Those of the weights and of the gradients. None stands for the parameters' own.
        self.sent_types = policy.param_dtype, policy.reduce_dtype or policy.param_dtype

    @property
    def replicas(self) -> "dist.ProcessGroup":
        """The processes that have the same shard. Only a mesh with replicas has this group."""
        group = self._mesh_infos[0].replicate_process_group
        return cast(
            "dist.ProcessGroup", group.group if isinstance(group, _ReplicaGroupStandIn) else group
        )

    @property
    def parameters(self) -> list[torch.Tensor]:
        return [one.sharded_param for one in self._parameter_group.fsdp_params]

    @property
    def has_custom_all_reduce(self) -> bool:
        own = self._own_all_reduce
        is_set = own is not None and type(own).__name__ != "DefaultAllReduce"
        group = getattr(self._parameter_group.mesh_info, "replicate_process_group", None)
        return is_set or isinstance(group, _ReplicaGroupStandIn)

    @property
    def has_unsent_gradients(self) -> bool:
        """Whether it keeps those of a backward pass without an all-reduce, which .grad lacks."""
        return self._parameter_group._partial_reduce_output is not None

    def replace_all_reduce(self, all_reduce: Callable[..., None]) -> None:
        """`all_reduce` takes a tensor, the group and the operation, and works in place."""
        if self._has_setter:
            cast(Any, self.module).set_custom_all_reduce(all_reduce)
            return
        own, after_forward = self._mesh_infos
        mesh_info = copy.copy(own)  # Other units may share it.
        group = self.replicas if self._has_replicas else None
        mesh_info.replicate_process_group = _ReplicaGroupStandIn(group, all_reduce)
        if not self._has_replicas:
            mesh_info.__class__ = importlib.import_module(f"{_FSDP}._fsdp_common").HSDPMeshInfo
        self._set_mesh_infos(mesh_info, mesh_info if after_forward == own else after_forward)

    def _set_mesh_infos(self, own: object, after_forward: object) -> None:
        self._parameter_group.mesh_info = own
        self._parameter_group.post_forward_mesh_info = after_forward

    def restore_all_reduce(self) -> None:
        if self._has_setter:
            # The setter fails once the collector has found the module unreachable.
            self._parameter_group._all_reduce_comm = self._own_all_reduce
        else:
            self._set_mesh_infos(*self._mesh_infos)


def fsdp_units(model: torch.nn.Module) -> list[FsdpUnit]:
    """Returns those of the model and of its parts, from the outside in."""
    units: dict[int, FsdpUnit] = {}
    for module in model.modules():
        if hasattr(type(module), "_get_fsdp_state"):
            state = vars(cast(Any, module)._get_fsdp_state())
            groups = [
                *filter(None, state.get("_fsdp_param_groups", [state.get("_fsdp_param_group")]))
            ]
            for group in groups:
                units.setdefault(id(group), FsdpUnit(module, group, len(groups) == 1))
    return [*units.values()]


def running_fsdp_reduction() -> tuple[list[torch.Size], "torch.cuda.Stream"]:
    """Returns the shapes in the buffer that HSDP all-reduces now, and the compute stream."""
    frame = sys._getframe()
    while frame.f_code.co_name != _FSDP_REDUCTION:
        assert frame.f_back is not None
        frame = frame.f_back
    names = frame.f_locals
    shapes = [parameter.padded_sharded_param_size for parameter in names["fsdp_params"]]
    return shapes, names["current_stream"]


def require_hsdp() -> None:
    require(_HSDP_NEEDS, TESTED)


def after_fsdp_setup(callback: Callable[[torch.nn.Module], None]) -> None:
    """From now on, `callback` gets each root module of FSDP2 before its first forward pass."""
    state_class = importlib.import_module(f"{_FSDP}._fsdp_state").FSDPState
    require_hsdp()
    lazy_init = state_class._lazy_init

    @functools.wraps(lazy_init)
    def init_and_call(state: Any) -> None:
        is_new = state._is_root is None
        lazy_init(state)
        if is_new:
            callback(state._modules[0])

    state_class._lazy_init = init_and_call


# torch.distributed.checkpoint has no hooks, and treats an optimizer's state as equal in all ranks.


def _caller(name: str) -> types.FrameType | None:
    frame = sys._getframe().f_back
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.startswith(_CHECKPOINT) and name in frame.f_code.co_name:
            return frame
        frame = frame.f_back
    return None


def in_distributed_checkpoint() -> bool:
    return _caller("") is not None


def only_makes_state(optimizer: torch.optim.Optimizer | None) -> bool:
    """Returns whether step() is called only so that get_state_dict() finds the state's tensors."""
    return not (optimizer and optimizer.state) and _caller("_init_optim_state") is not None


def state_dict_options() -> tuple[bool, bool]:
    """Returns whether the state that is asked for will be flattened, and is one for all ranks."""
    check()  # Scripts often import that package late.
    frame = _caller("_get_optim_state_dict")
    options = frame.f_locals.get("info") if frame else None
    is_for_all = getattr(options, "full_state_dict", False) or _caller("_load_optim_state_dict")
    return getattr(options, "flatten_optimizer_state_dict", False), bool(is_for_all)


def is_loading_optimizer() -> bool:
    return _caller("_load_optim_state_dict") is not None


def broadcasts_optimizer() -> bool:
    """Returns whether only rank 0 has the whole state that is being loaded."""
    frame = _caller("_load_optim_state_dict")
    return bool(frame and getattr(frame.f_locals.get("info"), "broadcast_from_rank0", False))


def copies_state_dict() -> bool:
    """Returns whether get_state_dict() will copy each entry of the state that it asks for."""
    frame = _caller("_get_optim_state_dict")
    options = frame.f_locals.get("info") if frame else None
    return any(getattr(options, name, False) for name in ("cpu_offload", "full_state_dict"))


def edit_saved_states(edit: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
    """Makes later saves store what `edit` returns, if their package is imported."""
    module = sys.modules.get(f"{_CHECKPOINT}.state_dict_saver")
    if hasattr(module, _COLLECT_STATES):
        _patch_saver(module, edit)


@functools.cache
def _patch_saver(module: object, edit: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
    collect = getattr(module, _COLLECT_STATES)
    setattr(module, _COLLECT_STATES, lambda state_dict: edit(collect(state_dict)))


def before_load_plans(
    fit: Callable[["DefaultLoadPlanner"], None], in_overrides: bool = False
) -> None:
    """From now on, `fit` gets each planner of a load before that looks for its keys."""
    if module := sys.modules.get(_CHECKPOINT):  # Importing it would cost every script a second.
        planner_classes = [module.DefaultLoadPlanner]
        for planner_class in planner_classes:
            if in_overrides:
                planner_classes += planner_class.__subclasses__()  # They need not call their base.
            if "create_local_plan" in vars(planner_class):
                _patch_load_planner(planner_class, fit)


@functools.cache
def _patch_load_planner(planner_class: Any, fit: Callable[["DefaultLoadPlanner"], None]) -> None:
    create_local_plan = planner_class.create_local_plan

    @functools.wraps(create_local_plan)
    def fit_and_create(planner: "DefaultLoadPlanner") -> object:
        fit(planner)
        return create_local_plan(planner)

    planner_class.create_local_plan = fit_and_create


_ALLOWED_GLOBALS = {
    "__builtin__": "bytearray bytes complex set",
    "_codecs": "encode",
    "collections": "Counter OrderedDict",
    "torch": "Size device",
    "torch._utils": "_rebuild_parameter _rebuild_sparse_tensor _rebuild_tensor_v2",
    "torch.serialization": "_get_layout",
}


class _DataUnpickler(pickle.Unpickler):
    """An unpickler that allows only tensors and plain values, for torch before 2.4."""

    def find_class(self, module: str, name: str) -> Any:
        is_dtype = module == "torch" and isinstance(vars(torch).get(name), torch.dtype)
        if not (is_dtype or name in _ALLOWED_GLOBALS.get(module, "").split()):
            raise pickle.UnpicklingError(f"{module}.{name} is no tensor or plain value")
        return super().find_class(module, name)


def load_from_peer(saved: bytes) -> Any:
    """Reads what torch.save wrote. Raises UnpicklingError beyond tensors and plain values."""
    if os.environ.get("STARLING_TRUST_PEERS") == "1":
        return torch.load(io.BytesIO(saved), weights_only=False)
    try:
        names = zipfile.ZipFile(io.BytesIO(saved)).namelist()
    except zipfile.BadZipFile as error:
        raise pickle.UnpicklingError(str(error)) from error
    # Older versions of torch read TorchScript and their legacy formats without these limits.
    if not saved.startswith(b"PK\3\4") or any("constants.pkl" in n.lower() for n in names):
        raise pickle.UnpicklingError("it is no archive of torch.save")
    if torch.__version__ >= "2.4":  # Before that, weights_only reads not even numbers.
        return torch.load(io.BytesIO(saved), weights_only=True)
    module = types.SimpleNamespace(Unpickler=_DataUnpickler)
    # In 1.13, torch.load ignores its pickle_module.
    return torch.serialization._load(torch._C.PyTorchFileReader(io.BytesIO(saved)), None, module)


@functools.cache
def before_loads(prepare: Callable[[dict[str, Any]], None]) -> bool:
    """Makes each later load call `prepare` before any planner. Returns False if it cannot."""
    module: Any = sys.modules[f"{_CHECKPOINT}.state_dict_loader"]
    if not _has(getattr(module, "load", None), "_load_state_dict"):
        return False
    load = module._load_state_dict

    @functools.wraps(load)
    def prepare_and_load(state_dict: dict[str, Any], *arguments: Any, **options: Any) -> Any:
        prepare(state_dict)
        return load(state_dict, *arguments, **options)

    module._load_state_dict = prepare_and_load
    return True


@functools.cache
def edit_save_plans(
    edit_local: Callable[["DefaultSavePlanner", "SavePlan"], "SavePlan"],
    edit_all: Callable[[list["SavePlan"]], list["SavePlan"]],
) -> None:
    """Makes later saves edit each local plan, and then all plans after torch deduplicates them."""
    module = sys.modules[f"{_CHECKPOINT}.default_planner"]
    planner_class = module.DefaultSavePlanner
    join = getattr(module, _JOIN_PLANS, None)
    create_local_plan = planner_class.create_local_plan

    @functools.wraps(create_local_plan)
    def create_and_edit(planner: "DefaultSavePlanner") -> "SavePlan":
        plan = create_local_plan(planner)
        # A subclass may rename or transform what it writes.
        return edit_local(planner, plan) if type(planner) is planner_class else plan

    if join is not None:
        planner_class.create_local_plan = create_and_edit
        setattr(module, _JOIN_PLANS, lambda all_plans, *a, **k: join(edit_all(all_plans), *a, **k))


def save_from_lowest_rank() -> None:
    """Makes later saves take each entry from the first process that has it, and not from any."""
    if module := sys.modules.get(_CHECKPOINT):
        _prefer_lowest_rank(module.DefaultSavePlanner)


@functools.cache
def _prefer_lowest_rank(planner_class: Any) -> None:
    set_up = planner_class.set_up_planner

    @functools.wraps(set_up)
    def set_up_planner(planner: "DefaultSavePlanner", *arguments: Any, **options: Any) -> None:
        planner.dedup_save_to_lowest_rank = True
        set_up(planner, *arguments, **options)

    planner_class.set_up_planner = set_up_planner


def for_each(operation: str, *operands: Any, **factors: float) -> Any:
    """Applies an operation to lists of tensors, on a GPU in few launches."""
    return getattr(torch, f"_foreach_{operation}")(*operands, **factors)


def norms(tensors: list[torch.Tensor], dtype: torch.dtype) -> list[torch.Tensor]:
    """Returns the Euclidean norm of each tensor, on a GPU in few launches."""
    if torch.__version__ < "2.4" or not tensors[0].is_cuda:
        return [torch.linalg.vector_norm(tensor, dtype=dtype) for tensor in tensors]
    return list(torch._foreach_norm(tensors, 2, dtype=dtype))


def around_gpu_synchronizations(
    enclose: Callable[[], contextlib.AbstractContextManager[None]],
) -> None:
    """Encloses each wait for a whole GPU, also under a name that the script has bound earlier."""

    def enclosed(synchronize: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(synchronize)
        def call(*arguments: object) -> None:
            with enclose():
                synchronize(*arguments)

        return call

    for name in "_cuda_synchronize", "_accelerator_synchronizeDevice":
        if hasattr(torch._C, name):
            setattr(torch._C, name, enclosed(getattr(torch._C, name)))


def spin_gpu(cycles: int) -> None:
    """Holds up the current stream with a kernel of one thread."""
    torch.cuda._sleep(cycles)


def on_gpu_out_of_memory(observer: Callable[..., None]) -> None:
    """Has CUDA's allocator call `observer` before it raises, if this build of torch can."""
    if attach := getattr(torch._C, "_cuda_attach_out_of_memory_observer", None):
        attach(observer)
