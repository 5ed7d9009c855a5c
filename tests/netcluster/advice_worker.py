"""One worker of advice_proof.py: a PyTorch script that trains a GPT and a ResNet."""

import argparse
import json
import os
import subprocess
import time

import starling
import torch
import torch.distributed as dist
from torch import nn
from torch.nn import functional

# Local SGD mixes once in INTERVAL steps, so whole intervals are timed.
INTERVAL, WARMUP_STEPS, TIMED_STEPS = 4, 4, 4
METHODS = {
    "all-reduce": "methods/allreduce",
    "gossip": "methods/gossip",
    "local SGD": {"algorithm": "local_sgd", "mixing": {"every_steps": INTERVAL}},
    "PowerSGD": {"algorithm": {"name": "powersgd", "config": {"start_step": 0, "products": 2}}},
}


class Gpt(nn.Module):
    def __init__(self, words=512, width=96, length=64):
        super().__init__()
        self.words, self.places = nn.Embedding(words, width), nn.Embedding(length, width)
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(
                width, 4, 4 * width, 0, "gelu", batch_first=True, norm_first=True
            )
            for _ in range(4)
        )
        self.norm, self.head = nn.LayerNorm(width), nn.Linear(width, words)
        self.mask = torch.full((length, length), -torch.inf).triu(1)

    def forward(self, tokens):
        x = self.words(tokens) + self.places.weight
        for block in self.blocks:
            x = block(x, self.mask)
        return self.head(self.norm(x)).flatten(0, 1)

    @staticmethod
    def batch():
        tokens = torch.randint(512, (16, 65))
        return tokens[:, :-1], tokens[:, 1:].flatten()


def convolution(inputs, outputs, size, stride):
    layer = nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False)
    return nn.Sequential(layer, nn.BatchNorm2d(outputs))


class Residual(nn.Module):
    def __init__(self, inputs, outputs):
        super().__init__()
        stride = outputs // inputs
        self.first = convolution(inputs, outputs, 3, stride)
        self.second = convolution(outputs, outputs, 3, 1)
        self.shortcut = convolution(inputs, outputs, 1, stride) if stride > 1 else nn.Identity()

    def forward(self, x):
        return (self.second(self.first(x).relu()) + self.shortcut(x)).relu()


class ResNet(nn.Sequential):
    """ResNet-18 for CIFAR, at a quarter of its width."""

    def __init__(self):
        widths = [16, 16, 16, 32, 32, 64, 64, 128, 128]
        blocks = map(Residual, widths, widths[1:])
        head = [nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(128, 10)]
        super().__init__(convolution(3, 16, 3, 1), nn.ReLU(), *blocks, *head)

    @staticmethod
    def batch():
        return torch.randn(24, 3, 32, 32), torch.randint(10, (24,))


def train(net, optimizer, steps):
    for _ in range(steps):
        inputs, targets = net.batch()
        functional.cross_entropy(net(inputs), targets).backward()
        optimizer.step()
        optimizer.zero_grad()


def start(kind, method):
    net = kind()
    return net, starling.Optimizer(net, method, torch.optim.AdamW(net.parameters()))


def set_rate(mbit):
    """Changes what this host may send, with the burst and the queue that `run` gives that rate."""
    shape = ["rate", f"{mbit}mbit", "burst", str(max(250 * mbit, 20000)), "latency", "100ms"]
    dist.barrier()
    subprocess.run(["tc", "qdisc", "change", "dev", "eth0", "root", "tbf", *shape], check=True)


def ms_per_step(net, optimizer):
    dist.barrier()
    begin = time.perf_counter()
    train(net, optimizer, TIMED_STEPS)
    dist.barrier()  # The peer may be behind.
    return 1e3 * (time.perf_counter() - begin) / TIMED_STEPS


def take_turns(kind, options):
    """Returns the step times of all turns, by link speed and method."""
    runs = {name: start(kind, method) for name, method in METHODS.items()}
    for run in runs.values():
        train(*run, WARMUP_STEPS)
    measured, profiles = {}, 0
    for mbit in options.turns:
        set_rate(mbit)
        if mbit == options.profiled:
            net, optimizer = runs["all-reduce"]
            optimizer.profile(f"{options.folder}/{kind.__name__}/{profiles}", methods=METHODS)
            train(net, optimizer, 23)
            profiles += 1
            continue
        for name, run in runs.items():
            measured.setdefault(mbit, {}).setdefault(name, []).append(ms_per_step(*run))
    for _, optimizer in runs.values():
        optimizer.close()
    return measured


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder")
    parser.add_argument("profiled", type=int, help="Mbit/s at which a turn records a profile")
    parser.add_argument("turns", type=int, nargs="+", help="Mbit/s of each turn")
    options = parser.parse_args()
    rank, size = (int(os.environ["OMPI_COMM_WORLD_" + name]) for name in ("RANK", "SIZE"))
    os.environ["GLOO_SOCKET_IFNAME"] = "eth0"
    # Hosts share one scheduler, which would often move a worker to the core of its peer.
    cores = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, [cores[rank % len(cores)]])
    torch.set_num_threads(1)
    torch.manual_seed(rank)
    dist.init_process_group("gloo", "tcp://host0:29500", rank=rank, world_size=size)
    measured = {kind.__name__: take_turns(kind, options) for kind in (Gpt, ResNet)}
    if rank == 0:
        with open(f"{options.folder}/measured.json", "w") as file:
            json.dump(measured, file)
    dist.barrier()


if __name__ == "__main__":
    main()
