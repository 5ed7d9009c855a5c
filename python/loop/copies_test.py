"""One's own loop holds no more copies of the model than `starling train`, by the kernel's count."""

import ctypes
import functools
import gc
import io
import pathlib
import re
import subprocess
import unittest

import starling
import torch
import workers
from starling._base import _config, _installation
from torch import nn

# The sizes are far enough apart that a megabyte or two of Python's own is no tenth of a copy.
NARROW, WIDTH, LAYERS = 128, 320, 128

METHODS = [
    {"algorithm": "gossip", "topology": "ring"},
    {"algorithm": "gossip", "topology": "one_peer_exp"},
    {"algorithm": "allreduce"},
    {"algorithm": "diloco", "mixing": {"every_steps": 2}},
]


def copies_in_the_program():
    """Returns for each method the copies that `starling verify` counts for processes."""
    config = {
        "workers": 4,
        "backend": "tcp",
        "optimizer": "adam",
        "model": {"name": "mlp", "config": {"hidden": [WIDTH] * LAYERS}},
        "dataset": {"name": "synthetic_classification", "config": {"shape": [WIDTH]}},
        "train": {"local_batch_size": 1, "max_steps": 8},
        "arm": [{"name": f"a{k}", "set": _config.assignments(m)} for k, m in enumerate(METHODS)],
    }
    command = [*_installation.command(), "verify", "--config=/dev/stdin"]
    done = subprocess.run(command, input=_config.text(config), capture_output=True, text=True)
    found = re.findall(r"([\d.]+) copies of the model", done.stdout + done.stderr)
    assert len(found) == len(METHODS), done.stdout + done.stderr
    return [float(copies) for copies in found]


def status_kb(key):
    return int(re.search(key + r":\s*(\d+)", pathlib.Path("/proc/self/status").read_text())[1])


class Discard(io.RawIOBase):
    def write(self, data):
        return len(data)


def train(method, with_inner, width):
    model = nn.Sequential(*(nn.Linear(width, width, bias=False) for _ in range(LAYERS)))
    if with_inner:
        optimizer = starling.Optimizer(model, method, torch.optim.Adam(model.parameters()))
    else:
        optimizer = starling.Optimizer(
            model, method, set=workers.own_sgd(1e-3) | {"optimizer.name": "adam"}
        )
    for _ in range(2):
        optimizer.zero_grad(set_to_none=True)
        model(torch.ones(1, width)).sum().backward()
        optimizer.step()
    optimizer.zero_grad(set_to_none=False)
    with optimizer.averaged():
        pass
    torch.save(optimizer.state_dict(), Discard())
    optimizer.close()


class CopiesTest(unittest.TestCase):
    def measure(self, method, with_inner, limit):
        libc = ctypes.CDLL(None)
        libc.mallopt(-3, 1 << 15)  # M_MMAP_THRESHOLD: tensors that are freed leave the count.
        peaks = []
        # The difference of two sizes leaves out what is constant, such as gloo's staging buffers.
        for width in NARROW, WIDTH:
            train(method, with_inner, width)
            peaks.append(status_kb("VmHWM") - status_kb("RssFile"))
            gc.collect()
            libc.malloc_trim(0)
        copies = 1024 * (peaks[1] - peaks[0]) / (4 * LAYERS * (WIDTH**2 - NARROW**2))
        self.assertGreater(copies, 3.5)  # x, g and Adam's moments
        self.assertLess(copies, limit + 0.1, (method, with_inner))  # `verify` prints one decimal.

    def test_training_averaging_and_saving(self):
        for method, limit in zip(METHODS, copies_in_the_program(), strict=True):
            with_inner = method.get("topology") != "one_peer_exp"
            limit -= method.get("topology") == "ring"  # The loop sends x itself.
            workers.run(4, functools.partial(self.measure, method, with_inner, limit))


if __name__ == "__main__":
    unittest.main()
