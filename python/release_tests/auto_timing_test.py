"""What method="auto" measures, on a fake clock and a link of known delay, and what it says."""

import types
import unittest
from unittest import mock

import apis  # noqa: F401 (It finds `workers`.)
import starling
import torch
from starling import _engine
from starling._auto import _report, _spans, _timing, _timing_report, _window
from starling._auto._choice import Job, LocalSteps, Measurement
from starling._auto._worker_times import WorkerTimes
from starling._base.gpu import _instants
from starling._base.gpu._tile_codec import TileCodec
from starling._comm._accounting import totals
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._method.engine._session import Session
from starling._method.engine._stepper import Stepper
from torch import nn
from workers import on

PASSES_MS = 90
UPDATE_MS = 10
ENCODING_MS = 7
DECODING_MS = 4
ROUND_TRIP_MS = 30
MS_PER_MB = 200_000


class FakeMachine:
    """A clock that only the known costs advance. The engine and its exchanges are real."""

    def __init__(self):
        self.wall_ms = 0.0
        self._mb_in_flight = {}  # by session
        clock = types.SimpleNamespace(perf_counter=lambda: self.wall_ms / 1e3)
        for module in _instants, _spans, _timing, _window:
            mock.patch.object(module, "time", clock).start()
        mock.patch.object(_window.TimingWindow, "_contention_seconds", return_value=0).start()
        self._wrap(Stepper, "mark_bucket_ready", self._update)
        self._wrap(Session, "measure_rows", self._encode)
        self._wrap(Stepper, "_end_in_engine", self._end_step)
        self._wrap(Session, "await_exchange", self._await_exchange)
        self._wrap(ProcessGroupCommunicator, "sum", self._sum)

    @staticmethod
    def _wrap(owner, name, around):
        real = getattr(owner, name)
        mock.patch.object(owner, name, lambda *args: around(real, *args)).start()

    def compute(self, ms):
        self.wall_ms += ms

    def _update(self, real, stepper):
        real(stepper)
        self.compute(UPDATE_MS / len(stepper.session.facts.bucket_ends))

    def _encode(self, real, session):
        real(session)
        if session.engine.mixes():
            self.compute(ENCODING_MS)

    def _end_step(self, real, stepper):
        session = stepper.session
        earlier_bytes = session.bytes_sent
        real(stepper)
        if session.engine.mixes():
            self._mb_in_flight[session] = (session.bytes_sent - earlier_bytes) / 1e6

    def _await_exchange(self, real, session):
        real(session)
        if mb := self._mb_in_flight.pop(session, 0):
            with totals.waiting():
                self.wall_ms += ROUND_TRIP_MS + mb * MS_PER_MB
            self.compute(DECODING_MS)

    def _sum(self, real, comm, values):
        self.wall_ms += ROUND_TRIP_MS
        return real(comm, values)


def measured_jobs(optimizers, steps=8, **settings):
    """Returns the times from which each optimizer has chosen, or has reviewed its choice."""
    machine = FakeMachine()
    net = nn.Sequential(nn.Linear(256, 64, bias=False), nn.Linear(64, 256, bias=False))
    model = starling.DataParallel(net, method="auto", set=settings, group="process")
    inners = [
        torch.optim.SGD(part.parameters(), 0.01) for part in (net if optimizers > 1 else [net])
    ]
    with mock.patch.object(Job, "of", wraps=Job.of) as of_decision:
        with mock.patch.object(_report, "describe", return_value=[]):
            for _ in range(steps):
                machine.compute(PASSES_MS)
                model(torch.randn(2, 256)).sum().backward()
                for inner in inners:
                    inner.step()
                    inner.zero_grad()
    return [Job.of(call.args[0]) for call in of_decision.call_args_list]


def message_bytes(rows, columns):
    """Returns those of a fragment."""
    return TileCodec(2, _engine.FlatTensors([[rows, columns]])).message_bytes


class MeasurementTest(unittest.TestCase):
    def check(self, job, step_ms, compression_ms, exchange_bytes):
        self.assertAlmostEqual(job.times.step_ms[0], step_ms)
        self.assertAlmostEqual(job.recipe.compression_ms + job.recipe.turn_ms, compression_ms)
        self.assertAlmostEqual(job.times.latency_ms, ROUND_TRIP_MS)
        self.assertAlmostEqual(job.times.ms_per_mb, MS_PER_MB, places=3)
        self.assertEqual(round(job.recipe.exchange_mb * 1e6), exchange_bytes)

    @on(2)
    def test_each_cost_is_booked_as_what_it_is(self):
        (job,) = measured_jobs(optimizers=1)
        exchange_bytes = 4 * message_bytes(16, 256) + 8 * message_bytes(32, 64)
        self.check(job, PASSES_MS + UPDATE_MS, ENCODING_MS + DECODING_MS, exchange_bytes)

    @on(2)
    def test_the_optimizers_of_a_model_count_together(self):
        jobs = measured_jobs(optimizers=2)
        self.assertEqual(len(jobs), 2)
        exchange_bytes = 4 * message_bytes(16, 256) + 16 * message_bytes(16, 64)
        for job in jobs:
            self.check(
                job, PASSES_MS + 2 * UPDATE_MS, 2 * (ENCODING_MS + DECODING_MS), exchange_bytes
            )

    @on(2)
    def test_a_turn_in_every_step_counts_neither_the_update_nor_the_correction_twice(self):
        timetable = {"mixing.every_steps": 4, "algorithm.config.delay": 1}
        probed, reviewed = measured_jobs(optimizers=1, steps=40, **timetable)
        for job, turn_ms in (probed, ENCODING_MS + DECODING_MS), (reviewed, ENCODING_MS):
            hidden = job.with_times(step_ms=[100, 100], latency_ms=0, ms_per_mb=0)
            self.assertAlmostEqual(hidden.choose().goodput, 100 / (100 + turn_ms))


class ReportTest(unittest.TestCase):
    def test_a_report_fits_the_numbers_of_a_turn(self):
        times = WorkerTimes(100, 100, 3, 4, 5, 1, 7, 8)
        report = _timing_report.TimingReport(times, evaluation_ms=9, lead_ms=10, waiting_ms=11)
        layout = _timing_report.ReportFormat(at_site=True)
        self.assertEqual(layout.of_members({1: layout.to_numbers(report)}), {1: report})

    def test_a_goodput_that_does_not_hold_is_corrected_ever_more_rarely(self):
        printer = _report.ChoicePrinter(mock.Mock())
        steady = reference_job(step_ms=[100, 100], latency_ms=10, ms_per_mb=400, exchange_mb=0.1)
        jittery = steady.with_times(jitter_ms=20)

        def running(job):
            return job.predict(4, 1, 2 * [_engine.IDLE_PERIOD])

        with mock.patch.object(_report, "describe", return_value=[]) as describe:
            printer.tell(steady, running(steady), [0, 1])
            counts = []
            for job in 5 * [steady] + [jittery] + 2 * [steady] + 9 * [jittery] + 9 * [steady]:
                printer.correct(job, running(job), [0, 1])
                counts.append(describe.call_count)
        self.assertEqual([counts.index(count) for count in (1, 2, 3)], [0, 9, 20])


def reference_job(**changes):
    """Two sites with 1 B parameters, steps of 3 s and a link of 500 Mbit/s."""
    times = Measurement([3000, 3000], [True, True], [0, 1], 100, ms_per_mb=16, model_mb=4000)
    job = Job(times, LocalSteps(fragments=16, exchange_mb=130))
    of_times = {name: changes.pop(name) for name in vars(times) if name in changes}
    return job.with_times(**of_times).with_recipe(**changes)


class MessageTest(unittest.TestCase):
    def test_it_names_what_limits_the_speedup(self):
        for changes, words in [
            ({"compression_ms": 20_000}, "limited by the time of compression"),
            ({"ms_per_mb": 800}, "limited by the link's bandwidth"),
            ({"latency_ms": 30_000}, "limited by the link's round trip"),
            ({"step_ms": [3000, 9000]}, "limited by a slower worker"),
            ({"interval": 64}, "limited by the interval in set="),
            ({"ms_per_mb": 800, "run_steps": 160}, "No setting pays"),
            ({"ms_per_mb": 800}, "A further site will not pay"),
            ({"ms_per_mb": 0.5}, "Plain all-reduce would be about as fast"),
            ({"step_ms": 17 * [9], "may_idle": 17 * [False], "node": [*range(17)]}, "extrapolated"),
        ]:
            self.assertIn(words, " ".join(_report.describe_speedup(reference_job(**changes))))
        expected, spread = _report.describe_speedup(reference_job())
        self.assertRegex(expected, r"alone is 1\.78\.$")
        self.assertRegex(spread, r"between 1\.47 and 2\.00, if the learning rate suits")


if __name__ == "__main__":
    unittest.main()
