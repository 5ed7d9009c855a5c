"""A strategy for Lightning Fabric, with one of Starling's methods in place of DDP."""

import contextlib
import functools
import types
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import torch
from torch.utils.data import DataLoader

from starling._base import _config, _torch_internals
from starling._base._errors import ConfigError
from starling._frameworks import _worker_files
from starling._frameworks._lightning_precision import unscale_before_clipping
from starling._frameworks._snapshot import snapshot
from starling._frameworks.sites import _loaders
from starling._frameworks.sites._sampler import check_count
from starling._frameworks.sites._site import Site, to_average_for_saving
from starling._loop._data_parallel import DataParallel
from starling._loop._handle import TrainingHandle

try:
    from lightning.fabric.strategies import DDPStrategy
except ImportError:
    if not TYPE_CHECKING:  # It is the same code under another name.
        from lightning_fabric.strategies import DDPStrategy

_TESTED = "lightning 2.6"
_DDP = f"{DDPStrategy.__module__}:DDPStrategy"
_NEEDS = [
    (_DDP, "_determine_ddp_device_ids", "setup() will fail"),
    (_DDP, "_convert_stateful_objects_in_state", "save() will fail"),
    (f"{_DDP}.__init__", "_ddp_kwargs", "setup() will fail"),
]


class Strategy(DDPStrategy):
    """Takes the place of Fabric's `strategy="ddp"`.

        Fabric(strategy=starling.fabric.Strategy("methods/diloco"), devices=4)

    `fabric.save` writes the average of the workers' models, and a file with each worker's own
    state, from which `fabric.load` resumes exactly.

    Args:
        method: A recipe's name, a config file or a dict, as for `starling.Optimizer`.
        batches_per_step: With `site`, how many batches the script accumulates in each step.
        **options: Those of Fabric's DDPStrategy and of `starling.DataParallel`, such as `set` and
            `site`. At a site, loaders that shuffle follow the site and the step, unless
            `own_sampler=True`. `split_epochs` is as for `starling.hf.Trainer`.
    """

    checkpoint_io: Any

    def __init__(
        self, method: _config.Config, *, batches_per_step: int = 1, **options: Any
    ) -> None:
        _torch_internals.expect(_NEEDS, _TESTED)
        check_count("batches_per_step", batches_per_step)
        self._site = Site.from_options(options)
        self._batches_per_step = batches_per_step
        self._unchecked_loaders: list[DataLoader[Any]] = []  # until the first step
        super().__init__(method=method, **options)
        self._models: list[DataParallel] = []

    @property
    def models(self) -> list[DataParallel]:
        """The `starling.DataParallel` inside Fabric's wrapper of each module that was set up."""
        return [model for model in self._models if not TrainingHandle(model).has_ended]

    @contextlib.contextmanager
    def averaged(self) -> Iterator[None]:
        """Inside, each of `models` is the average of all workers'. All processes must enter."""
        with contextlib.ExitStack() as stack:
            for model in self.models:
                stack.enter_context(model.averaged())
            yield

    def setup_module(self, module: torch.nn.Module) -> DataParallel:
        if any(hasattr(parameter, "to_local") for parameter in module.parameters()):
            raise ConfigError(
                "fabric.save() would write only the first shard of this model. Wrap it in "
                "starling.DataParallel yourself, and save with torch.distributed.checkpoint"
            )
        model = DataParallel(module, self._determine_ddp_device_ids(), **self._ddp_kwargs)
        self._models = [*self.models, model]
        unscale_before_clipping(self.precision)
        if self._site:
            self._site.attach(model)
        return model

    def process_dataloader(self, dataloader: DataLoader[Any]) -> DataLoader[Any]:
        if self._site:
            given = dataloader
            dataloader = _loaders.for_script(
                dataloader,
                self._site,
                self._site.default_seed(torch.initial_seed()),
                self._batches_per_step,
                epoch_ends_step=False,
            )
            if dataloader is given:
                dataloader = _loaders.weighing(dataloader, self._site, self._batches_per_step)
            if self._site.step == 0:
                self._unchecked_loaders.append(dataloader)
        return dataloader

    def optimizer_step(self, *arguments: Any, **options: Any) -> Any:
        if self._site and self._unchecked_loaders:
            _loaders.refuse_same_examples(self._site, self._unchecked_loaders, "")
            self._unchecked_loaders = []
        if self._site:
            self._site.weigh_by_examples()
        return super().optimizer_step(*arguments, **options)

    def save_checkpoint(
        self,
        path: str | Path,
        state: dict[str, Any],
        storage_options: object = None,
        filter: dict[str, Callable[[str, Any], bool]] | None = None,
    ) -> None:
        # The files are written after averaged() has ended, because a state_dict that the script
        # took shares the weights' memory.
        with contextlib.ExitStack() as stack:
            for model in to_average_for_saving(self.models):
                stack.enter_context(TrainingHandle(model).average_of_step(evaluates=False))
            state = self._convert_stateful_objects_in_state(state, filter=filter or {})
            if self.is_global_zero:
                for key, value in state.items():
                    if not _worker_files.steps_in(value):
                        state[key] = snapshot(value)
        if self.is_global_zero:
            self.checkpoint_io.save_checkpoint(state, path, storage_options)
        _worker_files.save(self.checkpoint_io, state, path, self.global_rank, storage_options)

    def load_checkpoint(self, path: str | Path, *arguments: Any, **options: Any) -> dict[str, Any]:
        io = self.checkpoint_io
        holds_optimizer = False

        def load(path: str | Path, **options: Any) -> dict[str, Any]:
            nonlocal holds_optimizer
            read = functools.partial(io.load_checkpoint, **options)
            checkpoint = _worker_files.load(read, path, self.global_rank)
            holds_optimizer = bool(_worker_files.steps_in(checkpoint))
            return checkpoint

        # Fabric reads and restores in one call, and no optimizer may get another worker's state.
        self.checkpoint_io = types.SimpleNamespace(load_checkpoint=load)
        try:
            rest = super().load_checkpoint(path, *arguments, **options)
        finally:
            self.checkpoint_io = io
        if self._site and holds_optimizer and not _worker_files.steps_in(rest):
            self._site.after_load()
        return rest
