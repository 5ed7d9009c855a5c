"""Fine-tunes all weights of a language model across sites, with the Trainer and method="auto".

torchrun --nproc_per_node=2 fine_tune_sites.py sites/b.example --text=input.txt --minutes=230

The same command joins a run, returns to it, and resumes it. After --minutes or SIGTERM this site
saves and leaves. A file named STOP in --output_dir makes all sites save and stop in one step.
The sites divide each epoch. If they differ in processes or batch size, pass --split_epochs.
"""

import argparse
import json
import math
import time
from pathlib import Path
from typing import Any

import starling.hf
import torch
import transformers


class Limits(transformers.TrainerCallback):
    def __init__(self, trainer: Any, deadline: float) -> None:
        self.trainer = trainer
        self.deadline = deadline

    def on_step_end(self, args: Any, *_: Any, **__: Any) -> None:
        if args.process_index == 0 and (request := Path(args.output_dir, "STOP")).exists():
            request.unlink()
            self.trainer.starling.should_stop(True, all_sites=True)
        self.trainer.starling.should_stop(lambda: time.monotonic() > self.deadline)


def last_checkpoint(folder: str) -> str | None:
    """The Trainer writes its state last, so a save that was killed has none."""
    whole = [file.parent for file in Path(folder).glob("checkpoint-*/trainer_state.json")]
    return str(max(whole, key=lambda one: int(one.name.split("-")[1]))) if whole else None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", help="this site's folder")
    parser.add_argument("--text", required=True, type=Path, help="its end is for validation")
    parser.add_argument("--model", default="distilbert/distilgpt2", help="a name or a folder")
    parser.add_argument("--method", default="auto", help="auto, a recipe or a config file")
    parser.add_argument("--output_dir", default="runs/fine_tune", help="one for each site")
    parser.add_argument("--steps", type=int, default=200)
    parser.add_argument("--every_steps", type=int, help="between outer steps; default: by --method")
    parser.add_argument("--save_steps", type=int, default=50)
    parser.add_argument("--length", type=int, default=32, help="tokens in a sequence")
    parser.add_argument("--batch_size", type=int, default=4, help="of each process")
    parser.add_argument("--validation", type=int, default=64, help="sequences")
    parser.add_argument("--lr", type=float, default=2e-4)
    parser.add_argument("--min_workers", type=int, default=2)
    parser.add_argument("--minutes", type=float, default=math.inf, help="this job's time limit")
    parser.add_argument(
        "--split_epochs",
        type=json.loads,
        default=True,
        help="true for equal sites, their examples per step as in [8,4], or false to read all",
    )
    args = parser.parse_args()
    deadline = time.monotonic() + 60 * args.minutes

    tokenizer = transformers.AutoTokenizer.from_pretrained(args.model)
    tokens = torch.tensor(tokenizer(args.text.read_text("utf-8"), verbose=False)["input_ids"])
    rows = [{"input_ids": row, "labels": row} for row in tokens.split(args.length)[:-1]]
    if not 0 < args.validation < len(rows):
        parser.error(f"--validation must be a part of the text's {len(rows)} sequences")
    on_cpu = not torch.cuda.is_available()
    arguments = transformers.TrainingArguments(
        args.output_dir,
        max_steps=args.steps,
        learning_rate=args.lr,
        per_device_train_batch_size=args.batch_size,
        logging_steps=args.every_steps or 10,
        save_steps=args.save_steps,
        save_total_limit=2,
        enable_jit_checkpoint=True,
        use_cpu=on_cpu,
        ddp_backend="gloo" if on_cpu else "nccl",
        disable_tqdm=True,
        report_to=[],
    )
    settings = {"min_workers": args.min_workers}
    if args.every_steps is not None:
        settings["mixing.every_steps"] = args.every_steps
    trainer = starling.hf.Trainer(
        transformers.AutoModelForCausalLM.from_pretrained(args.model),
        arguments,
        train_dataset=rows[: -args.validation],
        eval_dataset=rows[-args.validation :],
        method=args.method,
        site=args.site,
        split_epochs=args.split_epochs,
        set=settings,
    )
    trainer.add_callback(Limits(trainer, deadline))

    def validate() -> None:
        loss = trainer.evaluate()["eval_loss"]
        if trainer.is_world_process_zero():
            print(f"validation loss {loss:.4f} after {trainer.state.global_step} steps", flush=True)

    if (checkpoint := last_checkpoint(args.output_dir)) is None:
        validate()
    if (steps := trainer.train(checkpoint).global_step) >= args.steps:
        validate()
        trainer.save_model()
    elif trainer.is_world_process_zero():
        print(f"saved and stopped after {steps} steps", flush=True)


if __name__ == "__main__":
    main()
