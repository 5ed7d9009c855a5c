"""Plain PyTorch trains on the referee as on the CPU, and the referee catches mistakes."""

import ctypes
import resource
import signal
import time
import unittest

import gpus

# isort: split
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.fsdp import fully_shard
from workers import assert_same, loss, net, on, run


class RefereeTest(unittest.TestCase):
    @on(2)
    def test_ddp_and_fsdp2_give_the_result_of_the_cpu(self):
        def trained(model, ranks):
            optimizer = torch.optim.AdamW(model.parameters())
            for step in range(3):
                optimizer.zero_grad()
                (sum(loss(model, step, rank) for rank in ranks) / len(ranks)).backward()
                optimizer.step()
            return loss(model, 9, 0).detach()

        wanted = trained(net().cpu(), [0, 1])
        for wrap in nn.parallel.DistributedDataParallel, fully_shard:
            assert_same(trained(wrap(net()), [dist.get_rank()]), wanted)

    @on(1)
    def test_calls_that_the_cpus_kernels_do_not_take_as_they_are(self):
        with torch.autocast("cuda"):
            shares = torch.zeros(2, dtype=torch.float16, device="cuda").softmax(0)
        self.assertEqual((shares.dtype, shares.tolist()), (torch.float32, [0.5, 0.5]))
        values = torch.arange(4, dtype=torch.uint8, device="cuda")
        self.assertEqual([*(values & 1).tolist(), *(values % 3).tolist()], [0, 1, 0, 1, 0, 1, 2, 0])

    @on(2)
    def test_sums_in_16_bits_are_rounded_as_torch_rounds(self):
        random = torch.Generator().manual_seed(0)
        values = torch.randn(2, 999, generator=random) * torch.logspace(-9, 5, 999)
        for dtype in torch.float16, torch.bfloat16:
            own = values[dist.get_rank()].to("cuda", dtype)
            dist.all_reduce(own)
            wanted = values[0].to(dtype) + values[1].to(dtype)
            torch.testing.assert_close(own.cpu(), wanted, rtol=0, atol=0, equal_nan=True)

    @on(2)
    def test_a_race_with_nccl_raises_and_a_wait_of_the_host_is_counted(self):
        values, store = torch.ones(4, device="cuda"), dist.distributed_c10d._get_default_store()
        dist.all_reduce(values)
        if dist.get_rank() == 1:
            store.wait(["has raced"])
        work = dist.all_reduce(values, async_op=True)
        if dist.get_rank() == 0:
            with self.assertRaisesRegex(RuntimeError, "races with a kernel of NCCL"):
                values.add_(1)
            store.set("has raced", "")
        before = gpus.counts()
        work.wait()
        values.add_(1)
        self.assertEqual((gpus.counts() - before)["host_waits"], 0)
        self.assertEqual(values.tolist(), [5] * 4)
        during = gpus.counts() - before
        self.assertEqual((during["host_waits"], during["copied_bytes"]), (1, 16))

    def test_the_host_crashes_when_it_reads_device_memory(self):
        def work():
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            ctypes.string_at(torch.ones(4, device="cuda").data_ptr(), 4)

        with self.assertRaisesRegex(AssertionError, rf"did not end \({-signal.SIGSEGV}\)"):
            run(1, work)


class SimulatedTimeTest(unittest.TestCase):
    @on(1)
    def test_the_host_runs_ahead_of_its_streams_and_spins_while_it_waits(self):
        gpus.simulate_time()
        begin, end = (torch.cuda.Event(enable_timing=True) for _ in range(2))
        begin.record()
        gpus.compute(2)
        end.record()
        with torch.cuda.stream(torch.cuda.Stream()):
            gpus.compute(5)
        gpus.sleep(0.5)
        self.assertEqual((time.perf_counter(), time.thread_time(), end.query()), (0.5, 0, False))
        torch.cuda.current_stream().synchronize()
        self.assertEqual((time.perf_counter(), time.thread_time()), (2, 1.5))
        self.assertEqual(begin.elapsed_time(end), 2000)
        torch.cuda.synchronize()
        self.assertEqual(time.perf_counter(), 5)

    def seconds_of_overlap(self):
        """An all-reduce of 3 seconds begins after 1, and a kernel of 2 seconds follows it."""
        gpus.simulate_time()
        values = torch.ones(300, device="cuda")
        gpus.set_link(values.nbytes / 3)
        gpus.compute(dist.get_rank())
        work = dist.all_reduce(values, async_op=True)
        torch.ones(1, device="cuda").neg_()
        gpus.compute(2)
        work.wait()
        torch.cuda.current_stream().synchronize()
        return round(time.perf_counter(), 2)

    @on(2)
    def test_a_collective_waits_for_its_last_rank_and_the_link_beside_other_kernels(self):
        self.assertEqual(self.seconds_of_overlap(), 4)

    def test_one_queue_and_a_first_launch_keep_a_kernel_behind_it(self):
        for rule in gpus.use_one_queue, gpus.load_kernels_lazily:
            run(2, lambda rule=rule: (rule(), self.assertEqual(self.seconds_of_overlap(), 6)))


class StrictnessTest(unittest.TestCase):
    @on(1)
    def test_a_download_is_complete_only_once_the_host_has_waited_for_its_stream(self):
        pinned = torch.zeros(3, pin_memory=True)
        other = torch.cuda.Stream()
        pinned.copy_(torch.ones(3, device="cuda"), non_blocking=True)
        other.synchronize()
        self.assertTrue(pinned.isnan().all())
        other.wait_stream(torch.cuda.current_stream())
        other.synchronize()
        self.assertEqual(pinned.tolist(), [1, 1, 1])

    def test_the_source_of_an_upload_must_not_change(self):
        def work():
            pinned = torch.zeros(3, pin_memory=True)
            pinned.to("cuda", non_blocking=True)
            pinned.add_(1)
            torch.cuda.synchronize()

        with self.assertRaisesRegex(AssertionError, r"did not end \(70\)"):
            run(1, work)

    @on(2)
    def test_a_graph_runs_only_in_its_replays_and_on_the_addresses_of_its_capture(self):
        values = torch.ones(2, device="cuda")
        dist.all_reduce(values)
        graph = torch.cuda.CUDAGraph()
        with torch.cuda.graph(graph):
            tripled = values.add_(1) * 3
            dist.all_reduce(tripled)
            with self.assertRaisesRegex(RuntimeError, "capturing"):
                values.tolist()
        self.assertEqual(values.tolist(), [2, 2])
        captured, values.data = values.data, torch.zeros(2, device="cuda")
        graph.replay()
        graph.replay()
        self.assertEqual([captured[0], values[0], tripled[0]], [4, 0, 24])

    @on(1)
    def test_a_sum_in_float64_copies_its_input_and_a_division_is_a_product(self):
        values = torch.arange(1024.0)
        on_gpu = values.cuda()
        torch.cuda.reset_peak_memory_stats()
        self.assertEqual(on_gpu.sum(dtype=torch.float64), values.sum())
        self.assertGreaterEqual(torch.cuda.max_memory_allocated(), 3 * values.nbytes)
        self.assertFalse((on_gpu / 3).cpu().equal(values / 3))
        self.assertTrue((on_gpu / 3).cpu().equal(values * (1 / 3)))


if __name__ == "__main__":
    unittest.main()
