"""Trains the GPT of gpt.py with FSDP2 inside each worker, and DiLoCo between the workers.

torchrun --nproc_per_node=4 diloco_fsdp.py --shards=2
"""

import argparse

import starling
import torch
import torch.distributed as dist
from gpt import Gpt, read, start
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shards", type=int, default=2, help="processes of one worker")
    parser.add_argument("--every_steps", type=int, default=16, help="between outer steps")
    parser.add_argument("--text", default=argparse.__file__, help="default: a file of Python's")
    parser.add_argument("--steps", type=int, default=192)
    args = parser.parse_args()

    device = start()
    shape = (dist.get_world_size() // args.shards, args.shards)
    mesh = init_device_mesh(device.type, shape, mesh_dim_names=("worker", "shard"))["shard"]
    training, validation = read(args.text)
    torch.manual_seed(0)
    net = Gpt().to(device)
    for module in *net.blocks, net:
        fully_shard(module, mesh=mesh)
    model = starling.DataParallel(
        net,
        method="methods/diloco",
        set={"mixing.every_steps": args.every_steps},
        group=mesh,
    )
    optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)

    torch.manual_seed(1 + dist.get_rank())
    for step in range(1, args.steps + 1):
        loss = model(training[torch.randint(len(training), (4,))].to(device))
        loss.backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        optimizer.zero_grad()
        if step % 16 == 0 and dist.get_rank() == 0:
            print(f"step {step}: loss {loss.item():.4f}", flush=True)

    with model.averaged(), torch.no_grad():
        loss = model(validation.to(device))
    if dist.get_rank() == 0:
        print(f"validation loss {loss.item():.4f}, {model.bytes_sent / 1e6:.1f} MB sent")
    model.close()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
