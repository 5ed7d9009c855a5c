"""Measures what a synchronization costs the training thread of a site, on the CPU.

    taskset -c 0 PYTHON -m tests.peers.sync_cost.host_time [--method methods/low_bandwidth]

Sites on loopback train tensors of GPT-2's shapes, with SGD on a fixed gradient. The cost is the
processor time of an interval beyond that of plain steps. The limit is one sweep that reads and
writes four float32 vectors, timed by the same processes between their intervals. With two sites,
methods/slow_link has outer momentum only at intervals above 8.

With --tensors, it compares a local step of a model with so many small tensors with plain PyTorch.
"""

import argparse
import functools
import itertools
import mmap
import pathlib
import statistics
import sys
import time
import warnings

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "python/release_tests"))

import site_jobs  # noqa: E402
import starling  # noqa: E402
import torch  # noqa: E402
from torch import nn  # noqa: E402

_WIDTH = 768
_MATRICES = [(3 * _WIDTH, _WIDTH), (_WIDTH, _WIDTH), (4 * _WIDTH, _WIDTH), (_WIDTH, 4 * _WIDTH)]
_BLOCK = [*_MATRICES, *((rows,) for rows, _ in _MATRICES), *4 * [(_WIDTH,)]]
_SHAPES = [(50257, _WIDTH), (1024, _WIDTH), *2 * _BLOCK, (_WIDTH,), (_WIDTH,)]
_SIZE = sum(torch.Size(shape).numel() for shape in _SHAPES)
_UNTIMED_INTERVALS = 3
_TIMED_INTERVALS = 5
_TIMED_STEPS = 15


def seconds_of(work):
    begin = time.thread_time()
    work()
    return time.thread_time() - begin


def limit_timer():
    """Returns what times the limit, in seconds per parameter."""
    count = 1 << 23
    memory = mmap.mmap(-1, 4 * 4 * count, mmap.MAP_PRIVATE)
    memory.madvise(mmap.MADV_HUGEPAGE)
    vectors = torch.frombuffer(memory, dtype=torch.float32).fill_(1)
    return lambda: seconds_of(lambda: vectors.mul_(0.999)) / count


def time_synchronizations(args, folder):
    """Returns the seconds per parameter of each synchronization, and of the limit after it."""
    time_limit = limit_timer()
    dtype = torch.bfloat16 if args.bfloat16 else torch.float32
    net = nn.ParameterList(torch.full(shape, 0.01, dtype=dtype) for shape in _SHAPES)
    torch.manual_seed(sum(folder.encode()))
    for parameter in net:
        parameter.grad = torch.randn_like(parameter)
    inner = torch.optim.SGD(net.parameters(), lr=1e-3)
    plain = statistics.median(seconds_of(inner.step) for _ in range(5))
    settings = {"mixing.every_steps": args.interval, "min_workers": args.sites}
    settings["mixing.grace_seconds"] = 600
    optimizer = starling.Optimizer(net, args.method, inner, set=settings, site=folder)
    rows = []
    begin = time.thread_time()
    total = args.interval * (_UNTIMED_INTERVALS + _TIMED_INTERVALS)
    for step in itertools.islice(optimizer.steps(total + 1), total):  # without the final average
        optimizer.step()
        if (step + 1) % args.interval == 0:
            seconds = time.thread_time() - begin - args.interval * plain
            rows.append((seconds / _SIZE, time_limit()))
            begin = time.thread_time()
    optimizer.close()
    return rows[_UNTIMED_INTERVALS:]


def time_local_steps(args, folder):
    """Returns the seconds of steps with Starling, each beside one of plain PyTorch."""

    def stepper(wrap):
        torch.manual_seed(0)
        net = nn.Sequential(*(nn.Linear(8, 8) for _ in range(args.tensors // 2)))
        model = wrap(net)
        optimizer = torch.optim.AdamW(model.parameters(), foreach=True)

        def step():
            model(torch.ones(4, 8)).sum().backward()
            optimizer.step()
            optimizer.zero_grad()

        return model, step

    _, plain_step = stepper(lambda net: net)
    settings = {"mixing.every_steps": 1000, "min_workers": args.sites}
    wrap = functools.partial(starling.DataParallel, method=args.method, set=settings, site=folder)
    model, step = stepper(wrap)
    steps = itertools.islice(model.steps(3 * _TIMED_STEPS), 2 * _TIMED_STEPS)
    rows = [(seconds_of(step), seconds_of(plain_step)) for _ in steps]
    model.close()
    return rows[_TIMED_STEPS:]


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--method", default="methods/slow_link")
    parser.add_argument("--interval", type=int, default=2)
    parser.add_argument("--sites", type=int, default=2)
    parser.add_argument("--bfloat16", action="store_true")
    parser.add_argument("--tensors", type=int)
    return parser.parse_args()


def main():
    args = parse_arguments()
    warnings.simplefilter("ignore")
    measure = time_local_steps if args.tensors else time_synchronizations
    with site_jobs.sites(args.sites) as sites:
        for site in range(args.sites):
            sites.start(str(site), 1, functools.partial(measure, args, sites.folder(site)))
        rows = [row for site in range(args.sites) for row in sites.results(str(site))[0]]
    own, other = map(statistics.median, zip(*rows, strict=True))
    if args.tensors:
        print(f"A local step takes {1e3 * own:.0f} ms, {own / other:.2f} times plain PyTorch's.")
    else:
        print(
            f"A synchronization of {_SIZE / 1e6:.1f} M parameters takes {1e9 * own:.2f} ns for "
            f"each, {own / other:.2f} times the limit."
        )


if __name__ == "__main__":
    main()
