"""Trains the GPT of gpt.py with PyTorch's HSDP: shards inside a node, and a replica in each.

torchrun --nproc_per_node=2 -m starling run hsdp.py
"""

import argparse
import os

import torch
import torch.distributed as dist
from gpt import Gpt, read, start
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--text", default=argparse.__file__, help="default: a file of Python's")
    parser.add_argument("--steps", type=int, default=96)
    args = parser.parse_args()

    device = start()
    shards = int(os.environ["LOCAL_WORLD_SIZE"])
    shape = (dist.get_world_size() // shards, shards)
    mesh = init_device_mesh(device.type, shape, mesh_dim_names=("replicate", "shard"))
    training, validation = read(args.text)
    torch.manual_seed(0)
    model = Gpt().to(device)
    for module in *model.blocks, model:
        fully_shard(module, mesh=mesh)
    optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)

    torch.manual_seed(1 + dist.get_rank())
    for _ in range(args.steps):
        model(training[torch.randint(len(training), (8,))].to(device)).backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        optimizer.zero_grad()

    with torch.no_grad():
        loss = model(validation.to(device))
    if dist.get_rank() == 0:
        print(f"validation loss {loss.item():.4f}")
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
