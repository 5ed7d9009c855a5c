"""A strategy for Lightning, with one of Starling's methods in place of DistributedDataParallel."""

import contextlib
import functools
import os
from inspect import signature
from typing import TYPE_CHECKING, Any, cast

import torch
from torch.distributed.device_mesh import init_device_mesh

from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._frameworks import _worker_files
from starling._frameworks._lightning_package import pl, prepare_for_backward
from starling._frameworks._lightning_strategy import MethodStrategy
from starling._frameworks._shard_files import ShardFiles, plain_optimizers
from starling._frameworks.sites._sampler import check_count
from starling._frameworks.sites._site import Site
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle
from starling._stored import _lightning_files

if TYPE_CHECKING:
    from pathlib import Path

    from lightning.pytorch import Trainer

_TESTED = "lightning 2.6"
_TRAINER = pl.__name__
_DDP = f"{_TRAINER}.strategies:DDPStrategy"
_CONNECTOR = f"{_TRAINER}.trainer.connectors.signal_connector:_SignalConnector"
_LOOP = f"{_TRAINER}.loops.training_epoch_loop:_TrainingEpochLoop"
_UNSYNCED_SIGNAL = "a signal may find the workers in different steps"
_NEEDS = [
    (f"{_TRAINER}:Trainer.__init__", "_signal_connector", _UNSYNCED_SIGNAL),
    (_CONNECTOR, "_sigterm_notifier_fn _slurm_sigusr_handler_fn", _UNSYNCED_SIGNAL),
    (_LOOP, "advance", _UNSYNCED_SIGNAL),
    (f"{_TRAINER}.callbacks:Timer", "_check_time_remaining", "max_time slows down local steps"),
    (f"{_TRAINER}.callbacks:Timer.__init__", "_interval", "max_time slows down local steps"),
    (_DDP, "_setup_model", "plain DDP will refuse the method"),
    (f"{_DDP}.__init__", "_ddp_kwargs", "training will fail"),
]
_SITE_NEEDS = [
    (f"{_TRAINER}.plugins:Precision", "_after_closure", "site="),
    (_LOOP, "_broadcast_sigterm_tensor _should_accumulate _should_check_val_fx", "site="),
    (f"{_LOOP}.__init__", "_batches_that_stepped", "site="),
    (f"{_TRAINER}.loops.fit_loop:_FitLoop.__init__", "_data_fetcher", "site="),
    (f"{_TRAINER}:Trainer.__init__", "_checkpoint_connector", "site="),
]
_FSDP_NEEDS = [
    (
        f"{_TRAINER}.strategies:ModelParallelStrategy.setup_environment",
        "_data_parallel_size _device_mesh",
        "FSDP2",
    ),
]
if TYPE_CHECKING or hasattr(pl.strategies, "ModelParallelStrategy"):
    _ShardingStrategy = pl.strategies.ModelParallelStrategy
else:
    _ShardingStrategy = pl.strategies.ParallelStrategy


def _site_of(options: dict[str, Any]) -> Site | None:
    _torch_internals.expect(_NEEDS, _TESTED)
    site = Site.from_options(options, has_epochs=True)
    if site:
        _torch_internals.require(_SITE_NEEDS, _TESTED)
    return site


class Strategy(MethodStrategy, pl.strategies.DDPStrategy):
    """A Lightning strategy that trains with a Starling method, in place of `strategy="ddp"`.

        Trainer(strategy=starling.lightning.Strategy("methods/diloco"), devices=4)

    Validation uses the average of the workers' models, and the last update ends with it. A
    checkpoint holds that average, and each worker's own state is in `starling_workers` beside it.
    SIGTERM and Slurm's signal to requeue take effect when all workers are after the same step.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        **options: Those of Lightning's DDPStrategy and of `starling.DataParallel`, such as `set`.
            `site`, `own_sampler`, `split_epochs`, `steps_per_epoch`, `equal_weights`, `idle_steps`
            and `own_metrics` are as for `starling.hf.Trainer`.
    """

    def __init__(self, method: _config.Config, **options: Any) -> None:
        site = _site_of(options)
        super().__init__(site, method=method, **options)

    def setup(self, trainer: "Trainer") -> None:
        super().setup(trainer)
        if isinstance(self.model, DataParallel):
            self._attach(trainer, self.model)

    def _setup_model(self, model: torch.nn.Module) -> DataParallel:
        if any(hasattr(parameter, "to_local") for parameter in model.parameters()):
            raise ConfigError(
                "a checkpoint would hold only the first shard of this model; use "
                "starling.lightning.ModelParallelStrategy"
            )
        return DataParallel(model, device_ids=self.determine_ddp_device_ids(), **self._ddp_kwargs)

    def pre_backward(self, closure_loss: torch.Tensor) -> None:
        # Manual optimization makes its backward passes inside the wrapper's forward pass.
        ddp = self.starling and TrainingHandle(self.starling).ddp
        if ddp is not None and not self._connected_module.automatic_optimization:
            prepare_for_backward(ddp, closure_loss)

    def _load_weights(self, path: str, weights_only: bool | None) -> None:
        checkpoint = self.checkpoint_io.load_checkpoint(path, weights_only=weights_only)
        self.load_model_state_dict(checkpoint, self._connected_module.strict_loading)

    def save_checkpoint(
        self, checkpoint: dict[str, Any], filepath: "str | Path", storage_options: object = None
    ) -> None:
        super().save_checkpoint(checkpoint, filepath, storage_options)
        _worker_files.save(
            self.checkpoint_io, checkpoint, filepath, self.global_rank, storage_options
        )

    def load_checkpoint(
        self, checkpoint_path: "str | Path", *arguments: Any, **options: Any
    ) -> dict[str, Any]:
        load = super().load_checkpoint
        names_beside = functools.partial(_worker_files.names_beside, checkpoint_path)
        return _worker_files.load(
            lambda path: load(path, *arguments, **options),
            _lightning_files.intended_checkpoint(checkpoint_path, names_beside),
            self.global_rank,
        )

    def remove_checkpoint(self, filepath: "str | Path") -> None:
        super().remove_checkpoint(filepath)
        _worker_files.remove(self.checkpoint_io, filepath, self.global_rank)


class ModelParallelStrategy(MethodStrategy, _ShardingStrategy):
    """Takes the place of Lightning's ModelParallelStrategy, with FSDP2 inside each worker.

        Trainer(strategy=starling.lightning.ModelParallelStrategy("auto", dp_replicate_size=2))

    The module's `configure_model` calls `fully_shard` with `self.device_mesh["data_parallel"]`,
    which has the processes of one worker. Everything else is as with `Strategy`.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        dp_replicate_size: The number of workers. With `site` the whole job is one.
        **options: Lightning's `save_distributed_checkpoint`, `process_group_backend` and `timeout`,
            and those of Starling's that `Strategy` takes.
    """

    def __init__(
        self, method: _config.Config, *, dp_replicate_size: int = 1, **options: Any
    ) -> None:
        _torch_internals.require(_FSDP_NEEDS, _TESTED)
        check_count("dp_replicate_size", dp_replicate_size)
        site = _site_of(options)
        if site and dp_replicate_size > 1:
            raise ConfigError("with site= the whole job is one worker; leave out dp_replicate_size")
        if options.setdefault("tensor_parallel_size", 1) != 1:
            raise ConfigError("Starling's ModelParallelStrategy supports no tensor_parallel_size")
        names = signature(_ShardingStrategy).parameters.keys() & options.keys()
        super().__init__(site, **{name: options.pop(name) for name in names})
        self._workers = dp_replicate_size
        self._starling_options = {"method": method, **options}

    def setup_environment(self) -> None:
        # Lightning's own mesh spans all processes, among which it divides the examples.
        processes = self.num_nodes * self.num_processes
        if processes % self._workers:
            raise ConfigError(
                f"dp_replicate_size is {self._workers}, which must divide the {processes} processes"
            )
        self._data_parallel_size = processes
        super().setup_environment()
        if self._workers > 1:
            shape = self._workers, processes // self._workers, 1
            names = "worker", "data_parallel", "tensor_parallel"
            mesh = init_device_mesh(self.root_device.type, shape, mesh_dim_names=names)
            self._connected_module._device_mesh = mesh[names[1:]]

    def setup(self, trainer: "Trainer") -> None:
        super().setup(trainer)
        if trainer.state.fn != "fit":
            return
        module = self._connected_module
        if not any(hasattr(parameter, "to_local") for parameter in module.parameters()):
            raise ConfigError(
                "configure_model() has sharded nothing; call fully_shard there, or use "
                "starling.lightning.Strategy"
            )
        group = None if self._site or self._workers > 1 else torch.distributed.group.WORLD
        self._attach(trainer, DataParallel(module, group=group, **self._starling_options))

    def training_step(self, *arguments: Any, **options: Any) -> Any:
        # Lightning bypasses the module's forward(), and with it Starling's hook.
        TrainingHandle(cast(DataParallel, self.starling)).before_forward()
        return super().training_step(*arguments, **options)

    def _shard_files(self, path: "str | Path") -> ShardFiles:
        path_of = functools.partial(_worker_files.path_of, os.path.realpath(self.broadcast(path)))
        return ShardFiles(path_of, self.optimizers, self.world_size // self._workers)

    def optimizer_state(self, optimizer: torch.optim.Optimizer) -> dict[str, Any]:
        with plain_optimizers([optimizer]):
            return super().optimizer_state(optimizer)

    def save_checkpoint(
        self, checkpoint: dict[str, Any], filepath: "str | Path", storage_options: object = None
    ) -> None:
        with contextlib.ExitStack() as stack:
            if "optimizer_states" in checkpoint:
                files = self._shard_files(filepath)
                handle = TrainingHandle(cast(DataParallel, self.starling))
                stack.enter_context(files.saving(files.content(handle.gradient_group())))
            super().save_checkpoint(checkpoint, filepath, storage_options)

    def _load_without_optimizers(self, *arguments: Any, **options: Any) -> dict[str, Any]:
        optimizers = self.optimizers
        self.optimizers = []
        try:
            return super().load_checkpoint(*arguments, **options)
        finally:
            self.optimizers = optimizers

    def _load_weights(self, path: str, weights_only: bool | None) -> None:
        self._load_without_optimizers(path, weights_only=weights_only)

    def load_checkpoint(
        self, checkpoint_path: "str | Path", weights_only: bool | None = None
    ) -> dict[str, Any]:
        if self.starling is None:
            return self._load_without_optimizers(checkpoint_path, weights_only=weights_only)
        with plain_optimizers(self.optimizers):
            checkpoint = super().load_checkpoint(checkpoint_path, weights_only=weights_only)
        read = functools.partial(_worker_files.read_weights, weights_only=weights_only is not False)
        self._shard_files(checkpoint_path).load(read)
        TrainingHandle(self.starling).after_checkpoint()
        return checkpoint

    def remove_checkpoint(self, filepath: "str | Path") -> None:
        super().remove_checkpoint(filepath)
        with contextlib.suppress(FileNotFoundError):
            os.remove(_worker_files.path_of(filepath, self.global_rank))
