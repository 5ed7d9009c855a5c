"""The hook in HSDP's all-reduce, on the referee's GPUs and over NCCL."""

import time
import unittest

import gpus

# isort: split
import hsdp_test
import starling
import torch
from staged_jobs import on_nodes_of, printed
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import CPUOffloadPolicy, fully_shard
from workers import on

LAYERS = 6
WIDTH = 256
STEP = 0.6  # seconds, all of them in the backward pass
MODEL_BYTES = 4 * LAYERS * WIDTH**2


class GradientTest(hsdp_test.GradientTest):
    test_compiled_blocks = None  # The referee compiles nothing.


class WrapperTest(hsdp_test.WrapperTest):
    @on(4)
    def test_cpu_offloading_is_refused_and_the_hook_takes_it(self):
        def offloaded():
            return hsdp_test.sharded(offload_policy=CPUOffloadPolicy(pin_memory=False))

        def own_gradient(net):
            hsdp_test.loss(net, 0).backward()
            return net.head.weight.grad.to_local().cpu()

        with self.assertRaisesRegex(starling.ConfigError, "register_quantized_hook"):
            starling.DataParallel(offloaded(), method="auto")
        expected = own_gradient(hsdp_test.hooked(hsdp_test.sharded()))
        self.assertTrue(torch.equal(own_gradient(hsdp_test.hooked(offloaded())), expected))


class SlowLayer(nn.Linear):
    def forward(self, values):
        result = super().forward(values)
        result.register_hook(lambda _: gpus.compute(STEP / LAYERS))
        return result


def new_model(exact_steps):
    """Returns two replicas of one shard, whose exact all-reduce takes so many steps."""
    gpus.set_link(MODEL_BYTES / (exact_steps * STEP))
    on_nodes_of(1)
    mesh = init_device_mesh("cuda", (2, 1), mesh_dim_names=("replicate", "shard"))
    torch.manual_seed(0)
    net = nn.Sequential(*(SlowLayer(WIDTH, WIDTH, bias=False) for _ in range(LAYERS))).cuda()
    for module in *net, net:
        fully_shard(module, mesh=mesh)
    return net


def time_steps(model, optimizer, steps):
    """Returns the times of a step on the host and on the GPU, over STEP."""
    values = torch.ones(2, WIDTH, device="cuda")
    torch.cuda.synchronize()
    begin = time.perf_counter()
    for _ in range(steps):
        model(values).sum().backward()
        optimizer.step()
        optimizer.zero_grad()
    on_host = time.perf_counter() - begin
    torch.cuda.synchronize()
    return on_host / steps / STEP, (time.perf_counter() - begin) / steps / STEP


class TimingTest(unittest.TestCase):
    @on(2)
    def test_an_exchange_overlaps_with_the_next_layers_and_leaves_the_host_free(self):
        gpus.simulate_time()
        model = hsdp_test.hooked(new_model(exact_steps=6))  # Four bits take 0.8 steps.
        optimizer = torch.optim.SGD(model.parameters(), 1e-4)
        time_steps(model, optimizer, 1)
        on_host, on_gpu = time_steps(model, optimizer, 1)
        self.assertLess(on_host, 0.1)
        self.assertAlmostEqual(on_gpu, 1 + 0.8 / LAYERS, delta=0.05)

    @on(2)
    def test_auto_counts_only_the_wait_that_the_backward_pass_does_not_hide(self):
        gpus.simulate_time()
        wrappers = (
            lambda net: hsdp_test.hooked(net, "auto"),
            lambda net: starling.DataParallel(net, method="auto"),
        )
        for wrap in wrappers:
            for exact_steps, words in (0.15, "stays exact"), (3, r"travel in \d bits"):
                model = wrap(new_model(exact_steps))
                optimizer = torch.optim.SGD(model.parameters(), 1e-4)
                with printed() as text:
                    for _ in range(12):
                        _, on_gpu = time_steps(model, optimizer, 1)
                self.assertRegex(text.getvalue(), words)
                self.assertLess(on_gpu, 1.15)


if __name__ == "__main__":
    unittest.main()
