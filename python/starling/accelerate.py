"""Hugging Face's Accelerate, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import functools
import inspect
import os
from typing import TYPE_CHECKING, Any

import torch
from torch.nn.parallel import DistributedDataParallel

from starling import _config, _torch_internals, _warnings, _worker_files
from starling._comm import _worker_mesh
from starling._comm._terms import Term
from starling._errors import ConfigError
from starling._frameworks._accelerator import averaged_for, in_place_of_ddp, warn_if_dispatched
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle, unwrapped_optimizer
from starling._sites import _loaders
from starling._sites._site import Site, to_average_for_saving

if TYPE_CHECKING:
    from accelerate import Accelerator

_TESTED = "accelerate 1.16"
_NEEDS = [
    ("accelerate:Accelerator.__init__", "_optimizers", "save_state() will fail"),
    ("accelerate.data_loader:", "DataLoaderDispatcher", "nothing warns of dispatch_batches"),
]


def _watch_loaders(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    """Patches backward() to warn of an unsuitable training loader.

    Only backward() tells which loader is for training, and it may be prepared at any time.
    """
    original_backward = accelerator.backward
    has_warned = False

    @functools.wraps(original_backward)
    def backward(*arguments: Any, **options: Any) -> Any:
        nonlocal has_warned
        loader = accelerator.gradient_state.active_dataloader
        if not has_warned:
            has_warned = warn_if_dispatched(accelerator, loader, wrappers)
        site = accelerator._starling_site
        if loader is not None and site:
            _loaders.warn_of_same_examples(site, [loader], ", prepared with the model or later")
        if site:
            if loader is not None and not site.examples_per_step:
                batches = accelerator.gradient_accumulation_steps
                site.set_examples_per_step(_loaders.batch_size_of(loader) * batches)
            site.weigh_by_examples()
        return original_backward(*arguments, **options)

    accelerator.backward = backward


def _prepare_for_site(accelerator: "Accelerator", site: Site) -> None:
    original_prepare_loader = accelerator.prepare_data_loader
    original_prepare_scheduler = accelerator.prepare_scheduler
    seed = accelerator.dataloader_config.data_seed
    if seed is None:
        seed = _worker_mesh.gather(torch.initial_seed, accelerator.device)[0]

    def prepare_data_loader(*arguments: Any, **options: Any) -> Any:
        loader = original_prepare_loader(*arguments, **options)
        state = accelerator.gradient_state
        return _loaders.for_script(loader, site, seed, state.num_steps, state.sync_with_dataloader)

    def prepare_scheduler(*arguments: Any, **options: Any) -> Any:
        if accelerator.step_scheduler_with_optimizer and not accelerator.split_batches:
            site.require_equal(Term.SCHEDULER_STRIDE, accelerator.num_processes)
        return original_prepare_scheduler(*arguments, **options)

    vars(accelerator).update(
        prepare_data_loader=prepare_data_loader, prepare_scheduler=prepare_scheduler
    )


def _check_wrapped(accelerator: "Accelerator", model: torch.nn.Module) -> None:
    """Refuses a trained model that is not in DataParallel.

    Accelerate returns a model as it is if it has prepared it before.
    """
    modules = [*accelerator._starling_wrappers, *model.modules()]
    wrappers = [module for module in modules if isinstance(module, DataParallel)]
    wrapped_ids = {id(p) for wrapper in wrappers for p in wrapper.parameters()}
    unwrapped_ids = {id(p) for p in model.parameters() if p.requires_grad} - wrapped_ids
    groups = [group for optimizer in accelerator._optimizers for group in optimizer.param_groups]
    in_ddp = any(type(module) is DistributedDataParallel for module in model.modules())
    problem = (
        f"Accelerate has returned a {type(model).__name__} without starling.DataParallel, so the "
        "method would not train it. Pass the model before accelerator.prepare() or prepare_model() "
        f"gets it; if you did, install {_TESTED}, with which Starling is tested"
    )
    if in_ddp or any(id(p) in unwrapped_ids for group in groups for p in group["params"]):
        raise ConfigError(problem)
    if unwrapped_ids:  # It may be a teacher or a moving average.
        _warnings.warn(f"{problem}. If it is not to be trained, call its requires_grad_(False)")


def _worker_file(accelerator: "Accelerator", folder: str) -> str:
    return os.path.join(folder, f"starling_{accelerator.process_index}.pt")


def _states_of_process_0(folder: str, count: int) -> list[dict[str, Any]]:
    names = [f"optimizer_{i}.bin" if i else "optimizer.bin" for i in range(count)]
    files = [os.path.join(folder, name) for name in names]
    return [torch.load(file, map_location="cpu", weights_only=True) for file in files]


def _load_worker_file(accelerator: "Accelerator", folder: str) -> None:
    file = _worker_file(accelerator, folder)
    states = _worker_files.read_worker_state(file)
    if states is None:
        return
    rank0_states = _states_of_process_0(folder, len(states))
    worker_steps = _worker_files.steps_in(states)
    rank0_steps = _worker_files.steps_in(rank0_states)
    if worker_steps != rank0_steps:
        _worker_files.warn_of_steps(file, worker_steps, rank0_steps, "It is ignored")
        # Workers match their loads by counting them, so none may skip one.
        states = rank0_states
    for optimizer, state in zip(accelerator._optimizers, states, strict=True):
        unwrapped_optimizer(optimizer).load_state_dict(state)


def _checkpoint_each_worker(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    """Adds each worker's state to save_state() and load_state(), which cover only process 0."""
    loaded_folders: list[str] = []
    original_save = accelerator.save_state
    original_load = accelerator.load_state
    save_stack: contextlib.ExitStack | None = None

    def have_worker_state() -> bool:
        return any(TrainingHandle(wrapper).has_worker_state for wrapper in wrappers)

    def averaged() -> contextlib.AbstractContextManager[None]:
        models = to_average_for_saving(wrappers) if have_worker_state() else []
        return averaged_for("accelerator.save_state()", models)

    def save(_: object, weights: list[dict[str, Any]], folder: str) -> None:
        if not have_worker_state():
            return
        if save_stack is None:  # The call has not come through save_state below.
            with averaged():
                for state_dict in weights:  # They share the models' memory.
                    # Tied weights share one copy, so that they stay tied.
                    copies: dict[tuple[int, torch.Size], torch.Tensor] = {}
                    for name, tensor in state_dict.items():
                        key = tensor.data_ptr(), tensor.shape
                        state_dict[name] = copies.setdefault(key, tensor.clone())
        states = [optimizer.state_dict() for optimizer in accelerator._optimizers]
        file = _worker_file(accelerator, folder)
        with contextlib.ExitStack() as hook_stack:
            (save_stack or hook_stack).enter_context(_worker_files.replacing(file, states))

    @functools.wraps(original_save)
    def save_state(*arguments: Any, **options: Any) -> Any:
        nonlocal save_stack
        # The average comes first: Accelerate deletes old checkpoints before it calls any hook.
        with averaged():
            try:
                with contextlib.ExitStack() as save_stack:
                    return original_save(*arguments, **options)
            finally:
                save_stack = None

    @functools.wraps(original_load)
    def load_state(*arguments: Any, **options: Any) -> Any:
        result = original_load(*arguments, **options)
        _load_worker_file(accelerator, loaded_folders.pop())
        if accelerator._starling_site:
            accelerator._starling_site.after_load()
        return result

    accelerator.register_save_state_pre_hook(save)
    accelerator.register_load_state_pre_hook(lambda _, folder: loaded_folders.append(folder))
    accelerator.load_state = load_state
    # A script's override may move or upload the folder, which must be complete by then.
    if inspect.ismethod(original_save) and original_save.__module__.startswith("accelerate."):
        accelerator.save_state = save_state


def prepare(
    accelerator: "Accelerator", *objects: Any, method: _config.Config, **options: Any
) -> Any:
    """Takes the place of `accelerator.prepare`, and puts models into `starling.DataParallel`.

        model, optimizer, loader = starling.accelerate.prepare(
            accelerator, model, optimizer, loader, method="methods/diloco")

    `accelerator.save_state` then saves the average as the model, and a file with each worker's own
    state, from which `load_state` resumes exactly. All processes must call it.

    Args:
        accelerator: An `accelerate.Accelerator` for several GPUs or CPU processes.
        *objects: What `accelerator.prepare` takes.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Further arguments of `starling.DataParallel`, such as `set` and `site`. At a
            site, loaders that shuffle follow the site and the step, unless `own_sampler=True`.
    """
    kind = accelerator.distributed_type.value
    if not kind.startswith("MULTI_") or getattr(accelerator, "parallelism_config", None):
        raise ConfigError(
            f"Starling takes the place of DistributedDataParallel, and this Accelerator is {kind}; "
            "start several processes, without DeepSpeed, FSDP or a parallelism_config"
        )
    _torch_internals.expect(_NEEDS, _TESTED)
    if not hasattr(accelerator, "_starling_wrappers"):
        accelerator._starling_wrappers = []
        accelerator._starling_site = None
        _checkpoint_each_worker(accelerator, accelerator._starling_wrappers)
        _watch_loaders(accelerator, accelerator._starling_wrappers)
    site = Site.from_options(options)
    if site and not accelerator._starling_site:
        accelerator._starling_site = site
        _prepare_for_site(accelerator, site)
    first_new = len(accelerator._starling_wrappers)
    with in_place_of_ddp(accelerator._starling_wrappers, method=method, **options):
        prepared = accelerator.prepare(*objects)
    if site:
        for wrapper in accelerator._starling_wrappers[first_new:]:
            accelerator._starling_site.attach(wrapper)
    results = [prepared] if len(objects) == 1 else prepared
    for result in results:
        if isinstance(result, torch.nn.Module):
            _check_wrapped(accelerator, result)
    return prepared
