"""The job of goodput.py under Hugging Face's Trainer."""

import starling.hf
import transformers

from tests.peers.payoff.goodput_job import BATCH, MarkedNet, SiteJob


class _UpdateTimer(transformers.TrainerCallback):
    """Tells the job of each optimizer step."""

    def __init__(self, job: SiteJob, trainer: transformers.Trainer) -> None:
        self._job = job
        self._trainer = trainer

    def on_pre_optimizer_step(self, args, state, control, **_) -> None:
        self._job.before_update(getattr(self._trainer, "starling", None))

    def on_optimizer_step(self, args, state, control, **_) -> None:
        self._job.after_update(state.global_step + 1)


class Job(SiteJob):
    """Trains with starling.hf.attach."""

    def train(self, net: MarkedNet) -> object:
        case = self.case
        strategy = "steps" if case.evaluates else "no"
        arguments = transformers.TrainingArguments(
            f"out{self.site}",
            max_steps=case.total_steps,
            per_device_train_batch_size=self.batch,
            optim="sgd",
            gradient_accumulation_steps=self.args.accumulate,
            learning_rate=1,
            lr_scheduler_type="constant",
            max_grad_norm=0,
            eval_strategy=strategy,
            save_strategy=strategy,
            eval_steps=self.args.eval_every,
            save_steps=self.args.eval_every,
            prediction_loss_only=True,
            use_cpu=True,
            ddp_backend="gloo",
            ddp_find_unused_parameters=False,
            report_to=[],
            disable_tqdm=True,
        )
        examples = self.dataset(case.total_steps * BATCH * self.args.accumulate)
        trainer = transformers.Trainer(
            net, arguments, train_dataset=examples, eval_dataset=self.dataset(1)
        )
        trainer.add_callback(_UpdateTimer(self, trainer))
        if case.method:
            starling.hf.attach(trainer, case.method, **self.starling_options())
        trainer.train()
        return trainer
