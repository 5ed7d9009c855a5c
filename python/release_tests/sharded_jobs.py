"""One training of a tiny Llama for each framework, with FSDP2 inside its workers or without."""

import dataclasses
import os
import tempfile
import warnings
from typing import Any

import accelerate
import lightning
import peft
import starling.accelerate
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import transformers
from framework_jobs import as_under_torchrun
from site_jobs import Sites, sites
from torch.distributed.checkpoint.state_dict import StateDictOptions, get_model_state_dict
from torch.distributed.fsdp import fully_shard
from transformers import LlamaConfig, LlamaForCausalLM
from workers import are_on_gpus

TOKENS = torch.randint(32, (64, 6), generator=torch.Generator().manual_seed(0))
LABELS = TOKENS.masked_fill((TOKENS < 8) & (torch.arange(6) > 1), -100)  # of unequal lengths
STEPS, SAVED_STEP = 5, 3
DILOCO = {"method": "methods/diloco", "set": {"mixing.every_steps": 2}}
Weights = dict[str, torch.Tensor]


def _allow_fsdp_on_cpus() -> None:
    """Accelerate drops its FSDP plug-in on CPUs, although torch's FSDP2 runs there."""
    state_class: Any = accelerate.state.AcceleratorState
    original = state_class.__init__

    def init(state: Any, *arguments: Any, **options: Any) -> None:
        original(state, *arguments, **options)
        if plugin := options.get("fsdp_plugin"):
            state.fsdp_plugin = plugin
            state.distributed_type = accelerate.DistributedType.FSDP
            accelerate.PartialState().distributed_type = state.distributed_type

    state_class.__init__ = init


def llama() -> Any:
    torch.manual_seed(0)
    sizes: dict[str, Any] = {"vocab_size": 32, "hidden_size": 8, "intermediate_size": 8}
    sizes |= {"num_hidden_layers": 1, "num_attention_heads": 2, "attn_implementation": "eager"}
    return LlamaForCausalLM(LlamaConfig(tie_word_embeddings=True, use_cache=False, **sizes))


def warm_up() -> None:
    """Transformers compiles hundreds of patterns for its first save, which forks then inherit."""
    transformers.logging.disable_progress_bar()
    with tempfile.TemporaryDirectory() as folder:
        llama().save_pretrained(folder)


def whole(model: torch.nn.Module) -> Weights:
    state: Any = get_model_state_dict(model, options=StateDictOptions(full_state_dict=True))
    return {name: tensor.to("cpu", copy=True) for name, tensor in state.items()}


def _adamw(model: torch.nn.Module) -> torch.optim.Optimizer:
    return torch.optim.AdamW(model.parameters(), 0.01, eps=1e-3)


def _loss(model: Any, step: int, device: torch.device) -> torch.Tensor:
    rows = TOKENS[8 * step : 8 * step + 8].chunk(dist.get_world_size())[dist.get_rank()].to(device)
    return model(input_ids=rows, labels=rows).loss


class _Module(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.net = llama()

    def configure_model(self) -> None:
        if self.device_mesh is not None:
            for part in *self.net.model.layers, self.net:
                fully_shard(part, mesh=self.device_mesh["data_parallel"])

    def training_step(self, _: object) -> torch.Tensor:
        return _loss(self.net, self.global_step, self.device)

    def validation_step(self, _: object) -> None:
        _loss(self.net, 0, self.device)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return _adamw(self)


@dataclasses.dataclass
class ShardedJob:
    """Saves after SAVED_STEP in `folder`. Without `options`, the Trainer is a plain one."""

    folder: str
    shards: int
    options: dict[str, Any] = dataclasses.field(default_factory=DILOCO.copy)
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)  # of the framework
    resumes_from: str | None = None
    has_adapter: bool = False
    model: str | None = None  # a folder
    callbacks: list[Any] = dataclasses.field(default_factory=list)

    def run(self, framework: str) -> Weights:
        as_under_torchrun()
        os.environ["LOCAL_RANK"] = str(dist.get_rank())
        if not are_on_gpus():
            _allow_fsdp_on_cpus()
        self._workers = 1 if "site" in self.options else dist.get_world_size() // self.shards
        warnings.filterwarnings("error", "starling: .* was saved with another model")
        weights = whole(getattr(self, f"_in_{framework}")())
        dist.barrier()
        return weights

    def _parallelism(self) -> Any:
        if self._workers == 1 or self.shards == 1:
            return None
        return accelerate.ParallelismConfig(self._workers, self.shards)

    def _in_trainer(self) -> torch.nn.Module:
        settings: dict[str, Any] = {"max_steps": STEPS, "save_steps": SAVED_STEP}
        settings |= {"eval_strategy": "steps", "eval_steps": SAVED_STEP, **self.settings}
        settings["fsdp"] = self.shards > 1
        arguments = transformers.TrainingArguments(
            self.folder,
            learning_rate=0.01,
            adam_epsilon=1e-3,
            per_device_train_batch_size=4 // self.shards,
            parallelism_config=self._parallelism(),
            use_cpu=not are_on_gpus(),
            ddp_backend=dist.get_backend(),
            dataloader_pin_memory=False,
            disable_tqdm=True,
            **settings,
        )
        model = LlamaForCausalLM.from_pretrained(self.model) if self.model else llama()
        if self.has_adapter:
            model = peft.get_peft_model(model, peft.LoraConfig(r=2, task_type="CAUSAL_LM"))
        rows = [{"input_ids": x, "labels": y} for x, y in zip(TOKENS, LABELS, strict=True)]
        self.trainer = transformers.Trainer(
            model, arguments, None, rows, rows[:32], callbacks=self.callbacks
        )
        self.trainer.remove_callback(transformers.PrinterCallback)
        if self.options:
            starling.hf.attach(self.trainer, **self.options)
        self.trainer.train(self.resumes_from and f"{self.resumes_from}/checkpoint-{SAVED_STEP}")
        self.trainer.save_model()
        return model

    def _in_accelerate(self) -> torch.nn.Module:
        plugin = None
        if self.shards > 1:
            plugin = accelerate.FullyShardedDataParallelPlugin(
                2, auto_wrap_policy="transformer_based_wrap", **self.settings
            )
        accelerator = accelerate.Accelerator(
            cpu=not are_on_gpus(), fsdp_plugin=plugin, parallelism_config=self._parallelism()
        )
        net = llama()
        model, optimizer = starling.accelerate.prepare(
            accelerator, net, _adamw(net), **self.options
        )
        if self.resumes_from:
            accelerator.load_state(self.resumes_from)
        for step in model.steps(STEPS):
            accelerator.backward(_loss(model, step, accelerator.device))
            optimizer.step()
            optimizer.zero_grad()
            if step + 1 == SAVED_STEP:
                accelerator.save_state(self.folder)
        model.average()
        return net

    def _in_lightning(self) -> torch.nn.Module:
        strategy: lightning.pytorch.strategies.Strategy
        if self.shards > 1:
            options = {"dp_replicate_size": self._workers, **self.options, **self.settings}
            strategy = starling.lightning.ModelParallelStrategy(**options)
        else:
            strategy = starling.lightning.Strategy(**self.options)
        saver = lightning.pytorch.callbacks.ModelCheckpoint(self.folder, "{step}", save_top_k=-1)
        trainer = lightning.Trainer(
            accelerator="cuda" if are_on_gpus() else "cpu",
            devices=dist.get_world_size(),
            strategy=strategy,
            max_steps=STEPS,
            callbacks=[saver],
            logger=False,
            enable_progress_bar=False,
            enable_model_summary=False,
        )
        module = _Module()
        checkpoint = self.resumes_from and f"{self.resumes_from}/step={SAVED_STEP}.ckpt"
        trainer.fit(module, range(SAVED_STEP), range(1), ckpt_path=checkpoint)
        return module.to(strategy.root_device)


def trained(run: Sites, framework: str, job: ShardedJob, workers: int = 2) -> Weights:
    run.start(job.folder, workers * job.shards, lambda: job.run(framework))
    return run.results(job.folder)[0]


def check_against_unsharded(framework: str, **options: Any) -> None:
    """Asserts that shards change only the rounding, and that they resume exactly."""
    with sites(2) as run:
        expected = trained(run, framework, ShardedJob("whole", 1, **options))
        sharded = trained(run, framework, ShardedJob("a", 2, **options))
        resumed = trained(run, framework, ShardedJob("b", 2, resumes_from="a", **options))
    torch.testing.assert_close(sharded, expected, rtol=0, atol=2e-6)
    torch.testing.assert_close(resumed, sharded, rtol=0, atol=0)
