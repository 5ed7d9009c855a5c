"""The habits of ddp_habits_test.py that need GPUs."""

import os
import time
import unittest

import gpus

# isort: split
import torch
import torch.distributed as dist
from apis import APIS, adamw, wrap
from torch import nn
from workers import assert_same, flat, mean, net, on, train

WIDTH = 64


class Towers(nn.Module):
    """Runs the second tower on a stream of its own, and delays that one's backward pass."""

    def __init__(self):
        super().__init__()
        self.first = nn.Linear(WIDTH, WIDTH, bias=False)
        self.second = nn.Linear(WIDTH, WIDTH, bias=False)
        self.stream = torch.cuda.Stream()

    def forward(self, x, delay):
        main = torch.cuda.current_stream()
        self.stream.wait_stream(main)
        first = self.first(x)
        with torch.cuda.stream(self.stream):
            second = self.second(x)
            second.register_hook(lambda _: gpus.compute(delay))
        main.wait_stream(self.stream)
        return first + second


class GpuHabitsTest(unittest.TestCase):
    @on(2)
    def test_a_bucket_waits_for_a_gradient_on_another_stream(self):
        def seconds_of_pass(loop, delay):
            torch.cuda.synchronize()
            begin = time.perf_counter()
            loop.model(torch.ones(2, WIDTH, device="cuda"), delay).sum().backward()
            torch.cuda.synchronize()
            seconds = time.perf_counter() - begin
            loop.optimizer.step()
            loop.optimizer.zero_grad()
            return seconds

        gpus.simulate_time()
        for api, in_backward in zip(APIS, [False, True], strict=True):
            model = Towers().cuda()
            loop = wrap(api, model, adamw(model), "allreduce", in_backward=in_backward)
            gpus.set_link(2 * WIDTH * WIDTH * 4)  # The gradients take about 1 s.
            *_, plain, delayed = (seconds_of_pass(loop, delay) for delay in (0, 0, 0, 1))
            self.assertGreater(delayed, plain + 0.9)

    @on(3)
    def test_a_part_of_the_job_mixes_on_gpus_that_are_not_those_of_its_local_ranks(self):
        pair = dist.new_group([0, 1])
        os.environ["LOCAL_RANK"] = str(dist.get_rank() + 1)
        model = net()
        if dist.get_rank() < 2:
            train(*wrap("DataParallel", model, adamw(model), "allreduce", process_group=pair)[:2])
        average = mean(flat(model), [0, 1])
        if dist.get_rank() < 2:
            assert_same(model, average, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
