"""Hugging Face's Accelerate, with one of Starling's methods in place of DistributedDataParallel."""

import functools
from typing import TYPE_CHECKING, Any

import torch

from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._comm import _worker_mesh
from starling._comm._terms import Term
from starling._frameworks import _accelerate_fsdp
from starling._frameworks._accelerate_checkpoints import (
    checkpoint_each_shard,
    checkpoint_each_worker,
)
from starling._frameworks._accelerator import in_place_of_ddp, warn_if_dispatched
from starling._frameworks.sites import _loaders
from starling._frameworks.sites._site import Site
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle

if TYPE_CHECKING:
    from accelerate import Accelerator

_TESTED = "accelerate 1.16"
_NEEDS = [
    ("accelerate:Accelerator.__init__", "_optimizers", "save_state() will fail"),
    ("accelerate.data_loader:", "DataLoaderDispatcher", "nothing warns of dispatch_batches"),
]


def _watch_loaders(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    """Patches backward() to check the training loader.

    Only backward() tells which loader is for training, and it may be prepared at any time.
    """
    original_backward = accelerator.backward
    has_warned = False
    is_first = True

    @functools.wraps(original_backward)
    def backward(*arguments: Any, **options: Any) -> Any:
        nonlocal has_warned, is_first
        loader = accelerator.gradient_state.active_dataloader
        if not has_warned:
            has_warned = warn_if_dispatched(accelerator, loader, wrappers)
        site = accelerator._starling_site
        # Later on, a validation that has left its loader early would leave that one active.
        if is_first and loader is not None and site:
            _loaders.refuse_same_examples(site, [loader], ", prepared with the model or later")
        is_first = False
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
        seed = site.default_seed(_worker_mesh.gather(torch.initial_seed, accelerator.device)[0])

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


def _log_metrics_too(accelerator: "Accelerator", wrappers: list[DataParallel]) -> None:
    original_log = accelerator.log

    def log(values: dict[str, object], *arguments: Any, **options: Any) -> None:
        own = TrainingHandle(wrappers[-1]).log_values() if wrappers else {}
        original_log({**own, **values}, *arguments, **options)

    accelerator.log = log


def _check_wrapped(accelerator: "Accelerator", model: torch.nn.Module) -> None:
    """Refuses a trainable model that is not in DataParallel.

    Accelerate returns a model as it is if it has prepared it before.
    """
    modules = [*accelerator._starling_wrappers, *model.modules()]
    wrappers = [module for module in modules if isinstance(module, DataParallel)]
    wrapped_ids = {id(p) for wrapper in wrappers for p in wrapper.parameters()}
    if any(p.requires_grad and id(p) not in wrapped_ids for p in model.parameters()):
        raise ConfigError(
            f"Accelerate has returned a {type(model).__name__} without starling.DataParallel, so "
            "the method would not train it. If it is not to be trained, call its "
            "requires_grad_(False). Otherwise pass it before accelerator.prepare() or "
            f"prepare_model() gets it; if you did, install {_TESTED}, with which Starling is tested"
        )


def _prepare_shards(
    accelerator: "Accelerator", objects: tuple[object, ...], options: dict[str, Any]
) -> Any:
    is_site = options.get("site") is not None
    with _accelerate_fsdp.sharding_inside_workers(accelerator, is_site):
        prepared = accelerator.prepare(*objects)
    options.setdefault("group", _accelerate_fsdp.worker_group(accelerator, is_site))
    for model in [prepared] if len(objects) == 1 else prepared:
        if isinstance(model, torch.nn.Module) and any(p.requires_grad for p in model.parameters()):
            module = accelerator.unwrap_model(model, keep_torch_compile=False)
            wrapper = DataParallel(module, **options)
            _accelerate_fsdp.add_wrapper_methods(module, wrapper)
            accelerator._starling_wrappers.append(wrapper)
    return prepared


def prepare(
    accelerator: "Accelerator", *objects: Any, method: _config.Config, **options: Any
) -> Any:
    """Takes the place of `accelerator.prepare`, and puts models into `starling.DataParallel`.

        model, optimizer, loader = starling.accelerate.prepare(
            accelerator, model, optimizer, loader, method="methods/diloco")

    `accelerator.save_state` then saves the average as the model, and a file with each worker's own
    state, from which `load_state` resumes exactly. All processes must call it.

    With FSDP2 it returns the sharded model itself, which has the wrapper's methods, and the wrapper
    as `starling`. Without `site`, the `dp_replicate_size` of the parallelism_config counts workers.

    Args:
        accelerator: An `accelerate.Accelerator` for several GPUs or CPU processes.
        *objects: What `accelerator.prepare` takes.
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Further arguments of `starling.DataParallel`, such as `set` and `site`. At a
            site, loaders that shuffle follow the site and the step, unless `own_sampler=True`.
            `split_epochs` is as for `starling.hf.Trainer`.
    """
    _accelerate_fsdp.check(accelerator, is_site=options.get("site") is not None)
    is_sharded = _accelerate_fsdp.is_on(accelerator)
    kind = accelerator.distributed_type.value
    has_ddp = kind.startswith("MULTI_") and not getattr(accelerator, "parallelism_config", None)
    if not (has_ddp or is_sharded):
        raise ConfigError(
            f"Starling takes the place of DistributedDataParallel, and this Accelerator is {kind}; "
            "start several processes, on CPUs with Accelerator(cpu=True), and give a "
            "parallelism_config only with FSDP2"
        )
    _torch_internals.expect(_NEEDS, _TESTED)
    if not hasattr(accelerator, "_starling_wrappers"):
        accelerator._starling_wrappers = []
        accelerator._starling_site = None
        add_checkpoints = checkpoint_each_shard if is_sharded else checkpoint_each_worker
        add_checkpoints(accelerator, accelerator._starling_wrappers)
        _watch_loaders(accelerator, accelerator._starling_wrappers)
        _log_metrics_too(accelerator, accelerator._starling_wrappers)
    site = Site.from_options(options)
    if site and not accelerator._starling_site:
        accelerator._starling_site = site
        _prepare_for_site(accelerator, site)
    first_new = len(accelerator._starling_wrappers)
    if is_sharded:
        prepared = _prepare_shards(accelerator, objects, {"method": method, **options})
    else:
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
