"""Trains the GPT of gpt.py across sites: FSDP2 inside each, and method="auto" between them.

starling sites --out=sites a.example b.example c.example
torchrun --nproc_per_node=2 --max_restarts=100 sites.py sites/b.example --text=input.txt
"""

import argparse
import json
import math

import starling
import torch
import torch.distributed as dist
from gpt import Gpt, read, start
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", help="this site's folder")
    parser.add_argument("--text", default=argparse.__file__, help="default: a file of Python's")
    parser.add_argument("--method", default="auto", help="auto, a recipe or a config file")
    parser.add_argument("--steps", type=int, default=1600)
    parser.add_argument("--log_steps", type=int, default=50, help="no site skips multiples of 50")
    parser.add_argument("--seed", type=int, default=0)
    args = parser.parse_args()

    device = start()
    training, validation = read(args.text)
    torch.manual_seed(args.seed)
    net = Gpt().to(device)
    dtype = torch.bfloat16 if device.type == "cuda" else torch.float32  # Most CPUs emulate 16 bits.
    for module in *net.blocks, net:
        fully_shard(module, mp_policy=MixedPrecisionPolicy(param_dtype=dtype))
    model = starling.DataParallel(
        net,
        method=args.method,
        site=args.site,
        set={"min_workers": 2, "mixing.grace_seconds": 60},
    )
    optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3, fused=True)
    schedule = torch.optim.lr_scheduler.LambdaLR(
        optimizer, lambda step: (1 + math.cos(math.pi * step / args.steps)) / 2
    )

    rank = dist.get_rank()
    for step in model.steps(args.steps, share=[schedule]):
        # A batch follows from the site and the step, so a joiner needs no state of a data loader.
        random = torch.Generator().manual_seed(hash((args.seed, model.worker, rank, step)))
        tokens = training[torch.randint(len(training), (4,), generator=random)]
        model.add_tokens(tokens.numel())
        loss = model(tokens.to(device))
        loss.backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        optimizer.zero_grad()
        schedule.step()
        if (step + 1) % args.log_steps == 0 and rank == 0:
            print(f"step {step + 1}: loss {loss.item():.3f}, sites {model.members}", flush=True)

    with model.averaged(), torch.no_grad():
        # On a GPU the model returns bfloat16, which is too coarse for a single mean.
        losses = [model(sequence.to(device)).item() for sequence in validation.split(1)]
    if rank == 0:
        print(f"validation loss {sum(losses) / len(losses):.4f}")
        print(f"history {json.dumps(model.history)}")
    model.close()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
