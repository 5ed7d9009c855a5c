"""starling.Sampler follows the script's step, also without site=."""

import copy
import itertools
import unittest

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, adamw, told, wrap
from workers import loss, net, on, train

EXAMPLES = 64


def new_loop(api, method, make_optimizer=apis.adamw):
    model = net()
    return apis.wrap(api, model, make_optimizer(model), method)


def batches_in(loop, steps, passes=1):
    """Trains, and returns each step's example, counted from this worker's first one."""
    batches = iter(starling.Sampler(loop.api, range(EXAMPLES), 1, shuffle=False))
    seen = []
    for step in steps:
        seen += next(batches)
        for _ in range(passes):
            loss(loop.model, step).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
    return [example - dist.get_rank() * EXAMPLES // 2 for example in seen]


def resumed_after_four_steps(*arguments):
    first = new_loop(*arguments)
    batches_in(first, range(4))
    weights, state = copy.deepcopy([first.model.state_dict(), first.optimizer.state_dict()])
    first.api.close()
    second = new_loop(*arguments)
    second.model.load_state_dict(weights)
    second.optimizer.load_state_dict(state)
    return second


class SamplerTest(unittest.TestCase):
    @on(2)
    def test_several_backward_passes_are_one_step(self):
        for api, method in itertools.product(APIS, ["allreduce", "diloco"]):
            loop = new_loop(api, method)
            self.assertEqual(batches_in(loop, loop.api.steps(3), passes=2), [0, 1, 2])
            self.assertEqual(batches_in(loop, range(3), passes=3), [3, 4, 5])

    @on(2)
    def test_a_resume_continues_the_order(self):
        for api, method in itertools.product(APIS, apis.METHODS):
            loop = resumed_after_four_steps(api, method)
            with told(None):
                self.assertEqual(batches_in(loop, range(3)), [4, 5, 6], (api, method))

    @on(2)
    def test_a_checkpoint_of_ddp_goes_on_by_its_count_or_is_refused_outside_steps(self):
        def resumed(make_optimizer):
            model = net()
            saved = wrap("plain", model, make_optimizer(model), "allreduce")
            train(*saved[:2], range(4))
            model = net()
            loop = wrap("DataParallel", model, make_optimizer(model), "allreduce")
            loop.optimizer.load_state_dict(saved.optimizer.state_dict())
            return loop

        self.assertEqual(batches_in(resumed(adamw), range(3)), [4, 5, 6])
        loop = resumed(lambda model: torch.optim.SGD(model.parameters(), 0.01, 0.9))
        with self.assertRaisesRegex(starling.ConfigError, "holds no step.* start=step"):
            batches_in(loop, range(2))
        with told(None):
            self.assertEqual(batches_in(loop, loop.api.steps(2, start=0)), [0, 1])

    @on(2)
    def test_all_reduce_saves_its_step_also_for_an_optimizer_without_a_state(self):
        def sgd(model):
            return torch.optim.SGD(model.parameters(), 0.01)

        loop = resumed_after_four_steps("DataParallel", "allreduce", sgd)
        with told(None):
            self.assertEqual(batches_in(loop, loop.api.steps(6)), [4, 5])


if __name__ == "__main__":
    unittest.main()
