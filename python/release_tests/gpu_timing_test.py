"""What method="auto" concludes from the clocks of a GPU, in the emulator's simulated time."""

import contextlib
import io
import os
import re
import time
import unittest

import gpus

# isort: split
import starling
import torch
import torch.distributed as dist
from apis import told
from starling._auto._spans import Span, Timestamp
from torch import nn
from workers import on, run

STEP = 0.1  # seconds
ROWS = 1024
COLUMNS = 128
MESSAGE_BITS = 2.3  # for each weight, with the scales


class Weights(nn.Module):
    def __init__(self):
        super().__init__()
        torch.manual_seed(0)
        self.weights = nn.Parameter(torch.rand(ROWS, COLUMNS).cuda())

    def forward(self):
        return self.weights.square().sum() * (1 + dist.get_rank())


class Job:
    """Its steps take STEP on the GPU, and a third of that on the host."""

    def __init__(self, exchange_steps, **options):
        gpus.simulate_time()
        self.set_exchange(exchange_steps)
        self.model = starling.DataParallel(Weights(), method="auto", **options)
        self.optimizer = torch.optim.Adam(self.model.parameters(), 0.001, foreach=True)
        self.messages = io.StringIO()

    def set_exchange(self, steps):
        """Sets the time of one compressed model."""
        gpus.set_link(ROWS * COLUMNS * MESSAGE_BITS / 8 / (steps * STEP))

    def train(self, steps, before_update=lambda step: None, after_update=lambda step: None):
        """Returns the mean time of a step over STEP."""
        torch.cuda.current_stream().synchronize()
        begin = time.perf_counter()
        for step in range(steps):
            gpus.compute(STEP)
            gpus.sleep(STEP / 3)
            with contextlib.redirect_stderr(self.messages):
                self.model().backward()
                before_update(step)
                self.optimizer.step()
            self.optimizer.zero_grad()
            after_update(step)
        torch.cuda.current_stream().synchronize()
        return (time.perf_counter() - begin) / steps / STEP

    def intervals(self):
        return [choice["every_steps"] for choice in self.model.history["choice"]]

    def check_goodput(self, case, step_time):
        """Compares it with the last one that was printed."""
        if dist.get_rank() == 0:
            *_, printed = re.findall(r"goodput of (\d\.\d+)", self.messages.getvalue())
            case.assertAlmostEqual(float(printed), 1 / step_time, delta=0.04)


def synchronize(_):
    torch.cuda.synchronize()


class LinkTest(unittest.TestCase):
    @on(2)
    def test_a_wait_for_a_link_that_has_slowed_down_is_no_compression(self):
        job = Job(0.7, group="process")
        job.train(10)
        job.set_exchange(4.2)
        job.train(80)
        self.assertIn(job.intervals()[-1], range(3, 13))
        self.assertLess(max(job.intervals()), 13)
        self.assertNotIn("compression", job.messages.getvalue())

    @on(2)
    def test_a_turn_in_every_step_leaves_the_gpu_busy(self):
        job = Job(0.5, group="process")
        job.train(20)
        step_time = job.train(60)
        self.assertEqual(job.model.history["choice"][-1]["delay"], 1)
        self.assertEqual(job.intervals()[-1], 2)
        self.assertLess(step_time, 1.003)  # A turn's launches in an empty queue would add 0.06.

    def test_it_trains_where_kernels_queue_behind_the_exchange(self):
        def work(rule):
            rule()
            job = Job(0.5, group="process")
            job.train(40)
            job.model.average()
            self.assertLess(job.model().item(), Weights()().item())

        for rule in gpus.use_one_queue, gpus.load_kernels_lazily:
            run(2, lambda rule=rule: work(rule))


class SynchronizingScriptTest(unittest.TestCase):
    @on(2)
    def test_the_lost_overlap_counts_in_the_choice_and_the_call_is_named(self):
        job = Job(0.7, group="process")
        with told("torch.cuda.synchronize()"):
            job.train(12, after_update=synchronize)
        interval = job.intervals()[-1]
        self.assertGreater(interval, 3)
        job.train(6 * interval, after_update=synchronize)
        step_time = job.train(4 * job.intervals()[-1], after_update=synchronize)
        self.assertLess(step_time, 1.2)
        job.check_goodput(self, step_time)

    @on(2)
    def test_one_rank_may_begin_with_it_later_and_end_it_again(self):
        job = Job(0.7, group="process")
        job.train(12)
        with told("torch.cuda.synchronize()"):
            job.train(150, after_update=synchronize if dist.get_rank() else lambda _: None)
        self.assertGreater(job.intervals()[-1], 3)
        job.train(150)
        self.assertLessEqual(job.intervals()[-1], 2)

    def test_calls_that_leave_the_overlap_change_nothing(self):
        def work(habit):
            job = Job(0.5, group="process")
            with told(None):
                job.train(60, **habit)
            self.assertEqual(job.intervals()[-1], 2)

        for habit in (
            {"before_update": synchronize},
            {"after_update": lambda step: step % 20 or torch.cuda.synchronize()},
            {"after_update": lambda _: torch.cuda.current_stream().synchronize()},
        ):
            run(2, lambda habit=habit: work(habit))


class ExactStageTest(unittest.TestCase):
    def job_on_two_nodes(self, all_reduce_steps):
        os.environ.update(LOCAL_RANK="0", LOCAL_WORLD_SIZE="1", GROUP_RANK=str(dist.get_rank()))
        return Job(all_reduce_steps * MESSAGE_BITS / 32, local_steps=True)

    @on(2)
    def test_it_stays_with_all_reduce_on_a_fast_link(self):
        job = self.job_on_two_nodes(all_reduce_steps=0.02)
        job.train(10)
        self.assertLess(job.train(60), 1.04)
        self.assertNotIn("slow_link", job.messages.getvalue())

    @on(2)
    def test_it_leaves_a_slow_link_and_then_hides_the_exchange(self):
        job = self.job_on_two_nodes(all_reduce_steps=8)
        job.train(40)
        self.assertLess(job.train(20), 1.02)


class Layers(nn.Module):
    """Each is a bucket, and takes its share of STEP in the backward pass."""

    def __init__(self, count):
        super().__init__()
        self.layers = nn.ModuleList(Weights() for _ in range(count))

    def forward(self):
        total = torch.zeros((), device="cuda")
        for layer in self.layers:
            total = total + layer()
            total.register_hook(lambda _: gpus.compute(STEP / len(self.layers)))
        return total


class SideStreamTest(unittest.TestCase):
    @on(3)
    def test_the_backward_pass_does_not_wait_for_a_slow_link_before_its_end(self):
        gpus.simulate_time()
        gpus.set_link(ROWS * COLUMNS / STEP)
        net = Layers(8)
        model = starling.DataParallel(net, method="quantized_allreduce", bucket_cap_mb=0.5)
        begin, last_layer, end = (torch.cuda.Event(enable_timing=True) for _ in range(3))
        net.layers[0].weights.register_hook(lambda _: last_layer.record())
        for _ in range(3):
            loss = model()
            begin.record()
            loss.backward()
            end.record()
            torch.cuda.synchronize()
        self.assertLess(begin.elapsed_time(last_layer), 1.05e3 * STEP)
        self.assertGreater(begin.elapsed_time(end), 3e3 * STEP)


class SiteTest(unittest.TestCase):
    @on(1)
    def test_a_wait_of_the_host_counts_only_from_when_the_gpu_has_run_dry(self):
        def mark(waited):
            event = torch.cuda.Event(enable_timing=True)
            event.record()
            return Timestamp(event, time.perf_counter(), waited)

        gpus.simulate_time()
        for backlog, expected in (0, (1, 3, 0)), (2, (1, 1, 2)), (5, (1, 0, 3)):
            gpus.compute(backlog)
            begin = mark(waited=0)
            gpus.sleep(3)
            gpus.compute(1)
            torch.cuda.synchronize()
            self.assertEqual(Span(begin, mark(waited=3), []).times(), expected)


if __name__ == "__main__":
    unittest.main()
