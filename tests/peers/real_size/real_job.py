"""What the benchmarks at a real size share: the model, the forked processes and the meters.

All processes are forks of one that has imported torch, and all addresses are on loopback. A GB is
1e9 bytes of float32 parameters.
"""

import json
import os
import random
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import traceback
import warnings

import starling
import torch
import torch._dynamo  # Optimizers import it on first use, which is not what is measured.
import torch.distributed as dist

CHOSEN = sys.argv[1:]
os.environ["GLOO_SOCKET_IFNAME"] = "lo"
torch.set_num_threads(1)
_ = starling.Optimizer  # This loads the engine before the forks.
warnings.simplefilter("ignore")
LAYERS = int(os.environ.get("LAYERS", 2))  # 2: 53.6 M parameters; 12: GPT-2 small, 124 M
VOCABULARY = int(os.environ.get("VOCABULARY", 50257))  # 8207, with LAYERS=1: 14.2 M


def gpt2_shapes(layers=LAYERS, d=768):
    block = [
        (d,),
        (d,),
        (3 * d, d),
        (3 * d,),
        (d, d),
        (d,),
        (d,),
        (d,),
        (4 * d, d),
        (4 * d,),
        (d, 4 * d),
        (d,),
    ]
    return [(VOCABULARY, d), (1024, d), *block * layers, (d,), (d,)]


def gigabytes(shapes):
    return sum(torch.Size(shape).numel() for shape in shapes) * 4 / 1e9


_NOISE = torch.empty(0)


def make_noise(shapes):
    """Draws the gradients once, before the forks, so that they count as nobody's memory."""
    global _NOISE
    _NOISE = torch.randn(max(torch.Size(shape).numel() for shape in shapes) + 2**20)


class _Preset(torch.autograd.Function):
    @staticmethod
    def forward(ctx, net, *_):
        ctx.net = net
        return torch.zeros(())

    @staticmethod
    def backward(ctx, _):
        at = ctx.net.random.randrange(2**20)
        return None, *(_NOISE[at : at + p.numel()].view(p.shape) for p in ctx.net.all)


class Net(torch.nn.Module):
    """Parameters of the given shapes. A backward pass adds Gaussian noise to their gradients."""

    def __init__(self, shapes, seed):
        super().__init__()
        self.all = [torch.nn.Parameter(torch.full(shape, 0.01)) for shape in shapes]
        for i, p in enumerate(self.all):
            self.register_parameter(f"p{i}", p)
        self.random = random.Random(seed)

    def forward(self, _=None):
        return _Preset.apply(self, *self.all)

    def backward(self, wrapper=None):
        """Keeps the gradients' memory, so that no side pays for fresh pages in every step."""
        for p in self.all:
            if p.grad is None:
                p.grad = torch.zeros_like(p)
            else:
                p.grad.zero_()
        (wrapper or self)(0).backward()


def status(field):
    with open("/proc/self/status") as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith(field + ":"))


def resident():
    return status("VmRSS") * 1024 / 1e9


def peak():
    return status("VmHWM") * 1024 / 1e9


def forget_peak():
    with open("/proc/self/clear_refs", "w") as file:
        file.write("5")


def free_ports(count):
    """Returns the first of `count` consecutive free ports, below the ephemeral ones."""
    for first in random.sample(range(10000, 30000, 200), 50):
        try:
            for port in range(first, first + count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first
        except OSError:
            pass
    sys.exit("no free ports were found")


def make_sites(count):
    """Writes the folders of `count` sites with a directory as their store, and returns them."""
    first = free_ports(10 * count)
    addresses = [f"127.0.0.1:{first + 10 * rank}" for rank in range(count)]
    subprocess.run(
        [sys.executable, "-m", "starling", "sites", "--out=sites", "--store=./store", *addresses],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    return [os.path.abspath("sites/" + address.replace(":", "_")) for address in addresses]


def join_gloo(rank, count):
    dist.init_process_group("gloo", f"file://{os.getcwd()}/job", rank=rank, world_size=count)


def be_site():
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)


def in_processes(count, work, prepare=lambda: None, patience=1800):
    """Calls work(rank, what prepare has returned) in `count` forks, in a new working directory."""
    home = os.getcwd()
    with tempfile.TemporaryDirectory(prefix="bench") as folder:
        os.chdir(folder)
        os.environ["XDG_CACHE_HOME"] = folder + "/cache"
        prepared, children = prepare(), set()
        sys.stdout.flush()
        for rank in range(count):
            if child := os.fork():
                children.add(child)
                continue
            try:
                for stream in 1, 2:
                    os.dup2(os.open(f"{rank}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), stream)
                signal.alarm(patience)
                result = work(rank, prepared)
                with open(f"{rank}.part", "w") as file:
                    json.dump(result, file)
                os.rename(f"{rank}.part", f"{rank}.json")
                while not all(os.path.exists(f"{other}.json") for other in range(count)):
                    time.sleep(0.2)
            except BaseException:
                traceback.print_exc()
                os._exit(1)
            os._exit(0)
        while children:
            child, code = os.wait()
            children.discard(child)
            if code != 0:
                for other in children:
                    os.kill(other, signal.SIGKILL)
                sys.exit(
                    "a process has failed:\n"
                    + "".join(open(f"{r}.log").read()[-2000:] for r in range(count))
                )
        results = [json.load(open(f"{rank}.json")) for rank in range(count)]
        os.chdir(home)
    return results


def timed(steps, warm):
    """Returns the processor seconds of the later steps of a generator that yields after each."""
    seconds, last = [], time.process_time()
    for _ in steps:
        now = time.process_time()
        seconds.append(now - last)
        last = now
    return seconds[warm:]


def typical(rows):
    """Returns the median over steps of the mean over processes."""
    return statistics.median(statistics.mean(step) for step in zip(*rows, strict=False))


def verdict(rows):
    """Prints (name, value, limit) for each row, and exits with 0 if all hold."""
    print()
    for name, value, target in rows:
        print(f"{'ok  ' if value <= target else 'MISS'} {name}: {value:.2f} (at most {target})")
    sys.exit(0 if all(value <= target for _, value, target in rows) else 1)
