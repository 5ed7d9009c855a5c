"""Rows that train ten steps of DiLoCo under each framework, beside that framework's own DDP."""

import functools
from collections.abc import Callable
from typing import Any

import accelerate
import lightning
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import transformers
from lightning.fabric.plugins.environments import TorchElasticEnvironment
from torch import nn

from tests.peers.breadth.measuring import Meter, Programs, job
from tests.peers.breadth.table import Pair, Row
from tests.peers.breadth.wrapper import WIDTH, Deep

_STEPS = 10
_BATCH = 4
_METHOD = "diloco"
_SETTINGS = {"mixing.every_steps": 4}


def _examples() -> Any:
    return [{"x": torch.randn(WIDTH)} for _ in range(2 * _BATCH * _STEPS)]


def _adamw(net: nn.Module) -> torch.optim.Optimizer:
    return torch.optim.AdamW(net.parameters(), 1e-4, fused=True)


class _WithLoss(nn.Module):
    def __init__(self, net: nn.Module) -> None:
        super().__init__()
        self.net = net

    def forward(self, x: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": self.net(x)}


class _Lit(lightning.LightningModule):
    def __init__(self, net: nn.Module) -> None:
        super().__init__()
        self.net = net

    def training_step(self, batch: dict[str, torch.Tensor]) -> Any:
        return self.net(batch["x"])

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return _adamw(self)


def _trainer(net: nn.Module, is_own: bool) -> None:
    arguments = transformers.TrainingArguments(
        "out",
        use_cpu=True,
        max_steps=_STEPS,
        per_device_train_batch_size=_BATCH,
        save_strategy="no",
        report_to=[],
        ddp_backend="gloo",
        ddp_find_unused_parameters=False,
    )
    own = functools.partial(starling.hf.Trainer, method=_METHOD, set=_SETTINGS)
    make: Any = own if is_own else transformers.Trainer
    make(_WithLoss(net), arguments, train_dataset=_examples()).train()


def _loop(model: Any, optimizer: Any, backward: Callable[[torch.Tensor], None]) -> None:
    for _ in range(_STEPS):
        backward(model(torch.randn(_BATCH, WIDTH)))
        optimizer.step()
        optimizer.zero_grad()


def _accelerate(net: nn.Module, is_own: bool) -> None:
    accelerator = accelerate.Accelerator(cpu=True)
    own = functools.partial(starling.accelerate.prepare, accelerator, method=_METHOD, set=_SETTINGS)
    model, optimizer = (own if is_own else accelerator.prepare)(net, _adamw(net))
    _loop(model, optimizer, accelerator.backward)


def _two_nodes() -> dict[str, Any]:
    plugins = [TorchElasticEnvironment()]
    return {"accelerator": "cpu", "devices": 1, "num_nodes": 2, "plugins": plugins}


def _fabric(net: nn.Module, is_own: bool) -> None:
    strategy: Any = starling.fabric.Strategy(_METHOD, set=_SETTINGS) if is_own else "ddp"
    fabric = lightning.Fabric(strategy=strategy, **_two_nodes())
    fabric.launch()
    model, optimizer = fabric.setup(net, _adamw(net))
    _loop(model, optimizer, fabric.backward)


def _lightning(net: nn.Module, is_own: bool) -> None:
    strategy: Any = starling.lightning.Strategy(_METHOD, set=_SETTINGS) if is_own else "ddp"
    trainer = lightning.Trainer(strategy=strategy, max_steps=_STEPS, barebones=True, **_two_nodes())
    trainer.fit(_Lit(net), torch.utils.data.DataLoader(_examples(), _BATCH))


def _measure(train: Callable[[nn.Module, bool], None], tensors: int) -> Pair:
    def work(is_own: bool, meter: Meter) -> None:
        net = Deep(tensors)
        with meter.measure("run"):
            train(net, is_own)

    own, plain = (job(functools.partial(work, is_own))["run"] for is_own in (True, False))
    return own, plain


def rows(_: Programs) -> list[Row]:
    trainings = {
        "the Trainer": _trainer,
        "Accelerate": _accelerate,
        "Fabric": _fabric,
        "Lightning": _lightning,
    }
    return [
        Row(
            f"ten steps under {name}", "its DDP", 100, "tensors", functools.partial(_measure, train)
        )
        for name, train in trainings.items()
    ]
