"""Scripts under method="auto" may do what DDP forbids, while it is all-reduce and inside nodes."""

import contextlib
import itertools
import math
import os
import signal
import unittest
import warnings

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, told
from staged_jobs import CHANGE, count_models, on_nodes_of, replaying, started
from torch import nn
from workers import assert_same, loss, net, on, run, train

STEPS = 12
PROCESSES = 4


def passes_of(rank, step):
    return 1 + (rank + step) % 3


def in_one_process(batches_of, divisor=lambda step: PROCESSES):
    """Trains on the sum of all processes' batches, which `batches_of` lists by rank and step."""
    model = net()
    optimizer = apis.adamw(model)
    for step in range(STEPS):
        for rank in range(PROCESSES):
            for batch in batches_of(rank, step):
                (loss(model, batch, rank) / divisor(step)).backward()
        optimizer.step()
        optimizer.zero_grad()
    return model


def uneven_batches(rank, step):
    return [3 * step + part for part in range(passes_of(rank, step))]


def accumulate_unevenly(loop, before_step=lambda: None, uses_no_sync=False):
    for step in range(STEPS):
        *others, last = uneven_batches(dist.get_rank(), step)
        for batch in others:
            with loop.api.no_sync() if uses_no_sync else contextlib.nullcontext():
                loss(loop.model, batch).backward()
        loss(loop.model, last).backward()
        loop.api.add_tokens(1 + len(others))
        before_step()
        loop.optimizer.step()
        loop.optimizer.zero_grad()


def is_skipped(rank, step):
    return rank == 1 and step in (0, CHANGE - 1, CHANGE, 9)


def skip_some_steps(loop):
    for step in itertools.islice(loop.api.steps(2 * STEPS), STEPS):
        if is_skipped(dist.get_rank(), step):
            loop.api.skip_step()
            continue
        loss(loop.model, step).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()


def length_of(rank):
    return [STEPS, 2, 7, 9][rank]


def join(loop, **options):
    with loop.api.join(**options):
        train(*loop[:2], range(length_of(dist.get_rank())))


def batches_in_join(rank, step):
    return [step] if step < length_of(rank) else []


def synchronize():
    dist.all_reduce(torch.zeros(1))


class AllReduceTest(unittest.TestCase):
    """Each habit gives the gradient of all batches together."""

    @on(PROCESSES)
    def test_unequal_numbers_of_backward_passes(self):
        expected = in_one_process(uneven_batches)
        for api in APIS:
            for uses_no_sync in False, True:
                loop = started(api, net())
                with told(None):
                    accumulate_unevenly(loop, uses_no_sync=uses_no_sync)
                assert_same(loop.model, expected, 1e-10)

    @on(PROCESSES)
    def test_those_with_a_collective_of_the_script_before_the_step(self):
        loop = started("DataParallel", net())
        with told("averages them in step()"):
            accumulate_unevenly(loop, synchronize)
        assert_same(loop.model, in_one_process(uneven_batches), 1e-10)

    @on(PROCESSES)
    def test_skip_step(self):
        expected = in_one_process(lambda rank, step: [] if is_skipped(rank, step) else [step])
        for api in APIS:
            loop = started(api, net())
            with told(None):
                skip_some_steps(loop)
            assert_same(loop.model, expected, 1e-10)

    @on(PROCESSES)
    def test_join(self):
        for api in APIS:
            loop = started(api, net())
            join(loop)
            assert_same(loop.model, in_one_process(batches_in_join), 1e-10)
        loop = started("DataParallel", net())
        join(loop, divide_by_initial_world_size=False)

        def active(step):
            return sum(step < length_of(rank) for rank in range(PROCESSES))

        assert_same(loop.model, in_one_process(batches_in_join, active), 1e-10)
        with self.assertRaisesRegex(starling.RunError, "has run out of batches"):
            join(started("DataParallel"), throw_on_early_termination=True)

    @on(PROCESSES)
    def test_gradients_that_the_script_sets_itself(self):
        loop = started("DataParallel", net())
        params = list(loop.model.parameters())
        for step in range(STEPS):
            gradients = torch.autograd.grad(loss(loop.model, step), params)
            for parameter, gradient in zip(params, gradients, strict=True):
                parameter.grad = gradient
            loop.optimizer.step()
        assert_same(loop.model, in_one_process(lambda _, step: [step]), 1e-10)

    @on(2)
    def test_a_backward_pass_of_one_process_beside_a_barrier_or_after_the_end(self):
        def inspect(step):
            if step == 2:
                if dist.get_rank() == 0:
                    loss(loop.model, 99).backward()
                dist.barrier()

        loop = started("DataParallel", net())
        with told(None):
            train(*loop[:2], after=inspect)
        assert_same(loop.model, train(*started("DDP", net())[:2]), 0)
        if dist.get_rank() == 0:
            loss(loop.model, 99).backward()
        loop.api.close()

    @on(2)
    def test_a_parameter_that_is_unfrozen_later(self):
        model = net()
        model[0].requires_grad_(False)
        loop = started("DataParallel", model)
        initial = model[0].weight.clone()
        train(*loop[:2], after=lambda step: model[0].requires_grad_(step >= 3))
        self.assertFalse(initial.equal(model[0].weight))
        self.assertEqual(count_models(model), 1)

    def test_a_dead_process_is_named(self):
        def work():
            loop = started("DataParallel")
            train(*loop[:2], range(3))
            dist.barrier()
            if dist.get_rank() == 2:
                os.kill(os.getpid(), signal.SIGKILL)
            with self.assertRaisesRegex(starling.RunError, "worker 2"):
                train(*loop[:2])

        run(3, work, lost=[2])

    @on(2)
    def test_the_average_follows_an_edit_of_one_process(self):
        loop = started("DataParallel")
        train(*loop[:2], range(3))
        bias = loop.model.module[0].bias
        expected = bias.detach() + 0.5
        bias.data += dist.get_rank()
        loop.api.average()
        assert_same(bias.detach(), expected, 1e-6)

    @on(2)
    def test_a_step_of_one_process_alone_is_an_error_and_no_hang(self):
        loop = started("DataParallel")
        with self.assertRaisesRegex(starling.RunError, "out of step"):
            train(*loop[:2], range(3 + dist.get_rank()))
            with loop.api.averaged():
                pass


def skip_after_backward(loop):
    for step in range(STEPS):
        value = loss(loop.model, step) * (math.nan if is_skipped(dist.get_rank(), step) else 1)
        value.backward()
        if value.isfinite():
            loop.optimizer.step()
        else:
            loop.api.skip_step()
        loop.optimizer.zero_grad()


def clip_after_uneven_passes(loop):
    accumulate_unevenly(loop, lambda: nn.utils.clip_grad_norm_(loop.model.parameters(), 0.1))


def scale_uneven_passes(loop):
    scaler = torch.amp.GradScaler("cpu", growth_interval=2)
    for step in range(STEPS):
        for part, batch in enumerate(uneven_batches(dist.get_rank(), step)):
            overflows = step == 1 and part == 2
            scaler.scale(loss(loop.model, batch) * (math.inf if overflows else 1)).backward()
        scaler.step(loop.optimizer)
        scaler.update()
        loop.optimizer.zero_grad()


def schedule_alone(loop):
    def decay(_):
        loop.optimizer.param_groups[0]["lr"] *= 1 - dist.get_rank() / 10

    train(*loop[:2], range(STEPS), decay)


def weigh_own_gradient(loop):
    for step in range(20):
        loss(loop.model, step).backward()
        next(loop.model.parameters()).grad.add_(dist.get_rank())
        loop.optimizer.step()
        loop.optimizer.zero_grad()


class BothStagesTest(unittest.TestCase):
    """The run changes its method in the middle, and the replicas stay equal."""

    def check(self, habit, apis=("DataParallel",)):
        on_nodes_of(2)
        warnings.simplefilter("ignore")
        for api in apis:
            for change, models in (100, 1), (CHANGE, 2):
                loop = started(api, net(dtype=torch.float32), **replaying(change))
                with torch.no_grad():
                    initial = loss(loop.model, 0, 2)
                habit(loop)
                self.assertEqual(count_models(loop.model), models)
                loop.api.average()
                self.assertEqual(count_models(loop.model), 1)
                with torch.no_grad():
                    self.assertLess(loss(loop.model, 0, 2), initial)

    @on(PROCESSES)
    def test_unequal_passes(self):
        self.check(clip_after_uneven_passes, APIS)
        self.check(lambda loop: accumulate_unevenly(loop, synchronize))
        self.check(scale_uneven_passes)

    @on(PROCESSES)
    def test_skip_step(self):
        self.check(skip_some_steps, APIS)
        self.check(skip_after_backward)

    @on(PROCESSES)
    def test_join(self):
        self.check(join, APIS)

    @on(PROCESSES)
    def test_own_learning_rates_and_own_edits_of_the_gradient(self):
        self.check(schedule_alone)
        self.check(weigh_own_gradient)

    @on(PROCESSES)
    def test_the_sampler_gives_the_same_batches_in_every_stage(self):
        def batches(api, **options):
            loop = started(api, **options)
            sampler = starling.Sampler(loop.api, range(96), 2)
            found = []
            for step, batch in zip(loop.api.steps(STEPS), sampler, strict=False):
                train(*loop[:2], [step])
                found.append(batch)
            return found

        on_nodes_of(2)
        for api in APIS:
            self.assertEqual(batches(api, **replaying()), batches(api, group="process"))

    @on(PROCESSES)
    def test_the_script_sees_a_worker_for_each_process(self):
        def check(step):
            api = loop.api
            self.assertEqual((api.worker, api.workers), (dist.get_rank(), PROCESSES))
            self.assertEqual(api.members, [*range(PROCESSES)])
            self.assertGreater(api.bytes_sent, 0)
            self.assertEqual(api.logged, {})
            if step < CHANGE or step > 2 * CHANGE:
                self.assertEqual(api.contributions, dict.fromkeys(range(PROCESSES), 0.25))
                metrics = api.metrics()
                self.assertEqual((metrics["members"], metrics["weight/3"]), (PROCESSES, 0.25))
                self.assertEqual(metrics["norm/3"], metrics["norm/2"])
            with api.averaged(exact=False):
                self.assertEqual(count_models(loop.model), 1)
            self.assertFalse(api.should_stop())

        on_nodes_of(2)
        for api in APIS:
            loop = started(api, **replaying())
            train(*loop[:2], range(STEPS), check)


if __name__ == "__main__":
    unittest.main()
