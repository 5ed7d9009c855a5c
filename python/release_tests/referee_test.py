"""Plain PyTorch trains on the referee as on the CPU, and the referee catches mistakes."""

import ctypes
import resource
import signal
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


if __name__ == "__main__":
    unittest.main()
