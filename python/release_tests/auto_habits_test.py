"""What DDP forbids in silence is an error under method="auto", in the job and inside its nodes."""

import copy
import os
import pickle
import signal
import unittest

import apis
import starling
import torch
import torch.distributed as dist
from apis import APIS, told
from staged_jobs import CHANGE, count_models, on_nodes_of, replaying, started, wide_net
from torch import nn
from workers import assert_same, loss, net, on, run, train

STEPS = 12
PROCESSES = 4
STAGES = {"all-reduce": 100, "nodes": CHANGE}  # the step of the change


def is_odd():
    """Is True in one process of each node."""
    return dist.get_rank() % 2 == 1


def module_of(loop):
    return getattr(loop.model, "module", loop.model)


def in_stage(stage, api="DataParallel", model=None, **options):
    """Returns a loop whose DDP has yet to make its first step in that stage."""
    on_nodes_of(2)
    loop = started(api, model, **replaying(STAGES[stage]), **options)
    if stage == "nodes":
        train(*loop[:2], range(CHANGE))
    return loop


def own_rates(loop):
    loop.optimizer.param_groups[0]["lr"] *= 1 + is_odd()
    train(*loop[:2])


def own_edits(loop):
    for step in range(STEPS):
        loss(loop.model, step).backward()
        next(loop.model.parameters()).grad.add_(is_odd())
        loop.optimizer.step()


def bypass_the_model(loop):
    train(nn.Sequential(*module_of(loop)), loop.optimizer)


def set_gradients(loop):
    params = list(loop.model.parameters())
    for step in range(2):
        gradients = torch.autograd.grad(loss(loop.model, step), params)
        for parameter, gradient in zip(params, gradients, strict=True):
            parameter.grad = gradient
        loop.optimizer.step()


def never_sync(loop):
    with loop.api.no_sync():
        train(*loop[:2])


def edit_before_the_average(loop):
    train(*loop[:2], range(3))
    module_of(loop)[0].bias.data += is_odd()
    loop.api.average()


def accumulate_unevenly(loop, uses_no_sync=False):
    for step in range(STEPS):
        if is_odd() and uses_no_sync:
            with loop.api.no_sync():
                loss(loop.model, STEPS + step).backward()
        elif is_odd():
            loss(loop.model, STEPS + step).backward()
        loss(loop.model, step).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()


def skip(loop, skips):
    for step in range(STEPS):
        if step in (2, 3) and skips:
            loop.api.skip_step()
        else:
            train(*loop[:2], [step])


def join(loop, steps):
    with loop.api.join():
        train(*loop[:2], range(steps))


class WithUnused(nn.Module):
    """Leaves out its last layer once `skips` is set."""

    def __init__(self):
        super().__init__()
        self.net = net()
        self.last = nn.Linear(3, 3).double()
        self.skips = False

    def forward(self, x):
        return self.net(x) if self.skips else self.last(self.net(x))


class ErrorsTest(unittest.TestCase):
    def check_parted(self, stage, api):
        for habit, words in [
            (own_rates, "learning rates that differ"),
            (own_edits, "an edit of gradients or weights"),
            (bypass_the_model, "gradients that were not averaged"),
            (set_gradients, "gradients that were not averaged"),
            (never_sync, "gradients that were not averaged"),
        ]:
            loop = in_stage(stage, api, net())
            with self.assertRaisesRegex(starling.RunError, words, msg=(habit, api)):
                habit(loop)

    @on(2)
    def test_what_parts_the_weights_under_all_reduce(self):
        for api in APIS:
            self.check_parted("all-reduce", api)

    @on(PROCESSES)
    def test_what_parts_the_weights_inside_a_node(self):
        self.check_parted("nodes", "DataParallel")

    @on(PROCESSES)
    def test_an_edit_between_two_comparisons_does_not_outlast_the_average(self):
        with self.assertRaisesRegex(starling.RunError, "an edit of gradients or weights"):
            edit_before_the_average(in_stage("all-reduce"))
        loop = in_stage("nodes")
        edit_before_the_average(loop)
        self.assertEqual(count_models(loop.model), 1)

    @on(PROCESSES)
    def test_unused_parameters_without_the_option_before_any_update(self):
        for stage in STAGES:
            for api in APIS:
                loop = in_stage(stage, api, WithUnused())
                module_of(loop).skips = True
                before = copy.deepcopy(module_of(loop))
                with self.assertRaisesRegex(starling.RunError, "find_unused_parameters=True"):
                    train(*loop[:2])
                assert_same(loop.model, before, 0)

    def check_out_of_step(self, habit, stages=STAGES):
        """The odd processes wait inside DDP, until their launcher ends them."""

        def work():
            loop = in_stage(stage)
            with self.assertRaisesRegex(starling.RunError, "out of step"):
                habit(loop)

        for stage in stages:
            count = PROCESSES if stage == "nodes" else 2
            run(count, work, lost=range(1, count, 2))

    def test_unequal_numbers_of_backward_passes(self):
        self.check_out_of_step(accumulate_unevenly)

    def test_a_process_that_skips_a_step_alone(self):
        self.check_out_of_step(lambda loop: skip(loop, skips=not is_odd()))

    def test_a_part_of_a_node_that_runs_out_of_batches(self):
        self.check_out_of_step(lambda loop: join(loop, 2 + is_odd()), ["nodes"])

    def test_a_process_that_makes_a_further_step(self):
        def habit(loop):
            train(*loop[:2], range(3 + is_odd()))
            loop.api.average()

        self.check_out_of_step(habit, ["all-reduce"])

    def test_a_dead_process_is_named(self):
        def work(stage, words_by_rank):
            loop = in_stage(stage, model=net())
            train(*loop[:2], range(3))
            dist.barrier()
            if dist.get_rank() == 3:
                os.kill(os.getpid(), signal.SIGKILL)
            with self.assertRaisesRegex(RuntimeError, words_by_rank[dist.get_rank()]):
                train(*loop[:2], range(100))

        run(PROCESSES, lambda: work("all-reduce", 3 * ["worker 3 is dead"]), lost=[3])
        # The other node sees only that this one has failed.
        run(PROCESSES, lambda: work("nodes", ["", "", "rank 3 is dead"]), lost=[0, 1, 3])

    @on(2)
    def test_a_copy_evaluates_and_refuses_to_train(self):
        loop = started("DataParallel")
        train(*loop[:2], range(2))
        for twin in copy.deepcopy(loop.model), pickle.loads(pickle.dumps(loop.model)):
            assert_same(loss(twin, 0).detach(), loss(loop.model.module, 0).detach(), 0)
            with self.assertRaisesRegex(starling.ConfigError, "trains a copy or a pickle"):
                train(twin, apis.adamw(twin))
            assert_same(twin, loop.model, 0)


class AllowedTest(unittest.TestCase):
    def check(self, habit, model=net):
        for stage, models in ("all-reduce", 1), ("nodes", 2):
            for api in APIS:
                loop = in_stage(stage, api, model())
                with told(None):
                    habit(loop)
                self.assertEqual(count_models(loop.model), models)
                loop.api.average()
                self.assertEqual(count_models(loop.model), 1)

    @on(PROCESSES)
    def test_unequal_numbers_of_passes_inside_no_sync(self):
        self.check(lambda loop: accumulate_unevenly(loop, uses_no_sync=True))

    @on(PROCESSES)
    def test_all_skip_a_step_or_a_whole_node_does(self):
        self.check(lambda loop: skip(loop, skips=True), wide_net)
        loop = in_stage("nodes")
        skip(loop, skips=dist.get_rank() < 2)
        self.assertEqual(count_models(loop.model), 2)

    @on(PROCESSES)
    def test_a_node_runs_out_of_batches_and_trains_on_afterwards(self):
        def habit(loop):
            join(loop, 2 if dist.get_rank() < 2 else 7)
            train(*loop[:2], range(4))  # Stale moments would part the weights.

        self.check(habit, wide_net)

    @on(2)
    def test_group_process_allows_what_ddp_forbids(self):
        for habit in own_rates, accumulate_unevenly, lambda loop: skip(loop, skips=is_odd()):
            loop = started("DataParallel", group="process")
            habit(loop)
            loop.api.average()
            self.assertEqual(count_models(loop.model), 1)

    @on(2)
    def test_weights_that_differ_by_rounding_become_those_of_rank_0(self):
        loop = started("DataParallel")
        train(*loop[:2], range(3))
        bias = loop.model.module[0].bias.data
        expected = bias.clone()
        if is_odd():
            bias.copy_(bias.nextafter(bias + 1))
        loop.api.average()
        assert_same(bias, expected, 0)

    @on(2)
    def test_the_average_finds_one_weight_that_differs(self):
        loop = started("DataParallel")
        train(*loop[:2], range(3))
        max(loop.model.parameters(), key=torch.numel).data[0, 1] += dist.get_rank()
        with self.assertRaisesRegex(starling.RunError, "the weights differ"):
            loop.api.average()

    @on(2)
    def test_a_model_that_is_frozen_at_the_end_has_an_average(self):
        loop = started("DataParallel")
        train(*loop[:2], range(3)).requires_grad_(False)
        loop.api.average()
        self.assertEqual(count_models(loop.model), 1)


def swap_frozen_layer(model, step):
    model[0].requires_grad_(step >= 2)
    model[3].requires_grad_(step < 5)


class FreezingTest(unittest.TestCase):
    def trained(self, api, **options):
        model = net()
        swap_frozen_layer(model, 0)
        loop = started(api, model, **options)
        train(*loop[:2], after=lambda step: swap_frozen_layer(model, step + 1))
        return model

    @on(2)
    def test_it_is_refused_inside_join(self):
        model = net()
        model[0].requires_grad_(False)
        loop = started("DataParallel", model)
        with self.assertRaisesRegex(starling.ConfigError, "inside join"), loop.api.join():
            train(*loop[:2], after=lambda _: model.requires_grad_(True))

    @on(2)
    def test_all_reduce_trains_as_one_process_would(self):
        expected = net()
        optimizer = apis.adamw(expected)
        for step in range(9):
            swap_frozen_layer(expected, step)
            optimizer.zero_grad()
            for rank in range(2):
                (loss(expected, step, rank) / 2).backward()
            optimizer.step()
        for api in APIS:
            for finds in False, True:
                assert_same(self.trained(api, find_unused_parameters=finds), expected, 1e-10)

    @on(PROCESSES)
    def test_the_processes_of_a_node_stay_equal(self):
        on_nodes_of(2)
        for options in replaying(1), replaying(CHANGE), {"group": "node"}:
            model = self.trained("DataParallel", **options)
            self.assertEqual(count_models(model[0]), 2)
            self.assertEqual(count_models(model), 2)


class ScriptsViewTest(unittest.TestCase):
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
