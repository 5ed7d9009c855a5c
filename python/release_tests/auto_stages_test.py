"""method="auto" leaves all-reduce where that pays, and resumes and replays across the change."""

import copy
import itertools
import json
import unittest
from unittest import mock

import apis
import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import APIS, told
from fake_times import pretend, pretend_probes, pretend_waits
from staged_jobs import (
    CHANGE,
    INTERVAL,
    LOCAL,
    count_models,
    history,
    load,
    on_nodes_of,
    printed,
    recipes_of,
    replaying,
    saved,
    started,
    wide_net,
)
from starling._auto._choice import TimeShares
from starling._loop import _stages
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import bf16_compress_hook
from torch.distributed.checkpoint.state_dict import (
    StateDictOptions,
    get_state_dict,
    set_model_state_dict,
    set_optimizer_state_dict,
)
from workers import assert_same, flat, loss, on, train

ALL_REDUCE = "methods/allreduce"
RECIPE = "methods/slow_link"
FIXED = {"mixing.every_steps": INTERVAL, "algorithm.config.delay": 1}
STEPS = 14


def two_nodes(test):
    @on(4)
    def on_two_nodes(self):
        on_nodes_of(2)
        test(self)

    return on_two_nodes


def changes_of(loop):
    choices = loop.api.history["choice"]
    by_method = itertools.groupby(zip(recipes_of(loop), choices, strict=True), lambda one: one[0])
    return {method: next(found)[1]["at_step"] for method, found in by_method}


def result_of(loop):
    """Returns the average, with which a loop over steps() ends by itself."""
    loop.api.average()
    return loop.model


class ChoiceTest(unittest.TestCase):
    @two_nodes
    def test_it_stays_exact_while_nothing_is_a_tenth_sooner(self):
        pretend_waits(0.1)
        loop = started("DataParallel")
        with printed() as text:
            train(*loop[:2], range(150))
        assert_same(loop.model, train(*started("DDP")[:2], range(150)), 0)
        (message,) = text.getvalue().splitlines()
        self.assertIn("has waited for 9% of a step of 110.0 ms", message)
        self.assertIn("so auto stays exact", message)

    @two_nodes
    def test_bfloat16_is_that_of_ddps_hook(self):
        pretend_waits(0.4)
        options = {"bucket_cap_mb": 0.001}
        loop = started("DataParallel", wide_net(width=20), **options)
        with printed() as text:
            train(*loop[:2], range(STEPS))
        self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, "BF16": 8})
        self.assertIn('set={"mixing.precision": "BF16"}', text.getvalue())
        ddp = started("DDP", wide_net(width=20), **options)
        train(*ddp[:2], range(8))
        ddp.model.register_comm_hook(None, lambda state, bucket: bf16_compress_hook(state, bucket))
        assert_same(loop.model, train(*ddp[:2], range(8, STEPS)), 0)

    @two_nodes
    def test_a_slow_link_gives_the_recipe_between_nodes_which_a_history_replays(self):
        pretend_waits(10)
        pretend(exchange_steps=3)
        for api in APIS:
            loop = started(api)
            with told(None), printed() as text:
                train(*loop[:2], loop.api.steps(40))
            self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, RECIPE: 3})
            leaves, interval = text.getvalue().splitlines()
            self.assertRegex(leaves, f'waited for 91%.*From step 3 on.*"{RECIPE}", group="node"')
            self.assertRegex(interval, f'chosen method="{RECIPE}".* for 2 workers.*group="node"')
            recorded = json.loads(json.dumps(loop.api.history))
            replay = started(api, set={"faults": recorded})
            self.assertEqual(count_models(train(*replay[:2], range(40))), 2)
            assert_same(result_of(replay), loop.model, 0)
            self.assertEqual(replay.api.history, recorded)

    @two_nodes
    def test_only_a_lasting_slowdown_makes_it_leave_later_and_it_never_returns(self):
        def link(step):
            pretend_waits(10 if step in range(30, 37) or step in range(80, 110) else 0)

        pretend(exchange_steps=0)
        for settings, leaves in ({}, True), ({"adapt": False}, False):
            link(0)
            loop = started("DataParallel", set=settings)
            train(*loop[:2], range(140), link)
            self.assertEqual([*changes_of(loop)], [ALL_REDUCE, RECIPE][: 1 + leaves])
            if leaves:
                self.assertIn(changes_of(loop)[RECIPE], range(88, 100))

    @two_nodes
    def test_it_stays_if_all_reduce_inside_a_node_is_as_slow(self):
        pretend_waits(10)
        pretend_probes(TimeShares(bfloat16=1, in_node=0.95))
        loop = started("DataParallel")
        train(*loop[:2], range(STEPS))
        self.assertEqual(recipes_of(loop), [ALL_REDUCE])

    @two_nodes
    def test_the_probe_spares_a_very_slow_link_the_first_stage(self):
        pretend(exchange_steps=3)
        with mock.patch.object(_stages, "_LONGEST_ALL_REDUCE_SECONDS", -1e9), printed() as text:
            loop = started("DataParallel")
            train(*loop[:2])
        self.assertEqual(changes_of(loop), {RECIPE: 0})
        self.assertIn("one all-reduce would take over", text.getvalue())
        replay = started("DataParallel", set={"faults": loop.api.history})
        assert_same(train(*replay[:2]), loop.model, 0)

    @two_nodes
    def test_the_recipes_fields_get_advice_on_groups(self):
        with told('group="node" would make a worker of each node'):
            started("DataParallel", set=FIXED)
        with told(None):
            started("DataParallel", set=FIXED, group="process")

    @two_nodes
    def test_a_history_that_does_not_fit_is_refused(self):
        first, second = history()["choice"]
        for options, words in [
            ({**replaying(), "group": "process"}, "takes none of group="),
            ({"set": {"faults": history(), **FIXED}}, "no fields of the recipe"),
            ({"set": {"faults": {"choice": [second, first]}}}, "damaged"),
            ({"set": {"faults": {"choice": [first, "second"]}}}, "damaged"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, words):
                started("DataParallel", **options)


class ChangeTest(unittest.TestCase):
    @two_nodes
    def test_it_is_ddp_and_then_the_recipe_with_ddp_in_each_node(self):
        ddp = started("DDP")
        train(*ddp[:2], range(CHANGE))
        of_recipe = {"faults": {"choice": [{"at_step": 0, **LOCAL}], "revision": 2}}
        expected = started("DataParallel", set=of_recipe, group="node")
        load(expected, saved(ddp))
        with told("resume is not exact"):
            train(*expected[:2], expected.api.steps(STEPS, start=CHANGE))
        for api in APIS:
            loop = started(api, **replaying())
            with told(None):
                train(*loop[:2], range(STEPS))
                assert_same(result_of(loop), expected.model, 0)

    @on(2)
    def test_nodes_of_one_process(self):
        on_nodes_of(1)
        loop = started("DataParallel", **replaying())
        train(*loop[:2], range(STEPS))
        self.assertEqual(count_models(loop.model), 2)
        self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, RECIPE: CHANGE})

    @two_nodes
    def test_all_stop_after_the_same_step_at_the_change(self):
        loop = started("DataParallel", **replaying())
        for step in loop.api.steps(200):
            train(*loop[:2], [step])
            if loop.api.should_stop(step >= CHANGE - 1 and dist.get_rank() == 2):
                break
        steps = [None] * 4
        dist.all_gather_object(steps, step)
        self.assertEqual(len(set(steps)), 1)
        self.assertLess(step, 199)


class ResumeTest(unittest.TestCase):
    def checkpoints(self, loop, save=saved):
        found = {}

        def after(step):
            if step + 1 in (CHANGE - 2, CHANGE, CHANGE + 1, CHANGE + 5):
                found[step + 1] = save(loop)

        train(*loop[:2], range(STEPS), after)
        return found

    @two_nodes
    def test_before_at_and_after_the_change(self):
        for api in APIS:
            loop = started(api, **replaying())
            checkpoints = self.checkpoints(loop)
            own = flat(loop.model)
            result = result_of(loop)
            for step, checkpoint in checkpoints.items():
                for uses_steps in False, True:
                    with told(None):
                        resumed = load(started(api, **replaying()), checkpoint)
                        steps = resumed.api.steps(STEPS) if uses_steps else range(step, STEPS)
                        assert_same(train(*resumed[:2], steps), result if uses_steps else own, 0)
                    self.assertEqual(resumed.api.history, history())
                    resumed.api.close()

    @two_nodes
    def test_a_checkpoint_holds_the_change_without_a_history(self):
        pretend_waits(10)
        pretend(exchange_steps=3)
        for api in APIS:
            loop = started(api)
            found = {}
            train(*loop[:2], range(30), lambda step: found.update({step + 1: saved(loop)}))  # noqa: B023
            for step in 3, 20:
                resumed = load(started(api), found[step])
                resumed = load(started(api), saved(resumed))  # It has not trained in between.
                assert_same(train(*resumed[:2], range(step, 30)), loop.model, 0)
                self.assertEqual(resumed.api.history, loop.api.history)

    @two_nodes
    def test_a_run_goes_back_to_an_earlier_stage_and_processes_load_in_turn(self):
        for api in APIS:
            loop = started(api, **replaying())
            checkpoints = self.checkpoints(loop)
            expected = copy.deepcopy(getattr(loop.model, "module", loop.model))
            for step in CHANGE - 2, CHANGE + 5:
                resumed = loop if step < CHANGE else started(api, **replaying())
                for rank in range(4):
                    if rank == dist.get_rank():
                        load(resumed, checkpoints[step])
                    dist.barrier()
                assert_same(train(*resumed[:2], range(step, STEPS)), expected, 0)

    @two_nodes
    def test_with_torch_distributed_checkpoint(self):
        def state_of(loop, **options):
            states = get_state_dict(*loop[:2], options=StateDictOptions(**options))
            return dict(zip(["model", "optimizer"], states, strict=True))

        def restore(loop, state, **options):
            chosen = StateDictOptions(**options)
            set_model_state_dict(loop.model, state["model"], options=chosen)
            set_optimizer_state_dict(*loop[:2], state["optimizer"], options=chosen)

        def save(loop):
            folder = f"checkpoint{next(numbers)}"
            dcp.save(state_of(loop), checkpoint_id=folder)
            return folder

        numbers = itertools.count()
        for api, options in itertools.product(APIS, [replaying(), {"group": "process"}]):
            pretend(exchange_steps=1)
            loop = started(api, **options)
            for step, folder in self.checkpoints(loop, save).items():
                resumed = started(api, **(options if "set" in options else {}))
                state = state_of(resumed)
                dcp.load(state, checkpoint_id=folder)
                restore(resumed, state)
                with told(None):
                    assert_same(train(*resumed[:2], range(step, STEPS)), loop.model, 0)
                resumed.api.close()
        whole = copy.deepcopy(state_of(loop, full_state_dict=True, cpu_offload=True))
        resumed = started("DataParallel")
        restore(resumed, whole, full_state_dict=True, broadcast_from_rank0=True)
        steps = []
        with told("only the state of worker 0"):
            train(*resumed[:2], resumed.api.steps(STEPS + 1), steps.append)
        self.assertEqual(steps, [STEPS])
        self.assertEqual(recipes_of(resumed)[0], RECIPE)

    @two_nodes
    def test_a_checkpoint_with_a_worker_for_each_process_keeps_them(self):
        pretend(exchange_steps=3)
        for api in APIS:
            loop = started(api, group="process")
            checkpoint = self.checkpoints(loop)[CHANGE + 5]
            own = flat(loop.model)
            resumed = load(started(api), checkpoint)
            with told(None):
                assert_same(train(*resumed[:2], resumed.api.steps(STEPS)), result_of(loop), 0)
            self.assertEqual(resumed.api.history, loop.api.history)
            replay = started(api, set={"faults": loop.api.history})
            assert_same(train(*replay[:2], range(STEPS)), own, 0)

    @two_nodes
    def test_several_optimizers(self):
        def job(checkpoint=None):
            net = wide_net()
            model = starling.DataParallel(net, method="auto", **replaying())
            parts = [net, torch.optim.SGD(net[:2].parameters(), 0.1), apis.adamw(net[2:])]
            for part, state in zip(parts, copy.deepcopy(checkpoint or []), strict=False):
                part.load_state_dict(state)
            found = {}
            for step in model.steps(STEPS):
                if step in (2, 8) and dist.get_rank() == 1:
                    model.skip_step()
                else:
                    loss(model, step).backward()
                    for optimizer in reversed(parts[1:]):
                        optimizer.step()
                        optimizer.zero_grad()
                found[step + 1] = copy.deepcopy([part.state_dict() for part in parts])
            return net, found

        expected, checkpoints = job()
        self.assertEqual(count_models(expected), 1)
        for step in CHANGE - 1, CHANGE, CHANGE + 1, CHANGE + 3:
            assert_same(job(checkpoints[step])[0], expected, 0)


if __name__ == "__main__":
    unittest.main()
