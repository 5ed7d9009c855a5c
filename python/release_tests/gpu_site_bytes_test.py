"""What a worker of several GPUs holds, copies and sends. SIZE_FACTOR=10 enlarges the model."""

import contextlib
import ctypes
import functools
import os
import re
import unittest
from pathlib import Path

import gpus

# isort: split
import site_jobs
import starling
import start_traffic
import torch
import torch.distributed as dist
from starling._cli.doctor._loopback import steps_without_average
from starling._cli.doctor._method_checks import HOST_BYTES
from starling._loop._handle import TrainingHandle
from torch import nn

SHAPE = 512, 512
TENSORS = 12 * int(os.environ.get("SIZE_FACTOR", 1))
M_MMAP_THRESHOLD = -3
PR_SET_THP_DISABLE = 41
libc = ctypes.CDLL(None)


class Net(nn.Module):
    def __init__(self, tensors):
        super().__init__()
        torch.manual_seed(0)
        values = [torch.rand(SHAPE).to("cuda", torch.bfloat16) for _ in range(tensors)]
        self.weights = nn.ParameterList(values)

    def forward(self, factor):
        return sum(weight.sum() for weight in self.weights) * factor


def host_bytes():
    """Returns the site's private and shared memory, without that of the emulated GPUs."""
    dist.barrier()
    libc.malloc_trim(0)
    private = re.search(r"RssAnon:\s+(\d+)", Path("/proc/self/status").read_text())
    sizes = {f"process {os.getpid()}": 1024 * int(private[1])}
    for path in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if os.readlink(path).startswith("/memfd:starling"):
                sizes[f"file {path.stat().st_ino}"] = 512 * path.stat().st_blocks
    by_process = [None] * dist.get_world_size()
    dist.all_gather_object(by_process, sizes)
    return sum({name: size for found in by_process for name, size in found.items()}.values())


def site(folder, tensors, lanes, fragments):
    libc.mallopt(M_MMAP_THRESHOLD, 1 << 16)
    libc.prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0)
    settings = {"mixing.every_steps": 2, "algorithm.config.fragments": fragments, "min_workers": 2}
    model = starling.DataParallel(
        Net(tensors), method="methods/diloco", site=folder, set=settings, lanes=lanes
    )
    optimizer = torch.optim.SGD(model.parameters(), 0.01)
    found = {}
    for step in steps_without_average(model, 3):
        before = gpus.counts()
        model(1.0 + model.worker).backward()
        optimizer.step()
        optimizer.zero_grad()
        if step == 1:
            found["copied"] = (gpus.counts() - before)["copied_bytes"]
            found["link"] = lanes * model.bytes_sent
    found["gpu"] = torch.cuda.memory_stats()["requested_bytes.all.current"]
    found["training"] = host_bytes()
    with TrainingHandle(model).average_of_step(evaluates=True, asks_once=True):
        _held = optimizer.state_dict()
        found["evaluating and saving"] = host_bytes()
    return found


def measure(processes, tensors, fragments=1):
    with site_jobs.sites(2) as run:
        for number, count in enumerate([processes, 1]):
            job = functools.partial(site, run.folder(number), tensors, processes, fragments)
            run.start(str(number), count, job)
        return run.results("0")[0]


class SiteBytesTest(unittest.TestCase):
    def check_site_of(self, processes):
        small = measure(processes, 1)
        large = measure(processes, 1 + TENSORS)
        each = {key: (large[key] - small[key]) / (TENSORS * SHAPE[0] * SHAPE[1]) for key in large}
        print(f"bytes per parameter with {processes} processes: {each}", flush=True)
        for phase, budget in HOST_BYTES.items():
            # A float32 copy in just one more process would add 4.
            self.assertLess(each[phase], budget + 3, phase)
        self.assertAlmostEqual(each["gpu"], 4, delta=0.1)  # the weights and DDP's buckets
        self.assertAlmostEqual(each["link"], 4, delta=0.1)

    def test_two_processes_hold_the_outer_state_once(self):
        self.check_site_of(2)

    def test_four_processes_hold_the_outer_state_once(self):
        self.check_site_of(4)

    def test_an_outer_step_copies_only_its_fragment(self):
        copied = measure(2, tensors=4, fragments=4)["copied"]
        self.assertLess(copied / (SHAPE[0] * SHAPE[1]), 5)


class StartTrafficTest(start_traffic.StartTrafficCases, unittest.TestCase):
    pass


if __name__ == "__main__":
    unittest.main()
