"""Trains a small GPT on the bytes of a text file, with any of Starling's methods.

torchrun --nproc_per_node=2 gpt.py --method=methods/gossip
"""

import argparse
import os
from pathlib import Path

import starling
import torch
import torch.distributed as dist
from torch import nn

CONTEXT = 64


class Gpt(nn.Module):
    def __init__(self, width: int = 64, layers: int = 2) -> None:
        super().__init__()
        self.embed_token = nn.Embedding(256, width)
        self.embed_position = nn.Embedding(CONTEXT, width)
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(
                width, 4, 4 * width, dropout=0, batch_first=True, norm_first=True
            )
            for _ in range(layers)
        )
        self.norm = nn.LayerNorm(width)
        self.head = nn.Linear(width, 256)

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        """Returns the loss of predicting each token from those before it."""
        x = self.embed_token(tokens[:, :-1]) + self.embed_position.weight
        future = torch.ones(CONTEXT, CONTEXT, dtype=torch.bool, device=x.device).triu(1)
        for block in self.blocks:
            x = block(x, future)
        return nn.functional.cross_entropy(self.head(self.norm(x)).transpose(1, 2), tokens[:, 1:])


def read(path: str) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the sequences of a file: those for training, and 32 for validation."""
    sequences = torch.tensor(list(Path(path).read_bytes())).unfold(0, CONTEXT + 1, CONTEXT)
    return sequences[32:], sequences[:32]


def start() -> torch.device:
    """Joins the processes that torchrun has started, and returns the device of this one."""
    if not torch.cuda.is_available():
        dist.init_process_group("gloo")
        return torch.device("cpu")
    torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
    dist.init_process_group("nccl")
    return torch.device("cuda", torch.cuda.current_device())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--method", default="methods/diloco", help="a recipe or a config file")
    parser.add_argument("--group", choices=["process", "node"], help="what forms a worker")
    parser.add_argument("--text", default=argparse.__file__, help="default: a file of Python's")
    parser.add_argument("--steps", type=int, default=192)
    args = parser.parse_args()

    device = start()
    training, validation = read(args.text)
    torch.manual_seed(0)
    net = Gpt().to(device)
    is_auto = args.method == "auto"  # It may make local steps, since the script averages.
    model = starling.DataParallel(net, method=args.method, group=args.group, local_steps=is_auto)
    optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, args.steps)

    torch.manual_seed(1 + dist.get_rank())
    for step in range(1, args.steps + 1):
        loss = model(training[torch.randint(len(training), (8,))].to(device))
        loss.backward()
        nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        optimizer.zero_grad()
        schedule.step()
        if step % 16 == 0 and dist.get_rank() == 0:
            print(f"step {step}: loss {loss.item():.4f}", flush=True)

    # The workers' models differ, and the result of the run is their average.
    with model.averaged(), torch.no_grad():
        loss = model(validation.to(device))
    if dist.get_rank() == 0:
        print(f"validation loss {loss.item():.4f}, {model.bytes_sent / 1e6:.1f} MB sent")
    model.close()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
