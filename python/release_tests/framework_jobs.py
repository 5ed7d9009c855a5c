"""One small training at a site, written for each framework."""

import dataclasses
import functools
import itertools
import logging
import os
from collections.abc import Callable
from typing import Any, cast

import accelerate
import lightning
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from torch.utils.data import DataLoader

X = torch.randn(36, 4, generator=torch.Generator().manual_seed(0))
BATCH, PER_STEP, EVERY, EVALUATES = 2, 2, 3, 4
LR, DECAY = 0.1, 0.99
PATIENCE = 3


def _numbers(count: int) -> torch.utils.data.Dataset[int]:
    return cast(torch.utils.data.Dataset[int], range(count))


def as_under_torchrun() -> None:
    os.environ.update(RANK=str(dist.get_rank()), WORLD_SIZE=str(dist.get_world_size()))
    os.environ.update(GROUP_RANK="0", MASTER_ADDR="127.0.0.1", TORCHELASTIC_RUN_ID="test")
    os.environ.update(OMP_NUM_THREADS="1")
    logging.disable(logging.WARNING)


class Model(lightning.LightningModule):
    def __init__(self, see: Callable[[list[int]], None] = lambda _: None, spare: int = 0) -> None:
        super().__init__()
        self.w, self.see = torch.nn.Parameter(torch.ones(4 + spare)), see
        self.metric: Callable[[], float] | None = None
        self.sgd = torch.optim.SGD([self.w], LR, 0.5)
        self.schedule = torch.optim.lr_scheduler.ExponentialLR(self.sgd, DECAY)

    def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        self.see(labels.tolist())
        return {
            "loss": (X[labels] @ self.w[:4] - X[labels, 0].sin()).square().mean(),
            "logits": labels,
        }

    def training_step(self, batch: torch.Tensor) -> Any:
        return self(batch)

    def validation_step(self, batch: torch.Tensor) -> None:
        self(batch)
        if self.metric is not None:
            self.log("metric", self.metric(), sync_dist=True)

    def configure_optimizers(self) -> Any:
        return [self.sgd], [{"scheduler": self.schedule, "interval": "step"}]


@dataclasses.dataclass
class Job:
    """Each framework's method resumes from `disk`, trains, and saves if it is stopped."""

    disk: str
    total: int
    options: dict[str, Any]
    after_step: Callable[["Job", Any], None] = lambda *_: None  # with Starling's wrapper
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)  # of a Trainer
    examples: int = len(X)
    shuffle: bool = True
    has_teacher: bool = False  # a second wrapped model, which is not trained
    is_plain: bool = False  # for a Trainer without Starling
    keeps_outer_step: bool = False  # of the method, in place of a plain average
    spare_weights: int = 0
    loader_workers: int = 0
    fit_options: dict[str, Any] = dataclasses.field(default_factory=dict)  # of Lightning's fit()
    metric: Callable[[int], float] | None = None  # by step, for early stopping and the best model

    def run(self, framework: str) -> dict[str, Any]:
        as_under_torchrun()
        self.batches: dict[int, list[list[int]]] = {}
        self.seen: dict[str, Any] = {"batches": self.batches, "rates": {}, "evaluated": {}}
        self.step: Callable[[], int] = int  # as the framework counts
        self.model = Model(self._see, self.spare_weights)
        self.loader = DataLoader(
            _numbers(self.examples), BATCH, self.shuffle, num_workers=self.loader_workers
        )
        if metric := self.metric:
            self.model.metric = lambda: metric(self.step())
        self.options.setdefault("method", {"algorithm": "diloco", "mixing": {"every_steps": EVERY}})
        if not self.keeps_outer_step:
            outer = {"algorithm.config.outer_lr": 1, "algorithm.config.outer_momentum": 0}
            self.options["set"] = outer | self.options.get("set", {})
        torch.manual_seed(0)
        getattr(self, f"_in_{framework}")()
        return self.seen | {"w": self.model.w.detach().clone()}

    def _see(self, batch: list[int]) -> None:
        if torch.is_grad_enabled():
            self.batches.setdefault(self.step(), []).append(batch)
            self.seen["rates"][self.step()] = self.model.sgd.param_groups[0]["lr"]
        else:
            self.seen["evaluated"][self.step()] = self.model.w.detach().clone()

    def _in_trainer(self) -> None:
        def on_step_end(*_: Any, **__: Any) -> None:
            self.after_step(self, getattr(trainer, "starling", None))

        settings: dict[str, Any] = {
            "max_steps": self.total,
            "eval_strategy": "steps",
        } | self.settings
        if self.metric:
            settings |= {"metric_for_best_model": "metric", "greater_is_better": False}
            settings |= {"load_best_model_at_end": True, "save_steps": EVALUATES}
        arguments = transformers.TrainingArguments(
            self.disk,
            per_device_train_batch_size=BATCH,
            gradient_accumulation_steps=PER_STEP,
            eval_steps=EVALUATES,
            eval_on_start=not self.metric,
            dataloader_num_workers=self.loader_workers,
            logging_steps=1,
            max_grad_norm=0,
            seed=0,
            use_cpu=True,
            ddp_backend="gloo",
            disable_tqdm=True,
            **settings,
        )
        rows = [{"labels": number} for number in range(self.examples)]
        optimizers: Any = self.model.sgd, self.model.schedule
        ours = functools.partial(starling.hf.Trainer, **self.options)
        kind = transformers.Trainer if self.is_plain else ours
        trainer = kind(self.model, arguments, None, rows, rows[:2], optimizers=optimizers)
        if metric := self.model.metric:
            trainer.compute_metrics = lambda _: {"metric": metric()}
            trainer.add_callback(transformers.EarlyStoppingCallback(PATIENCE))
        trainer.remove_callback(transformers.PrinterCallback)
        trainer.add_callback(callback := transformers.TrainerCallback())
        callback.on_step_end = on_step_end  # type: ignore[method-assign]
        self.step = lambda: trainer.state.global_step
        trainer.train(os.path.exists(self.disk) and bool(os.listdir(self.disk)))
        self.seen["logs"] = trainer.state.log_history

    def _in_lightning(self) -> None:
        def on_train_batch_end(*_: Any) -> None:
            if trainer.global_step > max(self.batches):
                self.after_step(self, trainer.strategy.model)

        settings = {"max_steps": self.total, "check_val_every_n_epoch": None}
        settings |= {"val_check_interval": EVALUATES * PER_STEP}
        best = lightning.pytorch.callbacks.ModelCheckpoint(self.disk, "best", monitor="metric")
        stopper = lightning.pytorch.callbacks.EarlyStopping("metric", patience=PATIENCE)
        trainer = lightning.Trainer(
            accelerator="cpu",
            devices=dist.get_world_size(),
            strategy="ddp" if self.is_plain else starling.lightning.Strategy(**self.options),
            accumulate_grad_batches=PER_STEP,
            callbacks=[
                lightning.pytorch.callbacks.LambdaCallback(on_train_batch_end=on_train_batch_end),
                lightning.pytorch.callbacks.ModelCheckpoint(
                    self.disk, "last", enable_version_counter=False, save_on_exception=True
                ),
                *([best, stopper] if self.metric else []),
            ],
            logger=False,
            enable_progress_bar=False,
            enable_model_summary=False,
            **settings | self.settings,
        )
        self.step, file = lambda: trainer.global_step, f"{self.disk}/last.ckpt"
        checkpoint = file if os.path.exists(file) else None
        loaders = self.loader, DataLoader(_numbers(2))
        trainer.fit(self.model, *loaders, ckpt_path=checkpoint, **self.fit_options)
        if self.metric:
            saved = torch.load(best.best_model_path, **self.fit_options)
            self.model.load_state_dict(saved["state_dict"])

    def _loop(self, api: Any, loader: Any, train: Any, save: Callable[[], Any]) -> None:
        batches = itertools.chain.from_iterable(itertools.repeat(loader))
        self.step = lambda: step
        for step in api.steps(self.total, idle_steps=True):  # noqa: B007
            train(batches)
            self.model.schedule.step()
            self.after_step(self, api)
            if api.should_stop():
                save()
                break
        else:
            api.average()
        api.close()

    def _in_accelerate(self) -> None:
        accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=PER_STEP)
        model, optimizer, loader = starling.accelerate.prepare(
            accelerator, self.model, self.model.sgd, self.loader, **self.options
        )
        if self.has_teacher:
            starling.accelerate.prepare(accelerator, torch.nn.Linear(1, 1), **self.options)
        accelerator.register_for_checkpointing(self.model.schedule)
        if os.path.exists(self.disk):
            accelerator.load_state(self.disk)

        def train(batches: Any) -> None:
            for batch in batches:
                with accelerator.accumulate(model):
                    accelerator.backward(model(batch)["loss"])
                    optimizer.step()
                    optimizer.zero_grad()
                if accelerator.sync_gradients:
                    return

        self._loop(model, loader, train, lambda: accelerator.save_state(self.disk))

    def _in_fabric(self) -> None:
        strategy = starling.fabric.Strategy(batches_per_step=PER_STEP, **self.options)
        fabric = lightning.Fabric(
            accelerator="cpu", devices=dist.get_world_size(), strategy=strategy
        )
        fabric.launch()
        loader = fabric.setup_dataloaders(self.loader)
        model, optimizer = fabric.setup(self.model, self.model.sgd)
        if self.has_teacher:
            fabric.setup(torch.nn.Linear(1, 1))
        state = {"model": model, "optimizer": optimizer, "schedule": self.model.schedule}
        if os.path.exists(self.disk):
            fabric.load(self.disk, state)

        def train(batches: Any) -> None:
            for batch in itertools.islice(batches, PER_STEP):
                fabric.backward(model(batch)["loss"] / PER_STEP)
            optimizer.step()
            optimizer.zero_grad()

        self._loop(strategy.models[0], loader, train, lambda: fabric.save(self.disk, state))

    def _in_torch(self) -> None:
        model = starling.DataParallel(self.model, **self.options)
        sampler = starling.Sampler(model, X, BATCH, batches_per_step=PER_STEP)
        loader = DataLoader(_numbers(len(X)), batch_sampler=sampler, num_workers=1)

        def train(batches: Any) -> None:
            for batch in itertools.islice(batches, PER_STEP):
                (model(batch)["loss"] / PER_STEP).backward()
            self.model.sgd.step()
            self.model.sgd.zero_grad()

        self._loop(model, sampler.follow(loader), train, lambda: None)
