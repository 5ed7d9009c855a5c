"""Workers that make different calls are told who is where, or use join() and skip_step()."""

import itertools
import unittest

import starling
import torch.distributed as dist
from apis import APIS, Centred, adamw, started, wrap
from starling._comm import _watchdog
from workers import assert_same, flat, loss, mean, net, on, run, train

_watchdog._TICK_SECONDS = 0.1


class OutOfStepTest(unittest.TestCase):
    """The watchdog diagnoses deadlocks, and leaves slow workers alone."""

    def assert_diagnosed(self, method, after_epoch, pattern, count=2, raising_ranks=None):
        """Worker 1 has four batches less. The timeout is too long to be what ends the wait."""

        def work(api):
            loop = started(api, method)
            train(*loop[:2], range(4))
            if dist.get_rank() not in (raising_ranks or range(count)):
                after_epoch(loop)
                return
            with self.assertRaisesRegex(starling.RunError, f"out of step: .*{pattern}"):
                train(*loop[:2], range(0 if dist.get_rank() == 1 else 4))
                after_epoch(loop)

        for api in APIS:
            run(
                count,
                lambda api=api: work(api),
                lost=set(range(count)) - set(raising_ranks or range(count)),
            )

    def test_one_evaluates_the_average_while_the_others_step(self):
        def evaluate(loop):
            with loop.api.averaged():
                pass

        pattern = r"worker 1 is in averaged\(\) after 4 steps"
        self.assert_diagnosed("diloco", evaluate, pattern)
        self.assert_diagnosed("gossip", evaluate, pattern, count=4)

    def test_one_is_in_a_collective_of_the_script(self):
        pattern = r"worker 0 is in its step 5, and worker 1 is in torch.distributed.barrier\(\)"
        self.assert_diagnosed("allreduce", lambda _: dist.barrier(), pattern, raising_ranks=[0])

    def test_one_has_ended(self):
        pattern = "worker 1 has ended its training after 4 steps"
        self.assert_diagnosed("diloco", lambda loop: loop.api.close(), pattern, raising_ranks=[0])

    @on(2)
    def test_one_has_loaded_weights_alone(self):
        loop = started("Optimizer", "diloco")
        train(*loop[:2], range(4))
        if dist.get_rank() == 0:
            loop.model.load_state_dict(net(seed=3).state_dict())
        with self.assertRaisesRegex(starling.RunError, "worker 0 is in .* load_state_dict"):
            train(*loop[:2])

    @on(3)
    def test_waiting_for_a_slow_worker_or_in_a_subgroup_is_no_error(self):
        pair = dist.new_group([1, 2])
        loop = started("DataParallel", "allreduce")
        train(*loop[:2], range(2))
        store = loop.api._trainings.base.comm.progress.store
        while dist.get_rank() == 2 and store.count("waits/0/writes") < 8:
            pass  # until the watchdog of worker 0 has looked often enough to make a diagnosis
        if dist.get_rank() > 0:
            dist.barrier(pair)
        assert_same(
            train(*loop[:2], range(2, 4)), train(*started("plain", "allreduce")[:2], range(4))
        )

    @on(3)
    def test_two_that_wait_in_one_step_for_a_third_are_not_out_of_step(self):
        loop = started("DataParallel", "allreduce")
        train(*loop[:2], range(2))
        store = loop.api._trainings.base.comm.progress.store
        while dist.get_rank() == 2 and store.get(_watchdog._DIAGNOSIS_KEY) is None:
            if min(store.count(f"waits/{k}/writes") for k in (0, 1)) > 8:
                break
        assert_same(
            train(*loop[:2], range(2, 4)), train(*started("plain", "allreduce")[:2], range(4))
        )


class RemediesTest(unittest.TestCase):
    """join() and skip_step() keep workers with unequal numbers of updates in step."""

    @on(3)
    def test_join_is_ddps(self):
        def epochs(api, **options):
            model = Centred()
            loop = wrap(api, model, adamw(model), "allreduce")
            with loop.api.join(**options):
                train(*loop[:2], range([2, 5, 3][dist.get_rank()]))
            return model

        expected = epochs("plain")
        for api in APIS:
            assert_same(epochs(api), expected, 1e-10)
        active = {"divide_by_initial_world_size": False}
        assert_same(epochs("DataParallel", **active), epochs("plain", **active), 1e-10)
        with self.assertRaisesRegex(RuntimeError, "exhausted"):
            epochs("DataParallel", throw_on_early_termination=True)

    @on(3)
    def test_a_joined_or_skipping_worker_mixes_without_an_update(self):
        def reference(method, has_update):
            loop = started("plain", method)
            for step in range(8):
                loop.optimizer.zero_grad()
                if has_update(step):
                    loss(loop.model, step).backward()
                loop.optimizer.step()
            return loop.model

        rank = dist.get_rank()
        for api, method in itertools.product(APIS, ["diloco", "gossip"]):
            loop = started(api, method)
            for first in 0, 4:
                with loop.api.join():
                    train(*loop[:2], range(first, first + 4 - rank))
            assert_same(loop.model, reference(method, lambda step: step % 4 < 4 - rank))

            loop = started(api, method)
            for step in range(8):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                if step % 3 == rank:
                    loop.api.skip_step()
                else:
                    loop.optimizer.step()
            assert_same(loop.model, reference(method, lambda step: step % 3 != rank))

    @on(2)
    def test_join_leaves_workers_equal_under_compression(self):
        loop = started("DataParallel", "qsgd")
        with loop.api.join():
            train(*loop[:2], range(5 - 3 * dist.get_rank()))
        assert_same(loop.model, mean(flat(loop.model)), 0)


if __name__ == "__main__":
    unittest.main()
