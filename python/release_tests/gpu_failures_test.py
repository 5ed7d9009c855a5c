"""Over NCCL, scripts start as they do with DDP, and a lost peer ends in an exception."""

import datetime
import os
import signal
import time
import unittest

import gpus

# isort: split
import starling
import torch
import torch.distributed as dist
from apis import APIS, adamw, started, wrap
from starling._base import _torch_internals
from starling._comm import _process_group_communicator, _watchdog
from torch.distributed.device_mesh import DeviceMesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, mean, net, on, run, train

_watchdog._TICK_SECONDS = 0.1
if torch.__version__ < "2.8":  # as docs/data_parallel_gpus.md advises
    os.environ["TORCH_NCCL_DUMP_ON_TIMEOUT"] = "0"


def store():
    return dist.distributed_c10d._get_default_store()


def impatient(api, method, seconds):
    model = net()
    settings = {"mixing.timeout_seconds": seconds}
    settings.update({"mixing.every_steps": 3} if method == "diloco" else {})
    return wrap(api, model, adamw(model), method, set=settings)


class StartTest(unittest.TestCase):
    @on(2)
    def test_no_current_gpu_is_needed_and_none_is_set(self):
        torch.cuda.set_device(0)
        for api in APIS:
            for method in "allreduce", "diloco", "gossip":
                loop = started(api, method)
                train(*loop[:2], range(4))
                with loop.api.averaged():
                    loop.optimizer.state_dict()
                loop.api.close()
        self.assertEqual(torch.cuda.current_device(), 0)

    @on(3)
    def test_a_forward_pass_of_one_worker_blocks_nobody(self):
        def look(model):
            if dist.get_rank() == 0:
                loss(model, 0).item()
            dist.barrier()

        for api in APIS:
            for method in "gossip", "sgp", "gradient_tracking":
                loop = started(api, method)
                look(loop.model)
                train(*loop[:2], range(4), lambda _, model=loop.model: look(model))
                assert_same(loop.model, train(*started(api, method)[:2], range(4)), 0)

    @on(3)
    def test_gossip_sends_during_the_backward_pass(self):
        loop = started("DataParallel", "gossip")
        train(*loop[:2], range(3))
        error, before = loss(loop.model, 2), gpus.counts()
        error.backward()
        self.assertEqual((gpus.counts() - before)["nccl_kernels"], 1)
        loop.optimizer.step()


class FailureTest(unittest.TestCase):
    def lose_worker_2(self, api, method, how, words, steps=3, reported=False):
        def work():
            loop = impatient(api, method, 100 if reported else 2)
            train(*loop[:2], range(steps))
            dist.barrier()
            store().set(f"ready {dist.get_rank()}", "")
            store().wait([f"ready {rank}" for rank in range(3)])
            if dist.get_rank() == 2:
                os.kill(os.getpid(), how)
            if reported:
                gpus.report_lost_peers()
            with self.assertRaisesRegex(starling.RunError, words):
                train(*loop[:2], range(100))
            flat(loop.model).cpu()
            for saved in loop.optimizer, *[loop.model] * (steps > 0):
                with self.assertRaisesRegex(starling.RunError, "failed earlier.*worker 2"):
                    saved.state_dict()
            loop.api.close()
            dist.destroy_process_group()

        run(3, work, lost=[2])

    def test_a_dead_peer(self):
        words = r"has waited for 2 s \(mixing.timeout_seconds\): worker 2 is dead"
        self.lose_worker_2("DataParallel", "allreduce", signal.SIGKILL, words)
        self.lose_worker_2("Optimizer", "gossip", signal.SIGKILL, "worker 2 is dead")

    def test_one_that_dies_in_an_all_reduce_of_auto_leaves_nothing_to_save(self):
        def work():
            loop = impatient("DataParallel", "auto", 2)
            train(*loop[:2], range(3))
            if dist.get_rank() == 2:
                communicator = _process_group_communicator.ProcessGroupCommunicator
                communicator.start_sum = lambda *_: os.kill(os.getpid(), signal.SIGKILL)
            with self.assertRaisesRegex(starling.RunError, "worker 2 is dead"):
                train(*loop[:2], range(100))
            for saved in loop.optimizer, loop.model:
                with self.assertRaisesRegex(starling.RunError, "weights are undefined"):
                    saved.state_dict()
            loop.api.close()

        run(3, work, lost=[2])

    def test_a_stopped_peer(self):
        self.lose_worker_2("DataParallel", "diloco", signal.SIGSTOP, "worker 2 is dead or too slow")

    def test_a_dead_peer_that_nccl_reports(self):
        words = "lost a connection: worker 2 is dead"
        self.lose_worker_2("Optimizer", "allreduce", signal.SIGKILL, words, reported=True)

    def test_a_peer_that_dies_before_its_first_message(self):
        def work():
            loop = impatient("Optimizer", "gossip", 2)
            if dist.get_rank() == 1:
                _process_group_communicator.ProcessGroupCommunicator.exchange = lambda *_: os._exit(
                    1
                )
            with self.assertRaisesRegex(starling.RunError, "worker 1 is dead"):
                train(*loop[:2])
            loop.api.close()

        run(2, work, lost=[1])

    def test_the_last_step_fails_and_no_checkpoint_gets_its_garbage(self):
        def work():
            loop = impatient("DataParallel", "diloco", 2)
            train(*loop[:2], range(2))
            good = {key: value.clone() for key, value in loop.model.state_dict().items()}
            if dist.get_rank() == 1:
                time.sleep(200)
            train(*loop[:2], range(1))
            with self.assertRaisesRegex(starling.RunError, "worker 1 is dead"):
                loop.model.state_dict()
            loop.api.close()
            self.assertFalse(flat(loop.model).isfinite().all())
            with self.assertRaisesRegex(starling.RunError, "weights are undefined"):
                loop.model.module.state_dict()
            loop.model.load_state_dict(good)
            torch.testing.assert_close(dict(loop.model.state_dict()), good)

        run(2, work, lost=[1])

    @on(2)
    def test_an_exchange_may_be_under_way_for_longer_than_the_timeout(self):
        def trained(pause):
            model = net()
            settings = {"mixing.every_steps": 4, "algorithm.config.delay": 2}
            settings["mixing.timeout_seconds"] = 3
            optimizer = starling.Optimizer(model, "methods/diloco", adamw(model), set=settings)
            # Worker 0 posts in step 4 and needs the result in step 6. Worker 1 posts in between.
            train(model, optimizer, range(4 - dist.get_rank()))
            time.sleep(pause)
            train(model, optimizer, range(4 - dist.get_rank(), 7))
            group = optimizer._trainings.base.comm._main._get_backend(torch.device("cuda"))
            self.assertGreater(group.options._timeout.days, 20)
            optimizer.close()
            return model

        assert_same(trained(3.5), trained(0), 0)

    @on(4)
    def test_workers_that_are_out_of_step_are_told_and_so_are_their_neighbours(self):
        loop = started("DataParallel", "gossip")
        train(*loop[:2], range(4))
        words = r"out of step: .*worker 1 is in averaged\(\) after 4 steps"
        with self.assertRaisesRegex(starling.RunError, words):
            train(*loop[:2], range(0 if dist.get_rank() == 1 else 4))
            with loop.api.averaged():
                pass


class GroupTimeoutTest(unittest.TestCase):
    """Two workers have two processes each, whose group has a shorter timeout than Starling."""

    GROUP_SECONDS = 3

    def started(self, method, settings, is_sharded=False):
        """Returns a loop that has made two steps."""
        pair, _ = dist.new_subgroups(2)
        model = net()
        if is_sharded:
            fully_shard(model, mesh=DeviceMesh.from_group(pair, "cuda"))
        loop = wrap("DataParallel", model, adamw(model), method, group=pair, set=settings)
        train(*loop[:2], range(2))
        dist.barrier()
        limit = datetime.timedelta(seconds=self.GROUP_SECONDS)
        dist.distributed_c10d._set_pg_timeout(limit, pair)
        return loop

    def arrive(self, late):
        """The ranks `late` let the group's timeout pass after all others have arrived."""
        store().set(f"arrived {dist.get_rank()}", "")
        store().wait([f"arrived {rank}" for rank in range(4)])
        if dist.get_rank() in late:
            time.sleep(self.GROUP_SECONDS + 2)

    def train_with_late_worker(self, *arguments, **options):
        loop = self.started(*arguments, **options)
        self.arrive(late=[2, 3])
        train(*loop[:2], range(2, 5))
        loop.optimizer.state_dict()
        self.assert_no_timeout()

    def assert_no_timeout(self):
        """The watchdog takes seconds to end a process after it has found one."""
        for group in _torch_internals.process_groups():
            self.assertFalse(_torch_internals.has_failed(group, torch.device("cuda")))

    @on(4)
    def test_a_worker_is_late_for_an_outer_step(self):
        self.train_with_late_worker("diloco", {"mixing.every_steps": 3})

    @on(4)
    def test_shards_are_late_for_a_delayed_outer_step(self):
        settings = {"mixing.every_steps": 3, "algorithm.config.delay": 1}
        self.train_with_late_worker("diloco", settings, is_sharded=True)

    @on(4)
    def test_one_process_is_late_for_the_average(self):
        loop = self.started("diloco", {})
        wanted = mean(flat(loop.model))
        self.arrive(late=[2])
        loop.api.average()
        assert_same(loop.model, wanted)
        self.assert_no_timeout()

    def lose(self, ranks, call, delay=0):
        def work():
            settings = {"mixing.every_steps": 3, "mixing.timeout_seconds": 5}
            loop = self.started("diloco", {**settings, "algorithm.config.delay": delay})
            self.arrive(late=[])
            if dist.get_rank() in ranks:
                os._exit(1)
            with self.assertRaisesRegex(starling.RunError, "waited for 5 s.*worker 1 .* is dead"):
                call(loop)

        run(4, work, lost=ranks)

    def test_a_dead_worker_raises_in_the_outer_step(self):
        self.lose([2, 3], lambda loop: train(*loop[:2], [2]))

    def test_a_dead_worker_raises_when_ddp_stalls_behind_a_delayed_exchange(self):
        self.lose([2, 3], lambda loop: train(*loop[:2], range(2, 5)), delay=2)

    def test_a_dead_process_raises_in_the_average_of_all_others(self):
        self.lose([2], lambda loop: loop.api.average())


if __name__ == "__main__":
    unittest.main()
