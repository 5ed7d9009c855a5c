"""A training that the script drops without close() is freed, and one that it still uses is not."""

import functools
import gc
import itertools
import unittest

import apis
import starling
import torch.distributed as dist
from dropped_trainings import check_freed, live_sessions
from workers import assert_same, flat, loss, mean, net, on


def trained_model(api, method, steps=apis.EVERY + 1, **options):
    model = net()
    loop = apis.wrap(api, model, apis.adamw(model), method, **options)
    for step in range(steps):
        loss(loop.model, step).backward()
        loop.optimizer.step()
    return model


class DroppedTest(unittest.TestCase):
    @on(2)
    def test_it_is_freed_even_if_the_script_keeps_the_model(self):
        for api, method in itertools.product(apis.APIS, [*apis.METHODS, "auto"]):
            check_freed(functools.partial(trained_model, api, method))

    @on(4)
    def test_lanes_are_freed_too(self):
        group, _ = dist.new_subgroups(2)
        check_freed(functools.partial(trained_model, "DataParallel", "diloco", group=group))

    @on(2)
    def test_one_with_an_exchange_in_flight_is_freed_by_the_next(self):
        settings = {"mixing.every_steps": 2}
        check_freed(functools.partial(trained_model, "Optimizer", "auto", set=settings), 1)

    @on(2)
    def test_workers_may_collect_at_different_times_and_then_continue_from_their_mean(self):
        gc.disable()
        model = trained_model("DataParallel", "diloco")
        expected = mean(flat(model))
        if dist.get_rank() == 1:
            self.assertEqual(live_sessions(), 0)
        dist.barrier()
        starling.DataParallel(model, method="methods/gossip")
        assert_same(model, expected)

    @on(2)
    def test_a_module_goes_on_mixing_without_its_wrapper(self):
        model = net()
        starling.DataParallel(model, **apis.METHODS["diloco"])
        gc.collect()
        optimizer = apis.adamw(model)
        for step in range(apis.EVERY):
            loss(model, step).backward()
            optimizer.step()
            gc.collect()
        assert_same(model, mean(flat(model)), 0)


if __name__ == "__main__":
    unittest.main()
