"""What a synchronization asks of a GPU, and where method="auto" keeps its outer state."""

import contextlib
import functools
import io
import json
import pathlib
import re
import sys
import unittest
import warnings
from unittest import mock

import gpus

# isort: split
import apis
import site_jobs
import starling
import torch
import torch.distributed as dist
import workers
from fake_times import pretend
from full_gpus import MEGABYTE, allocate, save_alone_beside_full_caches
from starling._base.gpu import _compressors, _device
from starling._cli import _gpu_doctor
from starling._cli.doctor._loopback import steps_without_average
from starling._method.engine._session import Session
from sync_counts import Setup, count, gpt2, tiny_llama
from torch import nn

STEPS = 14


class CountsTest(unittest.TestCase):
    def test_a_model_of_a_billion_parameters_takes_few_launches_and_no_blocking_copies(self):
        counts = count(Setup(tiny_llama(), interval=1, first_step=9))
        self.assertLess(counts["operations"], 6000)
        self.assertLess(counts["host_waits"], 10)
        self.assertLess(counts["awaited_bytes"], 0.1)
        self.assertLess(counts["held_bytes"], 13)

    def test_a_turn_in_every_step_waits_once_and_takes_few_launches(self):
        for options in {}, {"gpus": 2}:
            counts = count(Setup(gpt2(), interval=16, has_adam=True, first_step=32, **options))
            self.assertLessEqual(counts["host_waits"], 16 + 1)  # One check looks for edits.
            self.assertLess(counts["operations"], 16 * (76 if options else 64))

    def test_the_host_gets_only_messages_also_of_sharded_bfloat16_weights(self):
        options = {"gpus": 2, "is_sharded": True, "dtype": torch.bfloat16, "has_adam": True}
        counts = count(Setup(4 * [(1024, 128)], interval=2, **options))
        self.assertLess(counts["copied_bytes"], 0.55)  # half of three messages with 2.25 bits

    def test_more_tensors_add_no_launches_and_replicas_hold_the_state_once(self):
        def counted(tensors):
            shapes = tensors * [(768 // tensors, 61)]
            options = {"offload": False, "has_adam": True, "first_step": 8}
            return count(Setup(shapes, "methods/slow_link", 1, gpus=2, **options))

        few, many = counted(2), counted(24)
        for name in "host_waits", "nccl_kernels":
            self.assertEqual(many[name], few[name])
        self.assertLess(many["operations"], 1.5 * few["operations"])
        self.assertLess(many["held_bytes"], 0.65 * 13)


def ragged_net(dtype=torch.float32):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(5, 97), nn.Tanh(), nn.Linear(97, 91), nn.Linear(91, 3))
    return model.to("cuda", dtype)


def limit_memory(free_bytes):
    total = torch.cuda.mem_get_info()[1]
    torch.cuda.set_per_process_memory_fraction((torch.cuda.memory_reserved() + free_bytes) / total)


@contextlib.contextmanager
def recording_places():
    """Yields a list that says for each step whether the state was on the GPU."""
    places = []
    place_state = Session.place_state

    def recording(session, has_trained):
        place_state(session, has_trained)
        places.append(session.is_state_on_gpu())

    with mock.patch.object(Session, "place_state", recording):
        yield places


def site(folder, dtype=torch.float32, during=lambda step: None, **options):
    """Returns where the state was after each step, the own weights and the average."""
    _compressors._SLAB = 4096
    pretend(exchange_steps=0.1)
    settings = {"mixing.every_steps": 8, "algorithm.config.delay": 2, "min_workers": 2}
    model = starling.DataParallel(
        ragged_net(dtype), method="auto", site=folder, set=settings, **options
    )
    optimizer = apis.adamw(model)
    with recording_places() as places, warnings.catch_warnings():
        warnings.filterwarnings("error", ".*models differ")
        for step in steps_without_average(model, 2 * STEPS):
            during(step)
            workers.loss(model, step, model.worker).backward()
            optimizer.step()
            optimizer.zero_grad()
    own = workers.flat(model).cpu()
    model.average()
    return places, own, workers.flat(model).cpu()


def two_sites(first, second, processes=1):
    with site_jobs.sites(2) as sites:
        for number, options in enumerate([first, second]):
            work = functools.partial(site, sites.folder(number), **options)
            sites.start(str(number), 1 if number else processes, work)
        return [sites.results(str(number))[0] for number in range(2)]


class PlacementTest(unittest.TestCase):
    def test_the_gpu_and_the_host_give_the_same_bits_also_if_sites_differ(self):
        for dtype, processes in (torch.float32, 1), (torch.bfloat16, 2):
            on_host = {"offload": True, "dtype": dtype}
            expected = two_sites(on_host, on_host, processes)
            found = two_sites({"dtype": dtype}, on_host, processes)
            self.assertEqual(found[0][0], 3 * [False] + (2 * STEPS - 3) * [True])
            self.assertFalse(any(found[1][0]))
            for (_, *weights), (_, *wanted) in zip(found, expected, strict=True):
                torch.testing.assert_close(weights, wanted, rtol=0, atol=0)
            workers.assert_same(found[0][2], found[1][2], 0)

    def test_the_state_leaves_a_gpu_that_has_no_room_or_loses_it(self):
        def has_no_room(step):
            if step == 2:
                limit_memory(20 * MEGABYTE)
                allocate(20 * MEGABYTE)

        def grows(step):
            if step == STEPS:
                limit_memory(20 * MEGABYTE)
                allocate(20 * MEGABYTE)

        never, for_a_while = two_sites({"during": has_no_room}, {"during": grows})
        self.assertFalse(any(never[0]))
        self.assertEqual(for_a_while[0][STEPS - 1 : STEPS + 2], [True, True, False])
        workers.assert_same(never[2], for_a_while[2], 0)

    def test_cached_blocks_of_earlier_batches_leave_the_state_on_the_gpu(self):
        def lengths_vary(step):
            allocate([12, 14, 12, 18, 24, 12, 56, 30][step % 8] * MEGABYTE)
            if step == 7:
                gpus.set_capacity(torch.cuda.memory_reserved())

        found, _ = two_sites({"during": lengths_vary}, {"offload": True})
        self.assertEqual(found[0], 3 * [False] + (2 * STEPS - 3) * [True])

    def test_every_rank_reports_its_moves(self):
        def rank_1_grows(step):
            if step == 0:
                sys.stderr = open(f"rank{dist.get_rank()}.txt", "w")  # noqa: SIM115
            if step == STEPS and dist.get_rank() == 1:
                limit_memory(40 * MEGABYTE)
                allocate(40 * MEGABYTE)
            if step == 2 * STEPS - 1:
                said = pathlib.Path(sys.stderr.name).read_text()
                moves = re.findall(r"rank (.) has moved .* MB to (the GPU|host memory)", said)
                expected = [[("0", "the GPU")], [("1", "the GPU"), ("1", "host memory")]]
                self.assertEqual(moves, expected[dist.get_rank()])

        found, other = two_sites({"during": rank_1_grows}, {"offload": True}, processes=2)
        workers.assert_same(found[2], other[2], 0)

    def test_the_state_stays_on_the_host_under_an_allocator_without_statistics(self):
        def has_other_allocator(step):
            if step == 0:
                torch.cuda.get_allocator_backend = lambda: "cudaMallocAsync"

        found, _ = two_sites({"during": has_other_allocator}, {"offload": True})
        self.assertFalse(any(found[0]))

    def test_a_failed_allocation_moves_the_state_or_keeps_it_on_the_host(self):
        def script_fails(step):
            if step == STEPS:
                with contextlib.redirect_stderr(io.StringIO()) as errors:
                    with self.assertRaises(torch.OutOfMemoryError):
                        torch.empty(1 << 50, dtype=torch.uint8, device="cuda")
                self.assertIn("pass offload=True", errors.getvalue())

        def starling_fails(step):
            if step == 0:
                failures = [mock.DEFAULT] * 4 + [torch.OutOfMemoryError()]
                mock.patch.object(
                    _device, "allocate", wraps=_device.allocate, side_effect=failures
                ).start()

        moved, stayed = two_sites({"during": script_fails}, {"during": starling_fails})
        self.assertEqual(moved[0][STEPS - 1 : STEPS + 2], [True, True, False])
        self.assertFalse(any(stayed[0]))
        workers.assert_same(moved[2], stayed[2], 0)

    def test_a_site_on_the_host_notices_another_anchor_on_a_gpu(self):
        def corrupts(step):
            if step == 0:
                sum_words = _device._OPERATIONS["sum_words"]

                def flips_a_bit_first(numbers, anchor, total):
                    anchor.view(torch.int32)[7] ^= 1
                    sum_words(numbers, anchor, total)

                _device._OPERATIONS["sum_words"] = flips_a_bit_first

        with self.assertRaisesRegex(AssertionError, "models differ"):
            two_sites({"during": corrupts}, {"offload": True})


def site_that_saves(folder, saves, **options):
    """Returns where the state was at the end, and the averages after the save and at the end."""
    pretend(exchange_steps=0.1)
    settings = {"mixing.every_steps": 2, "min_workers": 2}
    model = starling.DataParallel(ragged_net(), method="auto", site=folder, set=settings, **options)
    optimizer = apis.adamw(model)
    with recording_places() as places:
        for step in model.steps(STEPS + 4):
            workers.loss(model, step, model.worker).backward()
            optimizer.step()
            optimizer.zero_grad()
            if saves and step == STEPS - 1:
                save_alone_beside_full_caches(optimizer, "barrier")
            if step == STEPS - 1:
                with model.averaged():
                    evaluated = workers.flat(model).cpu()
    model.average()
    return places[-1], torch.stack([evaluated, workers.flat(model).cpu()])


class LoneSaveTest(unittest.TestCase):
    def test_rank_0_saves_while_the_other_waits_in_a_barrier_and_the_state_returns(self):
        def train(saves, **options):
            with site_jobs.sites(2) as sites:
                first = functools.partial(site_that_saves, sites.folder(0), saves, **options)
                sites.start("0", 2, first)
                sites.start("1", 1, functools.partial(site_that_saves, sites.folder(1), False))
                return sites.results("0")

        expected = train(saves=False)[0][1]
        for options in {}, {"offload": False}:
            for is_on_gpu, average in train(saves=True, **options):
                self.assertTrue(is_on_gpu)
                workers.assert_same(average, expected, 0)

    @workers.on(4)
    def test_it_does_so_in_one_job_whose_state_stays_on_the_gpus(self):
        group, _ = dist.new_subgroups(2)
        delayed = {"mixing.every_steps": 4, "algorithm.config.delay": 2}
        for method, settings in ("slow_link", {}), ("low_bandwidth", {}), ("diloco", delayed):
            model = starling.DataParallel(
                ragged_net(), method=f"methods/{method}", group=group, set=settings
            )
            optimizer = apis.adamw(model)
            workers.train(model, optimizer, range(8))
            torch.cuda.synchronize()
            save_alone_beside_full_caches(optimizer, method)
            workers.train(model, optimizer, range(8, 12))
            model.average()
            self.assertTrue(workers.flat(model).isfinite().all())
            model.close()
            torch.cuda.empty_cache()


class DoctorTest(unittest.TestCase):
    @workers.on(1)
    def test_it_predicts_the_interval_from_a_timed_synchronization(self):
        dist.destroy_process_group()
        job = ["--gpu", "--parameters=1e5", "--step_seconds=100"]
        intervals = []
        for mbit in 100, 0.00004:
            with contextlib.redirect_stdout(io.StringIO()) as printed:
                self.assertEqual(_gpu_doctor.main([*job, f"--mbit={mbit}"]), 0)
            self.assertIn("expected speed-up", printed.getvalue())
            report = json.loads(pathlib.Path("starling-gpu-report.json").read_text())
            on_gpu, on_host = report["predictions"].values()
            self.assertGreater(on_gpu["gpu_bytes"], 16e5)
            self.assertEqual(on_host["gpu_bytes"], 0)
            intervals.append(on_gpu["interval"])
        self.assertEqual(intervals[0], 2)
        self.assertGreater(intervals[1], 15)


if __name__ == "__main__":
    unittest.main()
