"""train.sync_seconds in the own loop. Its clock advances only by the steps that a test makes."""

import functools
import itertools
import types
import unittest

import apis
import site_jobs
import starling
import torch
import torch.distributed as dist
from starling._stepping import _timed_interval
from torch.distributed.fsdp import fully_shard
from torch.optim import lr_scheduler
from workers import assert_same, flat, loss, net, on

EVERY, DECAY, TOTAL = 6, 0.9, 22
SETTINGS = {"mixing.every_steps": EVERY, "train.sync_seconds": 10}
# With steps of 1 s and of 4 s. The last interval is short.
MADE = [[*range(TOTAL)], [0, 1, 5, 6, 7, 11, 12, 13, 17, 18, 19, 21]]


def train(api, method, seconds, model=None, **options):
    clock, model = [0], model or net()
    _timed_interval.time = types.SimpleNamespace(monotonic=lambda: clock[0])
    loop = apis.wrap(api, model, apis.adamw(model), method, set=SETTINGS, **options)
    loop.optimizer.param_groups[0]["lr"] = 0.02
    scheduler, made = torch.optim.lr_scheduler.ExponentialLR(loop.optimizer, DECAY), []
    for step in loop.api.steps(TOTAL):
        clock[0] += seconds
        made.append(step)
        if method == "diloco":
            loop.api.add_tokens(1)
        loss(loop.model, step, loop.api.worker).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
        scheduler.step()
    return loop, made


def plain_pytorch():
    """Returns the mean of the two workers' models at the end."""
    anchor, models = net(), [net(), net()]
    outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)
    optimizers = [*map(apis.adamw, models)]
    for first in range(0, TOTAL, EVERY):
        made = [[step for step in steps if first <= step < first + EVERY] for steps in MADE]
        for parameter in anchor.parameters():
            parameter.grad = torch.zeros_like(parameter)
        for worker, (model, optimizer) in enumerate(zip(models, optimizers, strict=True)):
            model.load_state_dict(anchor.state_dict())
            for step in made[worker]:
                optimizer.param_groups[0]["lr"] = 0.02 * DECAY**step
                optimizer.zero_grad()
                loss(model, step, worker).backward()
                optimizer.step()
            for a, p in zip(anchor.parameters(), model.parameters(), strict=True):
                a.grad += len(made[worker]) / sum(map(len, made)) * (a - p).detach()
        outer.step()
    return sum(map(flat, models)) / 2


class PaceTest(unittest.TestCase):
    @on(2)
    def test_a_slow_worker_skips_steps_and_counts_by_its_tokens(self):
        rank = dist.get_rank()
        for api in apis.APIS:
            loop, made = train(api, "diloco", 1 + 3 * rank)
            self.assertEqual(made, MADE[rank])
            with loop.api.averaged():
                assert_same(flat(loop.model), plain_pytorch(), 1e-9)
        self.assertEqual(train("Optimizer", "gossip", 1 + 3 * rank)[1], MADE[rank])

    def test_the_shards_of_a_site_skip_together_and_it_stays_a_member(self):
        def site(folder, rank):
            seconds = 4 if rank == dist.get_rank() == 1 else 1
            loop, made = train("Optimizer", "diloco", seconds, fully_shard(net()), site=folder)
            self.assertEqual((made, len(loop.api.history["change"])), (MADE[rank], 1))
            with loop.api.averaged():
                whole = torch.cat([p.full_tensor().flatten() for p in loop.model.parameters()])
            assert_same(whole, plain_pytorch(), 1e-9)

        with site_jobs.sites(2) as run:
            for rank in range(2):
                run.start(str(rank), 2, functools.partial(site, run.folder(rank), rank))
            for rank in range(2):
                run.results(str(rank))

    @on(2)
    def test_what_a_skipped_step_would_break_is_refused(self):
        model = net()
        optimizer = starling.Optimizer(model, "methods/diloco", apis.adamw(model), set=SETTINGS)
        with self.assertRaisesRegex(starling.RunError, "for step in steps"):
            optimizer.step()
        torch.optim.lr_scheduler.ExponentialLR(optimizer, DECAY)
        with self.assertWarnsRegex(UserWarning, "scheduler into share="):
            steps = optimizer.steps(2 * EVERY, find_schedulers=False)
        for step in steps:
            optimizer.skip_step()
            for call in optimizer.state_dict, optimizer.average:
                if step % EVERY in (0, EVERY - 1):
                    call()
                else:
                    self.assertRaisesRegex(starling.RunError, r"\(step \+ 1\) % 6 == 0", call)
        history = {**SETTINGS, "faults": {"change": [{"worker": [0, 1]}]}}
        with self.assertRaisesRegex(starling.ConfigError, "cannot replay"):
            apis.started("Optimizer", "diloco", set=history)
        model = starling.DataParallel(net(), method="methods/diloco", set=SETTINGS)
        _optimizers = [torch.optim.SGD([parameter], 0.1) for parameter in model.parameters()]
        with self.assertRaisesRegex(starling.ConfigError, "one optimizer must train"):
            model.steps(1)


class OwnCounter(lr_scheduler.LRScheduler):
    count = -1

    def step(self):
        self.count += 1
        self.optimizer.param_groups[0]["lr"] = 0.02 / (1 + self.count)


def exponential(optimizer):
    return lr_scheduler.ExponentialLR(optimizer, DECAY)


def warm_up_and_decay(optimizer):
    return [lr_scheduler.LinearLR(optimizer), exponential(optimizer)]


SCHEDULERS = [
    exponential,
    OwnCounter,
    lambda optimizer: lr_scheduler.CosineAnnealingWarmRestarts(optimizer, 7),
    lambda optimizer: lr_scheduler.ChainedScheduler(warm_up_and_decay(optimizer)),
    lambda optimizer: lr_scheduler.SequentialLR(optimizer, warm_up_and_decay(optimizer), [2]),
]


def each_step(step):
    return 1


def epoch_end(step):
    return (step + 1) % EVERY == 0


def epoch_start(step):
    return step % EVERY == 0


class SchedulersTest(unittest.TestCase):
    def wrong_steps(self, schedule, is_named=False, without_update=()):
        """Returns the steps whose rate differs from that of a loop which skips none.

        `schedule` maps what makes a scheduler to how often the script steps it after a step.
        """

        def rates(optimizer, steps, update):
            schedulers = [make(optimizer) for make in schedule]
            found = {}
            for step in steps(schedulers if is_named else []):
                found[step] = optimizer.param_groups[0]["lr"]
                update(step)
                for scheduler, calls in zip(schedulers, schedule.values(), strict=True):
                    for _ in range(0 if step in without_update else calls(step)):
                        scheduler.step()
            return found

        plain = apis.adamw(net())
        wanted = rates(plain, lambda _: range(TOTAL), lambda _: plain.step())
        always_up = {**SETTINGS, "train.sync_seconds": 1e-9}
        own = apis.started("Optimizer", "diloco", set=always_up).api
        found = rates(
            own,
            lambda share: own.steps(TOTAL, share=share),
            lambda step: own.skip_step() if step in without_update else own.step(),
        )
        own.close()
        self.assertLessEqual({0, 5, 6, 11, 12, 17, 18, 21}, found.keys())
        self.assertTrue(found.keys().isdisjoint([8, 9, 10, 14, 15, 16, 20]))
        return [step for step, rate in found.items() if rate != wanted[step]]

    @on(1)
    def test_those_of_every_step_are_advanced(self):
        with apis.told(None):
            for make, is_named in itertools.product(SCHEDULERS, [False, True]):
                self.assertEqual(self.wrong_steps({make: each_step}, is_named), [])
            self.assertEqual(self.wrong_steps({exponential: each_step}, False, [0, 5, 12]), [])

    @on(1)
    def test_those_of_epochs_are_left_alone(self):
        with apis.told(None):
            for make, is_named in itertools.product(SCHEDULERS, [False, True]):
                self.assertEqual(self.wrong_steps({make: epoch_end}, is_named), [])
            both = {lr_scheduler.LinearLR: each_step, exponential: epoch_end}
            self.assertEqual(self.wrong_steps(both), [])

    @on(1)
    def test_one_that_steps_once_per_process_keeps_that_stride(self):
        self.assertEqual(self.wrong_steps({exponential: lambda _: 2}), [])

    @on(1)
    def test_a_first_iteration_does_not_mislead(self):
        for make in SCHEDULERS:
            self.assertEqual(self.wrong_steps({make: epoch_start}), [])
        both = {lr_scheduler.LinearLR: each_step, exponential: epoch_start}
        self.assertEqual(self.wrong_steps(both, is_named=True), [])
        self.assertEqual(self.wrong_steps({exponential: lambda step: step > 0}), [])

    @on(1)
    def test_one_that_begins_among_the_skipped_steps_is_refused(self):
        self.assertEqual(self.wrong_steps({exponential: lambda step: step >= 6}), [])
        with self.assertRaisesRegex(starling.RunError, "begun or ceased to step its Exponential"):
            self.wrong_steps({exponential: lambda step: step >= 9})

    @on(1)
    def test_several_of_one_class_must_be_named(self):
        twins = {exponential: each_step, lambda optimizer: exponential(optimizer): epoch_end}
        self.assertEqual(self.wrong_steps(twins, is_named=True), [])
        with self.assertRaisesRegex(starling.ConfigError, r"share=\[first, second\]"):
            self.wrong_steps(twins)

    @on(1)
    def test_a_schedule_of_few_epochs_is_not_run_past_its_end(self):
        table = functools.partial(lr_scheduler.LambdaLR, lr_lambda=lambda k: [5, 4, 3, 2, 1][k])
        self.assertEqual(self.wrong_steps({table: epoch_start}), [])


if __name__ == "__main__":
    unittest.main()
