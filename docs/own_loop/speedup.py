"""Measures how much sooner two sites under method="auto" reach a loss than one site alone.

python speedup.py

Each site is a process with one thread. The clock includes the start, compression, encryption and
the final average. The link is this machine's loopback, so it is faster than any between labs.
"""

import argparse
import multiprocessing
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import starling
import torch
import torch.distributed as dist
from gpt import CONTEXT, Gpt


class Result(NamedTuple):
    seconds: float
    loss: float


def read_sequences() -> tuple[torch.Tensor, torch.Tensor]:
    """Returns training and validation sequences from the sources of Python's standard library."""
    files = sorted(Path(argparse.__file__).parent.glob("*.py"))
    text = bytearray(b"".join(file.read_bytes() for file in files))
    sequences = torch.frombuffer(text, dtype=torch.uint8).unfold(0, CONTEXT + 1, CONTEXT)
    order = torch.randperm(len(sequences), generator=torch.Generator().manual_seed(0))
    return sequences[order[512:]].long(), sequences[order[:512]].long()


def train(steps: int, lr: float, site: Path | None = None) -> Result:
    torch.set_num_threads(1)
    training, validation = read_sequences()
    torch.manual_seed(0)
    net = Gpt()
    optimizer = torch.optim.AdamW(net.parameters(), lr=lr)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, steps)

    begin = time.monotonic()
    model = None
    if site:
        dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
        model = starling.DataParallel(net, method="auto", site=site, set={"min_workers": 2})
    torch.manual_seed(1 + (model.worker if model else 0))
    for _ in model.steps(steps, share=[schedule]) if model else range(steps):
        loss = (model or net)(training[torch.randint(len(training), (8,))])
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        schedule.step()
    if model:
        model.average()
        model.close()
    seconds = time.monotonic() - begin

    with torch.no_grad():
        return Result(seconds, net(validation).item())


def write_site_folders(folder: str, port: int) -> list[Path]:
    addresses = [f"127.0.0.1:{port}", f"127.0.0.1:{port + 10}"]
    command = [sys.executable, "-m", "starling", "sites", "--out=sites", "--store=./store"]
    subprocess.run([*command, *addresses], cwd=folder, check=True, stdout=subprocess.DEVNULL)
    return [Path(folder, "sites", address.replace(":", "_")) for address in addresses]


def describe_speedup(short: Result, long: Result, together: Result) -> str:
    """Interpolates the logarithm of one site's time between its two runs."""
    if together.loss >= short.loss:
        return f"at most {short.seconds / together.seconds:.2f}"
    if together.loss <= long.loss:
        return f"at least {long.seconds / together.seconds:.2f}"
    share = (short.loss - together.loss) / (short.loss - long.loss)
    seconds_alone = short.seconds * (long.seconds / short.seconds) ** share
    return f"{seconds_alone / together.seconds:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=1500)
    parser.add_argument("--lr", type=float, default=1e-2, help="of one site and of two")
    parser.add_argument("--port", type=int, default=7470, help="the first of 20 free ports")
    args = parser.parse_args()

    context = multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(2, context) as pool:
        lengths = [args.steps, 2 * args.steps]
        short, long = pool.map(train, lengths, [args.lr] * 2)
        for steps, result in zip(lengths, (short, long), strict=True):
            print(f"one site, {steps} steps: {result.seconds:.1f} s, loss {result.loss:.3f}")
        sites = write_site_folders(folder, args.port)
        together = max(pool.map(train, [args.steps] * 2, [args.lr] * 2, sites))
    print(f"two sites, {args.steps} steps: {together.seconds:.1f} s, loss {together.loss:.3f}")
    print(f"speed-up in wall time: {describe_speedup(short, long, together)}")


if __name__ == "__main__":
    main()
