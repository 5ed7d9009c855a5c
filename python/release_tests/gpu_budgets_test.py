"""What a step asks of the GPU for a model of 1.1 B parameters, with TinyLlama's shapes.

Each width is a sixteenth of the real one, and buckets and chunks shrink likewise. So the numbers of
operations are the real ones, and bytes count in models. All is beyond one GPU with plain AdamW.
Run this file to print the counts.
"""

import unittest

import gpus

# isort: split
import starling
import torch
import torch.distributed as dist
from starling._base.gpu import _compressors, _device
from starling._comm import _process_group_communicator
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import on

SCALE = 256
LAYER = [
    (128, 128),
    (16, 128),
    (16, 128),
    (128, 128),
    (352, 128),
    (352, 128),
    (128, 352),
    (8,),
    (8,),
]
_device._CHUNK //= SCALE
_compressors._SLAB //= SCALE
_process_group_communicator._PIECE_BYTES //= SCALE
# Those of release 0f58983e: 2,155 operations, and 79 GB of traffic for a model of 4.4 GB.
RELEASED_GOSSIP = {"operations": 2155, "device_bytes": 18}


class Net(nn.Module):
    def __init__(self, dtype=torch.float32):
        super().__init__()
        shapes = [(2000, 128), *LAYER * 22, (8,), (2000, 128)]
        self.tensors = nn.ParameterList(torch.randn(shape, dtype=dtype) for shape in shapes)
        self.register_buffer("frequencies", torch.ones(2), persistent=False)
        self.cuda()

    def forward(self):
        return torch.cat([tensor.flatten() for tensor in self.tensors]).square().sum()


def adamw(model):
    """Returns it with the list of its steps."""
    optimizer, calls = torch.optim.AdamW(model.parameters()), []
    step = optimizer.step
    optimizer.step = lambda: (calls.append(1), step())
    return optimizer, calls


def counts(model, optimizer, steps, calls=()):
    """Returns the counts of each step."""
    rows, size = [], sum(parameter.nbytes for parameter in model.parameters())
    for _ in range(steps):
        before, called = gpus.counts(), len(calls)
        optimizer.zero_grad()
        model().backward()
        optimizer.step()
        row = gpus.counts() - before
        row.update(updates=len(calls) - called)
        for key in "device_bytes", "copied_bytes":
            row[key] /= size
        rows.append(row)
    return rows


class BudgetsTest(unittest.TestCase):
    def beyond(self, name, rows, alone):
        for row in rows:
            row.subtract(
                {key: alone[key] for key in ("operations", "device_bytes", "nccl_kernels")}
            )
        if dist.get_rank() == 0:
            print(f"{name}: {', '.join(f'{v:.5g} {k}' for k, v in sorted(rows[-1].items()))}")
        return rows

    def alone(self, model=None):
        model = model or Net()
        return counts(model, adamw(model)[0], 2)[-1]

    def method(self, name, steps, api="DataParallel", model=None, **options):
        model = model or Net()
        optimizer, calls = adamw(model)
        options = {"set": {"train.bucket_mb": 25 / SCALE, **options.pop("set", {})}, **options}
        if api == "DataParallel":
            model = closed = starling.DataParallel(model, method=f"methods/{name}", **options)
        else:
            optimizer = closed = starling.Optimizer(model, f"methods/{name}", optimizer, **options)
        rows = counts(model, optimizer, steps, calls)
        closed.close()
        return rows

    @on(2)
    def test_allreduce_waits_no_more_and_moves_little_more_than_ddp(self):
        alone = self.alone()
        ddp = nn.parallel.DistributedDataParallel(Net(), bucket_cap_mb=25 / SCALE)
        (*_, of_ddp) = self.beyond("DDP", counts(ddp, adamw(ddp)[0], 3), alone)
        # After the steps 1, 2, 4 and 8 the workers compare their weights, and under DDP they wait.
        for api, first in ("DataParallel", 4), ("Optimizer", 1):
            for row in self.beyond("allreduce", self.method("allreduce", 7, api), alone)[first:]:
                of_logger = of_ddp["host_waits"] if api == "DataParallel" else 0
                self.assertEqual(row["host_waits"], of_logger)
                self.assertLess(row["device_bytes"], 1.25 * of_ddp["device_bytes"])

    @on(2)
    def test_a_quantized_step_sweeps_its_buckets_at_most_four_times_more_than_ddp(self):
        alone = self.alone()
        ddp = nn.parallel.DistributedDataParallel(Net(), bucket_cap_mb=25 / SCALE)
        (*_, of_ddp) = self.beyond("DDP", counts(ddp, adamw(ddp)[0], 3), alone)
        (*_, row) = self.beyond("quantized", self.method("quantized_allreduce", 6), alone)
        self.assertLess(row["device_bytes"] - of_ddp["device_bytes"], 4)

    @on(1)
    def test_accum_adamw_is_one_operation_without_a_temporary(self):
        for dtype in torch.float32, torch.bfloat16:
            model = Net(dtype)
            optimizer = starling.AccumAdamW(model.parameters(), window=2)
            counts(model, optimizer, 2)
            torch.cuda.reset_peak_memory_stats()
            before = gpus.counts()
            optimizer.step()
            optimizer.step()
            self.assertEqual((gpus.counts() - before)["operations"], 2)
            self.assertEqual((gpus.counts() - before)["host_waits"], 0)
            self.assertEqual(torch.cuda.max_memory_allocated(), torch.cuda.memory_allocated())

    def assert_local_steps_are_free(self, name, alone, **options):
        rows = self.method("diloco", 4, set={"mixing.every_steps": 3}, **options)
        self.beyond(f"diloco, outer step{name}", rows[2:3], alone)
        for row in self.beyond(f"diloco, local step{name}", rows[1::2], alone):
            self.assertEqual((row["updates"], row["operations"], row["device_bytes"]), (1, 0, 0))

    @on(2)
    def test_a_local_step_is_that_of_the_torch_optimizer(self):
        alone = self.alone()
        self.assert_local_steps_are_free("", alone)
        self.assert_local_steps_are_free("", alone, api="Optimizer")
        half = torch.bfloat16
        self.assert_local_steps_are_free(", bfloat16", self.alone(Net(half)), model=Net(half))

    @on(2)
    def test_a_local_step_on_shards_is_that_of_fsdp2(self):
        mesh = init_device_mesh("cuda", (2, 1), mesh_dim_names=("workers", "shards"))["shards"]
        alone = self.alone(fully_shard(Net(), mesh=mesh))
        model = fully_shard(Net(), mesh=mesh)
        self.assert_local_steps_are_free(", FSDP2", alone, model=model, group=mesh)

    @on(4)
    def test_gossip_on_a_ring(self):
        for row in self.beyond("gossip", self.method("gossip", 4), self.alone())[1:]:
            for key, released in RELEASED_GOSSIP.items():
                self.assertLess(row[key], released / 2)

    @on(2)
    def test_compressors_copy_nothing_to_the_host(self):
        alone = self.alone()
        for name in "demo", "sparseloco":
            rows = self.method(name, 2, set={"mixing.every_steps": 1})
            (_, row) = self.beyond(name, rows, alone)
            self.assertEqual((row["copied_bytes"], row["host_waits"]), (0, 0))


if __name__ == "__main__":
    unittest.main()
