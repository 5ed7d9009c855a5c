"""The shortest training with any method, through each of Starling's interfaces."""

import dataclasses
import os
from collections.abc import Callable
from typing import Any

import apis  # noqa: F401 (It finds `workers`.)

# isort: split
import accelerate
import lightning
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from apis import optimizer_class_for
from framework_jobs import as_under_torchrun
from torch.distributed.device_mesh import DeviceMesh
from torch.distributed.fsdp import fully_shard
from torch.utils.data import DataLoader
from workers import are_on_gpus, device, net

STEPS = 4
_EXAMPLES = torch.randn(16, 8, generator=torch.Generator().manual_seed(0))
_ROWS: Any = [{"labels": example} for example in _EXAMPLES]


class _Module(lightning.LightningModule):
    def __init__(self, optimizer_class: type) -> None:
        super().__init__()
        self.net = net(dtype=torch.float32)
        self._optimizer_class = optimizer_class

    def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (self.net(labels[:, :5]) - labels[:, 5:]).square().mean()}

    def training_step(self, batch: dict[str, torch.Tensor]) -> Any:
        return self(**batch)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        optimizer: torch.optim.Optimizer = self._optimizer_class(self.parameters(), 0.02)
        return optimizer


def _loop(wrapper: Any, model: Any, optimizer: Any, backward: Callable[[Any], Any]) -> None:
    for step in wrapper.steps(STEPS):
        first = step + dist.get_rank() + wrapper.worker
        backward(model(_EXAMPLES[first : first + 2].to(device()))["loss"])
        optimizer.step()
        optimizer.zero_grad()
    wrapper.average()
    wrapper.close()


def _devices() -> dict[str, Any]:
    return {"accelerator": "cuda" if are_on_gpus() else "cpu", "devices": dist.get_world_size()}


def _in_data_parallel(module: _Module, options: dict[str, Any]) -> None:
    model = starling.DataParallel(module, **options)
    _loop(model, model, module.configure_optimizers(), torch.Tensor.backward)


def _in_optimizer(module: _Module, options: dict[str, Any]) -> None:
    settings = {"optimizer.config.lr": 0.01, **options["set"]}
    optimizer = starling.Optimizer(module, **options | {"set": settings})
    _loop(optimizer, module, optimizer, torch.Tensor.backward)


def _in_accelerate(module: _Module, options: dict[str, Any]) -> None:
    accelerator = accelerate.Accelerator(cpu=not are_on_gpus())
    optimizer = module.configure_optimizers()
    model, optimizer = starling.accelerate.prepare(accelerator, module, optimizer, **options)
    _loop(model, model, optimizer, accelerator.backward)


def _in_fabric(module: _Module, options: dict[str, Any]) -> None:
    strategy = starling.fabric.Strategy(**options)
    fabric = lightning.Fabric(strategy=strategy, **_devices())
    fabric.launch()
    model, optimizer = fabric.setup(module, module.configure_optimizers())
    _loop(strategy.models[0], model, optimizer, fabric.backward)


def _in_trainer(module: _Module, options: dict[str, Any]) -> None:
    arguments = transformers.TrainingArguments(
        "trainer",
        max_steps=STEPS,
        per_device_train_batch_size=2,
        save_strategy="no",
        use_cpu=not are_on_gpus(),
        ddp_backend=dist.get_backend(),
        dataloader_pin_memory=False,
        disable_tqdm=True,
    )
    if (named := optimizer_class_for(options["method"])) is not torch.optim.SGD:
        options["optimizer_cls_and_kwargs"] = named, {"lr": 0.02}
    trainer = starling.hf.Trainer(module, arguments, None, _ROWS, **options)
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train()


def _in_lightning(module: _Module, options: dict[str, Any]) -> None:
    strategy = starling.lightning.Strategy(**options)
    trainer = lightning.Trainer(strategy=strategy, max_steps=STEPS, barebones=True, **_devices())
    trainer.fit(module, DataLoader(_ROWS, batch_size=2, shuffle=True))


_APIS = {
    "DataParallel": _in_data_parallel,
    "Optimizer": _in_optimizer,
    "Accelerate": _in_accelerate,
    "Fabric": _in_fabric,
    "Trainer": _in_trainer,
    "Lightning": _in_lightning,
}


@dataclasses.dataclass(frozen=True)
class Job:
    """A method with its `set=`, and the interface through which a script uses it."""

    method: Any
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)
    api: str = "DataParallel"

    def train(self, shards: DeviceMesh | None = None, **options: Any) -> torch.nn.Module:
        """Returns the trained model. FSDP2 shards it over `shards`, and Starling gets `options`."""
        as_under_torchrun()
        os.environ["LOCAL_RANK"] = str(dist.get_rank())
        module = _Module(optimizer_class_for(self.method))
        if shards is not None:
            fully_shard(module, mesh=shards)
        _APIS[self.api](module, {"method": self.method, "set": self.settings, **options})
        return module
