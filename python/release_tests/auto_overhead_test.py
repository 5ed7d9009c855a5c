"""On a CPU, method="auto" compares with the steps that the script would make without Starling."""

import os
import pathlib
import re
import threading
import time
import types
import unittest
from unittest import mock

import apis  # noqa: F401 (It finds `workers`.)
import starling
import torch
from fake_times import pretend_probes
from staged_jobs import on_nodes_of, printed
from starling._auto import _spans, _timing, _window
from starling._auto._choice import Job
from starling._base import _torch_internals
from starling._base.gpu import _instants
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._ddp._wait_meter import WaitMeter
from starling._loop._tuner import AllReduceTuner
from starling._method.engine._session import Session
from starling._method.engine._stepper import Stepper
from starling._method.lanes._executor import THREAD_NAME
from starling._model import _script_time
from starling._model._background_thread_clock import BackgroundThreadClock
from torch import nn
from workers import on

PASSES_MS = 90
UPDATE_MS = 10


class FakeCore:
    """A core whose time only the known costs advance. The training and its traffic are real."""

    def __init__(self):
        self.wall = self.without_core = self.of_other_threads = self.of_loader = 0.0
        clock = types.SimpleNamespace(
            perf_counter=lambda: self.wall,
            process_time=lambda: self.of_other_threads,
            thread_time=lambda: 0,
        )
        for module in _instants, _script_time, _spans, _timing, _window:
            mock.patch.object(module, "time", clock).start()
        self.read_core_waits = mock.Mock(side_effect=lambda: self.without_core)
        mock.patch.object(_script_time._CoreWaits, "seconds", self.read_core_waits).start()
        mock.patch.object(BackgroundThreadClock, "seconds", lambda _: self.of_loader).start()
        torch.set_num_threads(1)

    def run(self, ms):
        self.wall += ms / 1e3

    def lose_core(self, ms, to_own_thread):
        self.run(ms)
        self.without_core += ms / 1e3
        self.of_other_threads += to_own_thread * ms / 1e3

    def lose_core_to_loader(self, ms):
        self.lose_core(ms, to_own_thread=True)
        self.of_loader += ms / 1e3

    def charge(self, owner, name, ms):
        real = getattr(owner, name)

        def slower(*arguments):
            self.run(ms)
            return real(*arguments)

        mock.patch.object(owner, name, slower).start()


def messages_of(core, steps, in_passes=lambda step: None, **options):
    """Returns what the first process has printed, or nothing in another."""
    model = starling.DataParallel(nn.Linear(256, 256, bias=False), method="auto", **options)
    optimizer = torch.optim.SGD(model.parameters(), 0.01)
    optimizer.register_step_pre_hook(lambda *_: core.run(UPDATE_MS))
    with printed() as text:
        for step in range(steps):
            core.run(PASSES_MS)
            in_passes(step)
            model(torch.randn(2, 256)).sum().backward()
            optimizer.step()
            optimizer.zero_grad()
    return text.getvalue().splitlines()


def goodputs(messages):
    numbers = re.findall(r"expected goodput of (\d\.\d+)", " ".join(messages))
    return [*map(float, numbers)]


def wait_for_each_mean(core, ms):
    core.charge(ProcessGroupCommunicator, "wait_for_step", ms)


def work_for_each_bucket(core, ms):
    core.charge(ProcessGroupCommunicator, "start_step_sum", ms)


class ExactStageTest(unittest.TestCase):
    @on(2)
    def test_the_goodput_counts_starlings_code_and_its_threads(self):
        core = FakeCore()
        work_for_each_bucket(core, 15)
        messages = messages_of(core, 8, lambda _: core.lose_core(10, to_own_thread=True))
        self.assertEqual(goodputs(messages), [100 / 125])

    @on(2)
    def test_the_goodput_counts_ddps_copies_into_and_out_of_its_buckets(self):
        core = FakeCore()
        time_reducer = WaitMeter.time_reducer

        def with_slow_copies(meter):  # DDP queues its own callback at this point.
            time_reducer(meter)
            _torch_internals.after_backward(lambda: core.run(12.5))

        with mock.patch.object(WaitMeter, "time_reducer", with_slow_copies):
            messages = messages_of(core, 8, lambda _: core.run(12.5))
        self.assertEqual(goodputs(messages), [100 / 125])

    @on(2)
    def test_the_time_of_the_first_choice_is_no_part_of_a_step(self):
        core = FakeCore()
        core.charge(AllReduceTuner, "_gather_times", 25)
        self.assertEqual(goodputs(messages_of(core, 8)), [1])

    @on(2)
    def test_a_lone_worker_would_also_lose_its_core_to_other_processes(self):
        core = FakeCore()
        messages = messages_of(core, 8, lambda _: core.lose_core(25, to_own_thread=False))
        self.assertEqual(goodputs(messages), [1])

    @on(2)
    def test_a_lone_worker_would_also_lose_its_core_to_its_loader(self):
        core = FakeCore()

        def in_passes(_):
            core.lose_core_to_loader(50)
            core.lose_core(50, to_own_thread=True)

        self.assertEqual(goodputs(messages_of(core, 8, in_passes)), [150 / 200])

    @on(2)
    def test_the_goodput_counts_the_wait_for_a_slower_process(self):
        core = FakeCore()
        if torch.distributed.get_rank() == 0:
            wait_for_each_mean(core, 100)
            messages = messages_of(core, 8)
        else:
            messages = messages_of(core, 8, lambda _: core.run(100))
        self.assertEqual(goodputs(messages), [0.67])

    @on(2)
    def test_a_goodput_that_does_not_hold_is_corrected(self):
        on_nodes_of(1)
        core = FakeCore()
        messages = messages_of(core, 100, lambda step: core.lose_core(25 * (step > 8), True))
        self.assertEqual(goodputs(messages), [1, 0.8])

    @on(2)
    def test_on_one_machine_it_stops_measuring_once_it_has_chosen(self):
        core = FakeCore()
        readings = []
        messages_of(core, 16, lambda _: readings.append(core.read_core_waits.call_count))
        self.assertGreater(readings[10], 0)
        self.assertEqual(readings[-1], readings[10])

    def first_message(self, wait_ms, work_ms):
        on_nodes_of(1)
        core = FakeCore()
        work_for_each_bucket(core, work_ms)
        wait_for_each_mean(core, wait_ms)
        pretend_probes(wait_ms)
        return messages_of(core, 8)[0]

    @on(2)
    def test_a_short_wait_alone_keeps_it_exact(self):
        self.assertIn("No other method should", self.first_message(wait_ms=5, work_ms=0))

    @on(2)
    def test_the_processor_time_of_the_traffic_adds_to_the_gain_of_sending_less(self):
        self.assertIn("4 bits, which should reach a loss 3", self.first_message(20, work_ms=40))

    @on(2)
    def test_processor_time_alone_keeps_it_exact(self):
        self.assertIn(
            "Too little of that is due to the link", self.first_message(wait_ms=5, work_ms=100)
        )


class LocalStepsTest(unittest.TestCase):
    def reviewed(self, contention_ms):
        """Returns the last goodput that was printed, and the times of a step and of its turn."""
        core = FakeCore()
        core.charge(Stepper, "begin", 10)
        core.charge(Session, "measure_rows", 10)
        settings = {"mixing.every_steps": 1}
        with mock.patch.object(Job, "of", wraps=Job.of) as review:
            messages = messages_of(
                core, 120, lambda _: core.lose_core(contention_ms, True), set=settings
            )
        times, costs = Job.of(review.call_args.args[0])
        turn_ms = costs.compression_ms + costs.turn_ms
        return goodputs(messages)[-1], round(times.step_ms[0], 6), round(turn_ms, 6)

    @on(2)
    def test_the_transports_threads_count_as_a_turns_work(self):
        self.assertEqual(self.reviewed(5), (100 / 125, 110, 15))

    @on(2)
    def test_native_threads_of_the_script_at_most_double_a_turns_work(self):
        self.assertEqual(self.reviewed(80), (170 / 200, 180, 20))


class BackgroundThreadClockTest(unittest.TestCase):
    BUSY_SECONDS = 0.05

    def readings_around_thread(self, name):
        """Returns the growth of the total after the thread's work, and after its end."""
        has_worked = threading.Event()
        may_end = threading.Event()

        def work():
            while time.thread_time() < self.BUSY_SECONDS:
                pass
            has_worked.set()
            may_end.wait()

        clock = BackgroundThreadClock()
        first = clock.seconds()
        thread = threading.Thread(target=work, name=name, daemon=True)
        thread.start()
        has_worked.wait()
        after_work = clock.seconds()
        may_end.set()
        thread.join()
        return after_work - first, clock.seconds() - first

    def test_a_loaders_time_counts_once_and_stays_after_its_end(self):
        for seconds in self.readings_around_thread("loader"):
            self.assertGreaterEqual(seconds, self.BUSY_SECONDS)
            self.assertLess(seconds, 2 * self.BUSY_SECONDS)

    def test_starlings_threads_do_not_count(self):
        self.assertLess(max(self.readings_around_thread(THREAD_NAME)), self.BUSY_SECONDS)


def policies_of_gloos_receivers():
    tasks = pathlib.Path("/proc/self/task").iterdir()
    receivers = [int(task.name) for task in tasks if "gloo_tcp" in (task / "comm").read_text()]
    return {thread: os.sched_getscheduler(thread) for thread in receivers}


class GlooThreadsTest(unittest.TestCase):
    def new_policies(self, of_script):
        os.sched_setscheduler(0, of_script, os.sched_param(0))
        earlier = policies_of_gloos_receivers()
        self.model = starling.DataParallel(nn.Linear(2, 2), method="auto")
        self.assertEqual(os.sched_getscheduler(0), of_script)
        policies = policies_of_gloos_receivers()
        return {policies[thread] for thread in policies.keys() - earlier.keys()}

    @on(2)
    def test_they_preempt_nobody_and_the_script_keeps_its_policy(self):
        self.assertEqual(self.new_policies(os.SCHED_OTHER), {os.SCHED_BATCH})

    @on(2)
    def test_a_policy_that_the_user_has_chosen_stays(self):
        self.assertEqual(self.new_policies(os.SCHED_IDLE), {os.SCHED_IDLE})


if __name__ == "__main__":
    unittest.main()
