"""`starling doctor --gpu` on method="auto": each check passes, and fails on a GPU with its defect.

gpu_methods_test.py runs the whole command under torchrun.
"""

import contextlib
import getpass
import io
import json
import os
import pathlib
import socket
import unittest
from typing import Any, NamedTuple
from unittest import mock

import gpus

# isort: split
import faulty_gpus
import torch
import torch.distributed as dist
from starling._base.gpu import _kernel_checks
from starling._base.gpu._tile_codec import TileCodec
from starling._cli import _gpu_doctor
from starling._cli.doctor import (
    _auto_checks,
    _kernel_speed,
    _partner,
    _report,
    _site_run,
    _step_speed,
    _sync_timing,
)
from starling._cli.doctor._loopback import Loopback
from starling._loop._outer_state_handle import OuterStateHandle
from starling._loop._prediction import PlannedJob
from workers import device, on

JOB = ["--parameters=1e5", "--step_seconds=100"]


class Ended(NamedTuple):
    code: int
    printed: str
    report: dict[str, Any]

    @property
    def pasted(self) -> str:
        return self.printed[self.printed.index(_report.FIRST_LINE) :]


def doctor(*flags):
    """Runs the command in this process, which must be alone."""
    if dist.is_initialized():
        dist.destroy_process_group()
    with (
        contextlib.redirect_stdout(io.StringIO()) as printed,
        contextlib.redirect_stderr(io.StringIO()),
    ):
        code = _gpu_doctor.main(["--gpu", *flags])
    report = json.loads(pathlib.Path("starling-gpu-report.json").read_text())
    return Ended(code, printed.getvalue(), report)


def verdicts(*names):
    """Runs checks in a job of any size."""
    report = {}
    _auto_checks.check_auto(report, names, device(), log=lambda line: None)
    return [f"{one['status']}: {one['detail']}" for one in report["checks"].values()]


class SoundGpuTest(unittest.TestCase):
    @on(1)
    def test_all_checks_pass_and_the_output_ends_with_the_report(self):
        ended = doctor(*(f"--check={name}" for name in _auto_checks.NAMES))
        self.assertEqual(ended.code, 0, ended.printed)
        self.assertNotIn("methods", ended.report)
        for name in _auto_checks.NAMES:
            self.assertRegex(ended.pasted, rf"\n{name} +ok ")
        self.assertEqual(ended.pasted, ended.report["summary"] + "\n")
        self.assertLess(len(ended.pasted.splitlines()), 20)

    @on(1)
    def test_the_kernels_and_whole_steps_are_timed(self):
        gpus.simulate_time()
        slow_rates = {"_GBIT_PER_SECOND": (0.1, 0.01)}  # The steps then wait for little else.
        with (
            mock.patch.object(_kernel_speed, "_WIDTH", 64),
            mock.patch.multiple(
                _step_speed, _WIDTH=512, _BATCH=(1, 2), _MOST_LAYERS=1, **slow_rates
            ),
            mock.patch.object(torch.cuda, "_sleep", lambda cycles: gpus.compute(cycles / 1e9)),
        ):
            ended = doctor("--speed")
        self.assertEqual(ended.code, 0, ended.printed)
        self.assertNotIn("methods", ended.report)
        self.assertRegex(ended.pasted, r"\nbfloat16 AccumAdamW, over fused AdamW: \d+\.\d\d\n")
        self.assertEqual(len(ended.report["speeds"]), 14)
        steps = [ratio for name, ratio in ended.report["speeds"].items() if "Gbit/s" in name]
        # The difference of two rates is the time on the link, which follows the bits.
        exact, bfloat16, quantized = (steps[3 + kind] - steps[kind] for kind in range(3))
        self.assertAlmostEqual(32 * bfloat16 / exact, 16, delta=0.1)
        self.assertAlmostEqual(32 * quantized / exact, 4.5, delta=0.5)

    @on(1)
    def test_a_kernel_that_differs_from_the_host_is_named_before_any_method(self):
        with mock.patch.object(_kernel_checks, "problem_of", return_value="one differs"):
            ended = doctor()
        self.assertEqual(ended.code, 1)
        self.assertIn("result: FAILED", ended.pasted)
        self.assertIn("kernels: one differs", ended.pasted)

    @on(4)
    def test_four_gpus_change_to_two_workers(self):
        (verdict,) = verdicts("change_from_all_reduce")
        self.assertRegex(verdict, "^ok: .* with 2 workers")
        self.assertEqual(os.environ["LOCAL_WORLD_SIZE"], "4")

    @on(2)
    def test_a_job_on_two_machines_skips_only_the_sites(self):
        os.environ.update(GROUP_RANK=str(dist.get_rank()), LOCAL_WORLD_SIZE="1")
        of_sites, change = verdicts("state_move", "change_from_all_reduce")
        self.assertRegex(of_sites, "^skipped: .*one machine")
        self.assertRegex(change, "^ok: .* with 2 workers")

    @on(1)
    def test_a_run_whose_checks_were_all_skipped_has_not_passed(self):
        with mock.patch("torch.cuda.get_allocator_backend", return_value="cudaMallocAsync"):
            ended = doctor("--check=state_move")
        self.assertEqual(ended.code, 1)
        self.assertRegex(ended.pasted, "state_move +skipped .*allocator")


class FaultyGpuTest(unittest.TestCase):
    @on(1)
    def test_products_that_round_differently_fail_the_command(self):
        with faulty_gpus.ProductsRoundTowardsZero():
            ended = doctor("--check=float32_state")
        self.assertEqual(ended.code, 1)
        self.assertFalse(ended.report["passed"])
        self.assertRegex(
            ended.pasted, r"FAILED\n(.*\n)+float32_state +failed +the outer model diff"
        )

    @on(1)
    def test_a_truncated_bfloat16_fails_only_where_the_state_has_that_type(self):
        with faulty_gpus.Bfloat16IsTruncated():
            wide, *narrow = verdicts("float32_state", "bfloat16_state", "bfloat16_weights")
        self.assertRegex(wide, "^ok")
        for verdict in narrow:
            self.assertRegex(verdict, "^failed: the outer .* differs")

    @on(1)
    def test_weights_that_miss_the_outer_steps_of_the_host(self):
        with faulty_gpus.UploadsAreLost():
            (verdict,) = verdicts("offloaded_state")
        self.assertRegex(verdict, "^failed: the GPU learns")

    @on(1)
    def test_a_message_that_is_sent_before_its_copy_has_ended(self):
        with faulty_gpus.WaitsMissCopiesBehindAKernel():
            idle, busy = verdicts("bfloat16_state", "pinned_messages")
        self.assertRegex(idle, "^ok")
        self.assertRegex(busy, "^failed: the outer model differs")

    @on(1)
    def test_messages_in_pageable_memory(self):
        with faulty_gpus.BytesAreNotPinned():
            (verdict,) = verdicts("pinned_messages")
        self.assertRegex(verdict, "^failed: .*pinned memory")

    @on(1)
    def test_a_move_that_damages_the_state(self):
        with faulty_gpus.DownloadsOfVectorsFlipABit():
            (verdict,) = verdicts("state_move")
        self.assertRegex(verdict, "^failed: the outer model differs")

    @on(1)
    def test_a_state_that_never_moves(self):
        with mock.patch("torch.cuda.max_memory_allocated", return_value=1 << 50):
            (verdict,) = verdicts("state_move")
        self.assertRegex(verdict, "^failed: the state is wrongly on the host")

    @on(1)
    def test_an_average_that_is_biased_or_differs_between_the_sites(self):
        encode = TileCodec.encode

        def encode_double(codec, values, seed):
            return encode(codec, 2 * values, seed)

        with mock.patch.object(TileCodec, "encode", encode_double):
            (biased,) = verdicts("compressed_average")
        self.assertRegex(biased, "^failed: .* from the exact average")
        with faulty_gpus.SumsAreOneUnitOff():
            (unequal,) = verdicts("compressed_average")
        self.assertRegex(unequal, "^failed: it differs from the host's")

    @on(2)
    def test_all_processes_report_that_one_gpu_rounds_differently_after_the_change(self):
        is_faulty = dist.get_rank() == 1
        with faulty_gpus.SumsAreOneUnitOff() if is_faulty else contextlib.nullcontext():
            (verdict,) = verdicts("change_from_all_reduce")
        self.assertRegex(verdict, "^failed: the workers' outer models differ")

    @on(2)
    def test_gpus_that_agree_on_a_wrong_result_after_the_change(self):
        with faulty_gpus.Float64SumsAreTooLarge():
            (verdict,) = verdicts("change_from_all_reduce")
        self.assertRegex(verdict, "^failed: DDP's bits, then .* from the host")


class LostPartnerTest(unittest.TestCase):
    @on(1)
    def test_one_that_never_starts_is_an_error_with_its_output(self):
        with mock.patch.object(_partner, "_MAIN", "raise SystemExit('no torch here')"):
            ended = doctor("--check=float32_state")
        self.assertEqual(ended.code, 1)
        self.assertIn("has ended with code 1\nno torch here", ended.report["error"])

    @on(1)
    def test_one_that_dies_in_a_run_is_an_error(self):
        dies = (
            "import os, torch; torch.optim.AdamW.zero_grad = lambda self: os._exit(7); "
            + _partner._MAIN
        )
        with mock.patch.object(_partner, "_MAIN", dies):
            ended = doctor("--check=float32_state")
        self.assertEqual(ended.code, 1)
        self.assertIn("has ended with code 7", ended.report["error"])


class ReportTest(unittest.TestCase):
    @on(1)
    def test_it_names_no_host_user_or_path(self):
        private = ["node17.lab.example", "/home/ada", "ib0", "GPU-8f2c", os.getcwd()]
        os.environ.update(
            NCCL_COMM_ID="node17.lab.example:1",
            NCCL_TOPO_DUMP_FILE="/home/ada/topology.xml",
            NCCL_SOCKET_IFNAME="ib0",
            HIP_VISIBLE_DEVICES="GPU-8f2c",
            NCCL_P2P_DISABLE="1",
        )
        error = OSError(" ".join([*private, socket.gethostname(), getpass.getuser()]))
        with mock.patch.object(_site_run, "train", side_effect=error):
            ended = doctor("--check=state_move", f"--out={os.getcwd()}/starling-gpu-report.json")
        self.assertEqual(ended.code, 1)
        for word in [*private, socket.gethostname(), getpass.getuser(), " /"]:
            self.assertNotIn(word, ended.pasted)
        self.assertIn("NCCL_COMM_ID=... NCCL_P2P_DISABLE=1", ended.pasted)
        self.assertRegex(
            ended.pasted, r"state_move +running\nerror: OSError in _cli/doctor/\w+.py:\d+"
        )


class PredictionTest(unittest.TestCase):
    @on(1)
    def test_it_times_a_site_with_momentum_row_weights_and_pinned_messages(self):
        time_steps = _sync_timing._time_steps

        def inspecting(optimizer, *arguments):
            with mock.patch.object(torch, "zeros", wraps=torch.zeros) as allocate:
                seconds = time_steps(optimizer, *arguments)
            self.assertTrue(any(call.kwargs.get("pin_memory") for call in allocate.call_args_list))
            state = OuterStateHandle(optimizer)
            self.assertTrue(state.is_on_gpu)
            self.assertTrue(state.outer_momentum().any())
            row_weights = optimizer.state_dict()["starling"]["engine"]["algorithm/row_weights"]
            self.assertGreater(len(row_weights.unique()), 2)
            return seconds

        planned = PlannedJob(1e6, 1, 100, 100, sites=2, site_gpus=1, steps=0)
        with (
            mock.patch.object(_sync_timing, "_time_steps", side_effect=inspecting) as timed,
            contextlib.closing(Loopback()) as loopback,
        ):
            _sync_timing.time_synchronization(loopback, device(), planned, offload=False)
        timed.assert_called_once()

    def test_an_interval_takes_the_shortest_time_of_each_turn_beyond_a_local_step(self):
        quiet = 2 * [3, 1, 1, 1, 1, 1, 1, 6]
        disturbed = [seconds + 9 for seconds in quiet]
        self.assertEqual(_sync_timing.interval_work([*disturbed, *quiet]), 2 * (2 + 5))

    @on(1)
    def test_a_gpu_of_a_ddp_site_also_holds_the_weights_of_its_lane(self):
        def gpu_bytes(site_gpus):
            flags = [f"--parameters={site_gpus}e5", f"--site_gpus={site_gpus}"]
            ended = doctor(*flags, "--step_seconds=1", "--mbit=100")
            self.assertRegex(ended.pasted, f"--site_gpus={site_gpus} .*\nstate on the GPU: ")
            return ended.report["predictions"]["on the GPU"]["gpu_bytes"]

        self.assertEqual(gpu_bytes(8) - gpu_bytes(1), 4e5)

    @on(1)
    def test_it_leaves_out_a_place_without_room(self):
        parameters = 8e6
        gpus.set_capacity(int(16 * parameters))
        ended = doctor(f"--parameters={parameters}", "--step_seconds=1", "--mbit=100")
        self.assertEqual(list(ended.report["predictions"]), ["in host memory"], ended.report)
        ended = doctor("--parameters=1e12", "--step_seconds=1", "--mbit=100")
        self.assertEqual((ended.code, ended.report["predictions"]), (1, {}))

    def test_bad_flags_are_refused(self):
        for flags in ["--check=nothing"], [*JOB, "--mbit=1", "--check=state_move"]:
            with (
                contextlib.redirect_stderr(io.StringIO()) as errors,
                self.assertRaisesRegex(SystemExit, "2"),
            ):
                _gpu_doctor.main(["--gpu", *flags])
            self.assertRegex(errors.getvalue(), "error: .*--check")


if __name__ == "__main__":
    unittest.main()
