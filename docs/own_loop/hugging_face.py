"""Trains a small GPT-2 with Hugging Face's Trainer and one of Starling's methods.

torchrun --nproc_per_node=2 hugging_face.py --method=methods/gossip
"""

import argparse

import starling.hf
import torch
import transformers
from gpt import CONTEXT, read


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--method", default="methods/gossip", help="a recipe or a config file")
    parser.add_argument("--text", default=argparse.__file__, help="default: a file of Python's")
    parser.add_argument("--steps", type=int, default=192)
    parser.add_argument("--output_dir", default="runs/hugging_face")
    args = parser.parse_args()

    training, validation = (
        [{"input_ids": tokens, "labels": tokens} for tokens in part] for part in read(args.text)
    )
    transformers.set_seed(0)
    config = transformers.GPT2Config(
        vocab_size=256,
        n_positions=CONTEXT + 1,
        n_embd=64,
        n_layer=2,
        n_head=4,
        bos_token_id=0,
        eos_token_id=0,
    )
    on_cpu = not torch.cuda.is_available()
    arguments = transformers.TrainingArguments(
        args.output_dir,
        max_steps=args.steps,
        learning_rate=3e-3,
        logging_steps=16,
        use_cpu=on_cpu,
        ddp_backend="gloo" if on_cpu else "nccl",
        report_to=[],
    )
    trainer = starling.hf.Trainer(
        transformers.GPT2LMHeadModel(config),
        arguments,
        train_dataset=training,
        eval_dataset=validation,
        method=args.method,
    )
    trainer.train()
    loss = trainer.evaluate()["eval_loss"]
    trainer.save_model()
    if trainer.is_world_process_zero():
        print(f"validation loss {loss:.4f}; the average model is in {args.output_dir}")


if __name__ == "__main__":
    main()
