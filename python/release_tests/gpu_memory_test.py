"""Peaks in torch's allocator, in requested bytes per parameter, for two workers with fused AdamW.

The model has a million parameters, a quarter of them in one tensor. Buckets and pieces shrink as
if it had a billion. Run this file to print the table of docs/data_parallel_gpus.md.
"""

import contextlib
import functools
import itertools
import os
import tempfile
import unittest
import warnings
from unittest import mock

import gpus  # noqa: F401

# isort: split
import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
import workers
from starling._base import _torch_internals
from starling._base.gpu import _compressors, _device, _peaks, _pieces
from starling._comm import _process_group_communicator, _worker_mesh
from starling._method.engine._model_sync import ModelSync
from starling._model._parameters import checksum
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.utils._python_dispatch import TorchDispatchMode
from workers import on

SCALE, COUNT = 1024, 1 << 20
_device._CHUNK //= SCALE
_compressors._SLAB //= SCALE
_process_group_communicator._PIECE_BYTES //= SCALE
_pieces._ENTRIES = _device._CHUNK
PIECES = 0.25  # A copy of the largest tensor in bfloat16 would take 0.5.
TYPES = torch.float32, torch.bfloat16


class Layer(nn.Module):
    def __init__(self, weight):
        super().__init__()
        self.weight = nn.Parameter(weight)

    def forward(self, before):
        return before + (self.weight * (dist.get_rank() - 0.3)).sum()


class Net(nn.Module):
    def __init__(self, dtype):
        super().__init__()
        shapes = [(2048, 128), *[(256, 256)] * 12]
        self.layers = nn.ModuleList(Layer(torch.randn(shape, dtype=dtype)) for shape in shapes)
        self.cuda()

    def forward(self):
        return functools.reduce(lambda total, layer: layer(total), self.layers, 0)


def requested(which):
    return torch.cuda.memory_stats().get(f"requested_bytes.all.{which}", 0) / COUNT


class Run:
    def __init__(self, method, dtype=torch.float32, **options):
        warnings.simplefilter("ignore")
        os.environ["LOCAL_WORLD_SIZE"] = "1"  # A resume on a graph must keep this number.
        net, settings = Net(dtype), {"train.bucket_mb": 25 / SCALE}
        for module in [*net.layers, net] if "group" in options else ():
            fully_shard(module, mesh=options["group"])
        if method == "DDP" and "group" in options:
            self.model = net
        elif method == "DDP":
            self.model = nn.parallel.DistributedDataParallel(
                net, bucket_cap_mb=25 / SCALE, gradient_as_bucket_view=True
            )
        else:
            settings.update({"mixing.every_steps": 2} if "loco" in method else {})
            method = f"methods/{method}"
            self.model = starling.DataParallel(net, method=method, set=settings, **options)
        self.optimizer = torch.optim.AdamW(net.parameters(), fused=True)

    def train(self, steps):
        for _ in range(steps):
            self.model().backward()
            self.optimizer.step()
            self.optimizer.zero_grad()

    def state(self):
        both = get_state_dict(self.model, self.optimizer)
        return dict(zip(("model_state_dict", "optim_state_dict"), both, strict=True))

    def resume(self, folder):
        dcp.load(state := self.state(), checkpoint_id=folder)
        set_state_dict(self.model, self.optimizer, **state)


class MemoryTest(unittest.TestCase):
    @contextlib.contextmanager
    def within(self, what, peak=None):
        """By default, only pieces may be allocated inside."""
        limit = (peak or requested("current")) + PIECES
        torch.cuda.reset_peak_memory_stats()
        yield
        self.assertLess(requested("peak"), limit, what)

    def check(self, method, dtype, budget, **options):
        name = " ".join([method, str(dtype), *options])
        with self.within(name, budget):
            (run := Run(method, dtype, **options)).train(1)
            after_first_step = requested("current")
            run.train(4)
        if dist.get_rank() == 0:
            print(f"{name}: {requested('peak'):.1f} bytes per parameter", flush=True)
        if method == "DDP":
            return
        self.assertAlmostEqual(requested("current"), after_first_step, delta=0.01)
        with self.within(f"{name}: averaged()"), run.model.averaged():
            run.optimizer.state_dict()
        with self.within(f"{name}: saving"):
            run.optimizer.state_dict()
            dcp.save(run.state(), checkpoint_id=name)
        with self.within(f"{name}: resuming", budget):
            run.resume(name)
            run.train(2)

    def test_only_training_makes_the_peak(self):
        for row, budgets in _peaks.PEAKS.items():
            for dtype, budget in zip(TYPES, budgets, strict=True):
                method, options = row.split()[0], {"offload": True} if "offload" in row else {}
                workers.run(2, functools.partial(self.check, method, dtype, budget, **options))

    def test_compression_adds_temporaries_of_one_tensor(self):
        for budget, options in (8 + 8 + 2, {}), (8 + 1, {"offload": True}):
            arguments = "sparseloco", torch.bfloat16, budget + PIECES
            workers.run(2, functools.partial(self.check, *arguments, **options))

    def test_shards_add_their_share_to_what_fsdp2_needs(self):
        def check(method, dtype, added, **options):
            mesh = init_device_mesh("cuda", (2, 2), mesh_dim_names=("all", "shards"))["shards"]
            self.check(method, dtype, 2.45 * dtype.itemsize + added, group=mesh, **options)

        for dtype in TYPES:
            bucket = 0.3 * dtype.itemsize  # FSDP2 has reduced it, and it is not yet in g.
            for method, added in ("DDP", 0), ("allreduce", bucket), ("diloco", 4), ("gossip", 4):
                workers.run(4, functools.partial(check, method, dtype, added))
            workers.run(4, functools.partial(check, "diloco", dtype, 0, offload=True))

    @on(2)
    def test_all_wrappers_and_optimizers_share_two_groups(self):
        before = len(_torch_internals.process_groups())
        runs = [Run(method) for method in ("diloco", "gossip", "allreduce")]
        while runs:
            for run in runs * 2:
                run.train(1)
            self.assertEqual(len(_torch_internals.process_groups()), before + 2)
            runs.pop(0).model.close()
        self.assertEqual(len(_torch_internals.process_groups()), before)

    @on(3)
    def test_the_first_step_connects_the_neighbours(self):
        for method in "noloco", "sparseloco":
            (run := Run(method)).train(1)
            with mock.patch.object(
                _process_group_communicator.ProcessGroupCommunicator,
                "_await_first_use",
                side_effect=AssertionError,
            ):
                run.train(3)
            self.assertGreater(run.model.bytes_sent, 0)

    @on(2)
    def test_a_state_that_does_not_fit_fails_in_the_first_step_and_names_offload(self):
        run, full = Run("diloco"), torch.OutOfMemoryError("CUDA out of memory.")
        with mock.patch.object(_device, "allocate", side_effect=full):
            with self.assertRaisesRegex(type(full), "^CUDA out of memory.\n.*offload=True"):
                run.train(1)

    def test_a_resume_with_more_workers_needs_no_more_than_training(self):
        def save(method, folder):
            (run := Run(method)).train(4)
            state = requested("peak"), run.optimizer.state_dict()
            torch.save(state, f"{folder}/{dist.get_rank()}.pt")
            dcp.save(run.state(), checkpoint_id=f"{folder}/all")

        def resume(method, folder, distributed):
            run, file = Run(method), f"{folder}/0.pt"
            with self.within((method, distributed), torch.load(file, "cpu")[0]):
                if distributed:
                    run.resume(f"{folder}/all")
                else:
                    run.optimizer.load_state_dict(torch.load(file, "cpu")[1])
                run.train(2)

        for method in "diloco", "gradient_tracking":
            with tempfile.TemporaryDirectory() as folder:
                workers.run(3, functools.partial(save, method, folder))
                for distributed in False, True:
                    workers.run(4, functools.partial(resume, method, folder, distributed))

    @on(2)
    def test_a_mean_is_taken_in_pieces(self):
        wanted = (torch.arange(COUNT // 4) % 101).view(512, -1).T.to("cuda", torch.bfloat16)
        own = wanted + (2 * dist.get_rank() - 1)
        comm = _process_group_communicator.ProcessGroupCommunicator(
            _worker_mesh.WorkerMesh(None, own.device), [], own.device, 60, False, False
        )
        with self.within("mean"):
            comm.mean(own)
        self.assertTrue(own.equal(wanted))
        comm.close(wait=True)

    @on(2)
    def test_a_mean_on_the_host_is_taken_only_if_some_piece_differs(self):
        own = torch.ones(COUNT // 4, device="cpu")
        comm = _process_group_communicator.ProcessGroupCommunicator(
            _worker_mesh.WorkerMesh(None, own.device), [], own.device, 60, False, False
        )
        with mock.patch.object(comm, "_mean", wraps=comm._mean) as whole:
            ModelSync(comm, None).mean([own])
            own[-1] += 2 * dist.get_rank()
            ModelSync(comm, None).mean([own])
        self.assertEqual((whole.call_count, own[-2:].tolist()), (1, [1, 2]))
        comm.close(wait=True)

    @on(1)
    def test_a_checksum_widens_only_pieces(self):
        sizes = []

        class Sums(TorchDispatchMode):  # The referee does not see what a kernel allocates.
            def __torch_dispatch__(self, function, types, arguments, options):
                if options.get("dtype") == torch.float64:
                    sizes.append(arguments[0].numel())
                return function(*arguments, **options)

        with Sums():
            self.assertEqual(checksum(torch.ones(2, 300, 100, device="cuda").mT), 60000)
        self.assertLessEqual(max(sizes), _pieces._ENTRIES)

    @on(1)
    def test_tiles_are_compressed_in_slabs(self):
        top_k = {"fraction": 1 / 512, "chunk": 4096, "fixedCount": True}
        of = {"name": "top_k", "config": {**top_k, "tiles": False, "mean": "SENDERS"}}
        compressors = [
            _compressors.Dct({"tile": 64, "perTile": True, "of": of}, is_batch=False),
            _compressors.TopK({**top_k, "tiles": True, "mean": "ALL"}, is_batch=False),
        ]
        values, stream = torch.randn(1, COUNT // 4, device="cuda"), (1, 2)
        for compressor, rows in itertools.product(compressors, [2048, 64]):
            with self.within((compressor, rows)):
                message = compressor.encode(values, rows, _compressors.Streams(stream, stream))
                compressor.add([(0.5, message)] * 2, rows, stream, values)


if __name__ == "__main__":
    unittest.main(verbosity=2)
