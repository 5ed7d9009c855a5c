"""should_stop(): all processes leave their loops after the same step, and resume exactly."""

import copy
import functools
import itertools
import os
import signal
import threading
import unittest

import site_jobs
import starling
import torch.distributed as dist
from apis import APIS, METHODS, adamw, started, told, wrap
from starling._base import _torch_internals
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, loss, net, on, train

LONG = {"set": {"mixing.every_steps": 8}}


def until_stop(loop, requests_stop, first=0):
    """Returns how many steps all processes have made. `requests_stop` gets the number so far."""
    for step in itertools.count(first):
        train(*loop[:2], [step])
        if loop.api.should_stop(requests_stop(step + 1)):
            counts = [None] * dist.get_world_size()
            dist.all_gather_object(counts, step + 1)
            assert len(set(counts)) == 1, counts
            return step + 1


class StopTest(unittest.TestCase):
    """Stopping the workers of one job."""

    @on(3)
    def test_a_slow_worker_gets_the_signal_and_catches_up_with_those_in_the_outer_step(self):
        store = _torch_internals.default_store()
        signals = []
        signal.signal(signal.SIGTERM, lambda *_: signals.append(1))

        def requests_stop(steps):
            if dist.get_rank() == 0 and steps == 2:
                store.wait([f"{api}/{rank}" for rank in (1, 2)])
                os.kill(os.getpid(), signal.SIGTERM)
            return bool(signals)

        def report_step_8(passes, key, *_):
            if next(passes) == 8:
                store.set(key, "in step 8")

        for api in APIS:
            signals.clear()
            loop = started(api, "diloco", **LONG)
            hook = functools.partial(report_step_8, itertools.count(1), f"{api}/{dist.get_rank()}")
            loop.model.register_forward_hook(hook)
            self.assertEqual(until_stop(loop, requests_stop), 8)

    @on(2)
    def test_the_checkpoint_of_a_stop_resumes_exactly_and_a_run_can_stop_again(self):
        for api, method in itertools.product(APIS, METHODS):
            with told(None):
                loop = started(api, method)
                first = until_stop(loop, lambda steps: (dist.get_rank(), steps) == (1, 2))
                started_collectives = _torch_internals.collectives()
                self.assertTrue(loop.api.should_stop())
                self.assertEqual(_torch_internals.collectives(), started_collectives)
                saved = copy.deepcopy([part.state_dict() for part in loop[:2]])
                last = until_stop(loop, lambda _: dist.get_rank() == 0, first)
                resumed = started(api, method)
                for part, state in zip(resumed[:2], saved, strict=True):
                    part.load_state_dict(state)
                assert_same(train(*resumed[:2], range(first, last)), loop.model, 0)

    @on(2)
    def test_with_sync_seconds_the_interval_ends_first(self):
        loop = started("DataParallel", "diloco", set={**LONG["set"], "train.sync_seconds": 1e-9})
        for step in loop.api.steps(10**9):
            train(*loop[:2], [step])
            if loop.api.should_stop(dist.get_rank() == 1):
                break
        self.assertEqual((step + 1) % 8, 0)
        loop.api.average()

    @on(4)
    def test_shards_stop_together(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        model = fully_shard(net(), mesh=mesh)
        loop = wrap("DataParallel", model, adamw(model), "diloco", group=mesh, **LONG)
        self.assertGreaterEqual(until_stop(loop, lambda n: (dist.get_rank(), n) == (3, 3)), 3)

    @on(2)
    def test_a_worker_that_has_finished_lets_the_others_finish(self):
        loop = started("Optimizer", "diloco", **LONG)
        store = _torch_internals.default_store()
        for step in range(4):
            train(*loop[:2], [step])
            if dist.get_rank() == 0:
                store.wait(["finished"])
            self.assertFalse(loop.api.should_stop(dist.get_rank() == 0))
        store.set("finished", "")
        loop.api.average()

    @on(2)
    def test_workers_with_different_numbers_of_batches_stop_together(self):
        loop = started("DataParallel", "gossip")
        steps = 0
        for epoch in itertools.count():
            with loop.api.join():
                for _ in range(2 + dist.get_rank()):
                    steps += 1
                    train(*loop[:2], [steps])
                    if loop.api.should_stop(dist.get_rank() == 0 and epoch > 0):
                        break
            if loop.api.should_stop():
                break
        loop.api.average()

    @on(2)
    def test_a_slow_worker_needs_no_store_once_a_fast_one_has_left(self):
        loop = started("Optimizer", "diloco", **LONG)
        store = _torch_internals.default_store()
        for step in range(3):
            train(*loop[:2], [step])
            if (dist.get_rank(), step) == (1, 1):
                store.set("behind", "")
                store.wait(["left"])
                stop_store = loop.api._trainings.stop._agreement._store
                loop.api._trainings.stop._agreement._store = None
            elif (dist.get_rank(), step) == (0, 2):
                store.wait(["behind"])
            self.assertEqual(loop.api.should_stop((dist.get_rank(), step) == (0, 2)), step == 2)
        if dist.get_rank() == 0:
            loop.api._trainings.stop._agreement.close()
        store.set("left", "")
        if dist.get_rank() == 1:
            loop.api._trainings.stop._agreement._store = stop_store

    @on(2)
    def test_a_process_that_never_answers_is_named(self):
        loop = started("DataParallel", "diloco", set={"mixing.timeout_seconds": 3})
        if dist.get_rank() == 0:
            with self.assertRaisesRegex(starling.RunError, r"ranks \[1\] have not answered"):
                loop.api.should_stop(requested=True)
        dist.barrier()


class SiteTest(unittest.TestCase):
    """Stopping one of several sites."""

    def test_one_site_stops_and_saves_and_the_other_goes_on(self):
        def site(number):
            loop = started("DataParallel", "diloco", site=sites.folder(number))
            for step in loop.api.steps(10**9):
                train(*loop[:2], [step])
                is_alone = step > 0 and loop.api.members == [number]
                if loop.api.should_stop(dist.get_rank() == 1 if number else is_alone):
                    saved = loop.optimizer.state_dict()["param_groups"][0]["starling"]["steps"]
                    return step + 1, saved, is_alone

        with site_jobs.sites(2) as sites:
            for number in range(2):
                sites.start(str(number), 2, functools.partial(site, number))
            stays, leaves = (sites.results(name) for name in "01")
        self.assertEqual(leaves, [(leaves[0][0], leaves[0][0], False)] * 2)
        self.assertEqual(stays, [(stays[0][0], stays[0][0], True)] * 2)


class ThreadTest(unittest.TestCase):
    """Deadlock detection for a training loop outside the main thread."""

    @on(2)
    def test_a_loop_in_another_thread_that_is_out_of_step_is_found(self):
        def script():
            try:
                loss(loop.model, 0).backward()
                if dist.get_rank() == 0:
                    loop.optimizer.step()
                else:
                    dist.barrier()
            except starling.RunError as error:
                errors.append(str(error))
                dist.barrier()

        loop = started("DataParallel", "gossip")
        errors = []
        train(*loop[:2], range(1))
        thread = threading.Thread(target=script)
        thread.start()
        thread.join()
        if dist.get_rank() == 0:
            self.assertIn("worker 1 is in torch.distributed.barrier()", errors[0])


if __name__ == "__main__":
    unittest.main()
