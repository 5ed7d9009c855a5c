"""method="auto" leaves all-reduce where that pays, and resumes and replays across the change."""

import copy
import itertools
import json
import pathlib
import tempfile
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
    EXACT,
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
from starling._base._torch_internals import IGNORED_BY_DDP
from starling._loop import _regimes
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import (
    allreduce_hook,
    bf16_compress_hook,
)
from torch.distributed.algorithms.join import Join
from torch.distributed.checkpoint.state_dict import (
    StateDictOptions,
    get_state_dict,
    set_model_state_dict,
    set_optimizer_state_dict,
)
from torch.distributed.optim import ZeroRedundancyOptimizer
from workers import assert_same, flat, loss, mean, on, run, train

ALL_REDUCE = "methods/allreduce"
RECIPE = "methods/slow_link"
FIXED = {"mixing.every_steps": INTERVAL, "algorithm.config.delay": 1}
STEPS = 14
VERY_SLOW = 99  # steps of waiting, at which local steps beat every width
# Without this option, DDP's first step after a resume has other buckets, and so other sums.
BITWISE = {"find_unused_parameters": True, **replaying()}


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


def checkpoint_after(steps, api, **options):
    loop = started(api, **options)
    train(*loop[:2], range(steps))
    return loop, saved(loop)


def result_of(loop):
    """Returns the average, with which a loop over steps() ends by itself."""
    loop.api.average()
    return loop.model


class ChoiceTest(unittest.TestCase):
    @two_nodes
    def test_it_stays_exact_while_nothing_is_a_twentieth_sooner(self):
        pretend_waits(0.05)
        loop = started("DataParallel")
        with printed() as text:
            train(*loop[:2], range(150))
        assert_same(loop.model, train(*started("DDP")[:2], range(150)), 0)
        (message,) = text.getvalue().splitlines()
        self.assertIn("has waited for 5% of a step of 105.0 ms", message)
        self.assertIn("so auto stays exact", message)

    @two_nodes
    def test_bfloat16_is_that_of_ddps_hook(self):
        options = {"bucket_cap_mb": 0.001}
        choices = [{"at_step": 0, **EXACT}, {"at_step": 8, **EXACT, "precision": "BF16"}]
        settings = {"faults": {**history(), "choice": choices}}
        loop = started("DataParallel", wide_net(width=20), set=settings, **options)
        train(*loop[:2], range(STEPS))
        ddp = started("DDP", wide_net(width=20), **options)
        train(*ddp[:2], range(8))
        ddp.model.register_comm_hook(None, lambda state, bucket: bf16_compress_hook(state, bucket))
        assert_same(loop.model, train(*ddp[:2], range(8, STEPS)), 0)

    @two_nodes
    def test_a_slow_link_gives_the_recipe_between_nodes_which_a_history_replays(self):
        pretend_waits(VERY_SLOW)
        pretend(exchange_steps=3)
        for api in APIS:
            loop = started(api)
            with told(None), printed() as text:
                train(*loop[:2], loop.api.steps(40))
            self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, 2: 3, RECIPE: 11})
            _, leaves, interval = text.getvalue().splitlines()
            self.assertRegex(
                leaves, f'leaves all-reduce.*From step 11 on.*"{RECIPE}", group="node"'
            )
            self.assertRegex(interval, f'chosen method="{RECIPE}".* for 2 workers.*group="node"')
            recorded = json.loads(json.dumps(loop.api.history))
            replay = started(api, set={"faults": recorded})
            self.assertEqual(count_models(train(*replay[:2], range(40))), 2)
            assert_same(result_of(replay), loop.model, 0)
            self.assertEqual(replay.api.history, recorded)

    @two_nodes
    def test_a_plain_loop_stays_synchronous_and_is_told_once_what_local_steps_need(self):
        pretend_waits(VERY_SLOW)
        for api, longest_seconds in zip(APIS, (20, -1e9), strict=True):
            limit = mock.patch.object(_regimes, "_LONGEST_ALL_REDUCE_SECONDS", longest_seconds)
            with limit, told(None), printed() as text:
                loop = started(api)
                train(*loop[:2], range(60))
            self.assertEqual(recipes_of(loop)[-1], 2)
            self.assertEqual(count_models(loop.model), 1)
            (offer,) = [line for line in text.getvalue().splitlines() if "local_steps" in line]
            self.assertRegex(offer, r"Local steps should reach a loss \d+% sooner.*model.steps")

    @on(2)
    def test_only_auto_takes_local_steps(self):
        with self.assertRaisesRegex(starling.ConfigError, 'belongs to method="auto"'):
            started("DataParallel", method="diloco", local_steps=True)

    @two_nodes
    def test_zero_across_nodes_is_shown_the_line_that_avoids_it(self):
        pretend_waits(3)
        for group, is_told in (None, True), (starling.node_group(), False):
            with printed() as text:
                model = starling.DataParallel(wide_net(), method="auto")
                optimizer = ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam, group)
                train(model, optimizer, range(STEPS))
            self.assertEqual(text.getvalue().count("process_group=starling.node_group()"), is_told)

    @two_nodes
    def test_only_a_lasting_slowdown_makes_it_leave_later_and_it_never_returns(self):
        def link(step):
            pretend_waits(VERY_SLOW if step in range(30, 32) or step in range(80, 150) else 0)

        pretend(exchange_steps=0)
        for settings, leaves in ({}, True), ({"adapt": False}, False):
            link(0)
            loop = started("DataParallel", set=settings, local_steps=True)
            train(*loop[:2], range(160), link)
            self.assertEqual(
                [*changes_of(loop)], [ALL_REDUCE, 2, RECIPE] if leaves else [ALL_REDUCE]
            )
            if leaves:
                self.assertIn(changes_of(loop)[2], range(84, 100))

    @two_nodes
    def test_it_makes_no_local_steps_if_all_reduce_inside_a_node_is_as_slow(self):
        pretend_waits(VERY_SLOW, node_time_share=0.95)
        loop = started("DataParallel")
        train(*loop[:2], range(STEPS))
        self.assertNotIn(RECIPE, recipes_of(loop))

    @two_nodes
    def test_it_stays_exact_if_the_wait_is_due_to_a_crowded_processor(self):
        pretend_waits(VERY_SLOW)
        pretend_probes(exact_ms=1)
        loop = started("DataParallel")
        with printed() as text:
            train(*loop[:2], range(30))
        self.assertEqual(recipes_of(loop), [ALL_REDUCE])
        self.assertIn("so auto stays exact", text.getvalue())

    @two_nodes
    def test_the_probe_spares_a_very_slow_link_the_first_stage(self):
        pretend(exchange_steps=3)
        with mock.patch.object(_regimes, "_LONGEST_ALL_REDUCE_SECONDS", -1e9), printed() as text:
            loop = started("DataParallel", local_steps=True)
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


def with_parameter(dtype):
    """Returns a network whose first layer also adds a parameter of that type."""
    module = wide_net()
    module[0].extra = nn.Parameter(torch.ones(1, dtype=dtype))
    module[0].register_forward_hook(lambda layer, _, y: y + (1j * y * layer.extra).real.float())
    return module


class Communicating(torch.optim.SGD):
    def step(self, closure=None):
        dist.all_reduce(torch.zeros(1))
        super().step(closure)


class WithMasterWeights(torch.optim.Optimizer):
    def __init__(self, params):
        super().__init__(params, {"lr": 0.01})

    def step(self, closure=None):
        for parameter in self.param_groups[0]["params"]:
            master = self.state[parameter].setdefault("master", parameter.data.clone())
            parameter.data.copy_(master.sub_(0.01 * parameter.grad))


class ObstaclesTest(unittest.TestCase):
    """A script that could not follow a change stays with all-reduce on a slow link."""

    def check(self, words, module=None, make_optimizer=apis.adamw, script=train):
        on_nodes_of(1)
        pretend_waits(VERY_SLOW)
        model = starling.DataParallel(module or wide_net(), method="auto", local_steps=True)
        optimizer = make_optimizer(model)
        with printed() as text:
            script(model, optimizer)
            train(model, optimizer, range(2))
        self.assertNotIn(RECIPE, [one["recipe"] for one in model.history["choice"]])
        self.assertRegex(text.getvalue(), f"no local steps, which this script rules out: .*{words}")
        self.assertEqual(text.getvalue().count("rules out"), 1)
        return model

    @on(2)
    def test_of_the_optimizer(self):
        def zero(model):
            return ZeroRedundancyOptimizer(model.parameters(), torch.optim.Adam)

        def take_turns(model, optimizer):
            other = apis.adamw(model)
            for step in range(9):
                train(model, other if step % 2 else optimizer, [step])

        self.check("ZeroRedundancyOptimizer communicates", make_optimizer=zero)
        self.check("Communicating communicates", None, lambda one: Communicating(one.parameters()))
        self.check("copy of the weights", None, lambda one: WithMasterWeights(one.parameters()))
        self.check("take turns", script=take_turns)

    @on(2)
    def test_of_lbfgs(self):
        def closure():
            optimizer.zero_grad()
            value = loss(model, 0)
            value.backward()
            return mean(value)

        on_nodes_of(1)
        pretend_waits(VERY_SLOW)
        model = starling.DataParallel(wide_net(), method="auto")
        optimizer = torch.optim.LBFGS(model.parameters(), 0.01, max_iter=2)
        with printed() as text:
            for _ in range(9):
                optimizer.step(closure)
        self.assertIn("rules out: LBFGS", text.getvalue())
        self.assertEqual(model.history["choice"][-1]["precision"], "BF16")
        self.assertEqual(count_models(model), 1)

    @on(2)
    def test_of_the_model(self):
        self.check("float64", with_parameter(torch.float64))
        tied = wide_net()
        tied[1].bias.data = tied[0].bias.data
        self.check("share their memory", tied)
        ignoring = wide_net()
        setattr(ignoring, IGNORED_BY_DDP, ["0.bias"])
        self.check("0.bias is trained", ignoring)

    @on(2)
    def test_complex_gradients_keep_their_imaginary_part_in_few_bits(self):
        model = self.check("complex64", with_parameter(torch.complex64))
        self.assertEqual(model.history["choice"][-1]["bits"], 2)
        self.assertNotEqual(model.module[0].extra.grad.imag, 0)

    @on(2)
    def test_of_libraries_that_drive_ddp(self):
        def take_reducer(model, optimizer):
            self.assertIsInstance(model.reducer, dist.Reducer)
            train(model, optimizer)

        def in_join(model, optimizer):
            with Join([model]):
                train(model, optimizer)

        self.check("reducer", script=take_reducer)
        self.check("torch's Join", script=in_join)

    @on(2)
    def test_of_a_hook_which_also_rules_out_fewer_bits(self):
        def with_hook(model, optimizer):
            model.register_comm_hook(None, allreduce_hook)
            train(model, optimizer)

        # It times only its own hook, so only the probe at the start can find the link slow.
        with mock.patch.object(_regimes, "_LONGEST_ALL_REDUCE_SECONDS", -1e9):
            model = self.check("a communication hook of its own", script=with_hook)
        self.assertEqual(len(model.history["choice"]), 1)


class ChangeTest(unittest.TestCase):
    @two_nodes
    def test_it_waits_for_the_end_of_join_at_the_narrowest_width(self):
        pretend_waits(VERY_SLOW)
        pretend(exchange_steps=3)
        loop = started("DataParallel", local_steps=True)
        with loop.api.join():
            train(*loop[:2], range(5 + dist.get_rank()))
        self.assertEqual(count_models(loop.model), 1)
        self.assertEqual(count_models(train(*loop[:2], range(2))), 2)
        self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, 2: 3, RECIPE: 8})

    @two_nodes
    def test_it_is_ddp_and_then_the_recipe_with_ddp_in_each_node(self):
        ddp = started("DDP")
        train(*ddp[:2], range(CHANGE))
        of_recipe = {"faults": {"choice": [{"at_step": 0, **LOCAL}], "revision": 3}}
        expected = started("DataParallel", set=of_recipe, group="node")
        load(expected, saved(ddp))
        with told("resume is not exact"):
            train(*expected[:2], expected.api.steps(STEPS, start=CHANGE))
        for api in APIS:
            loop = started(api, **replaying())
            with told(None):
                train(*loop[:2], range(STEPS))
                assert_same(result_of(loop), expected.model, 0)

    @two_nodes
    def test_a_view_of_the_weights_follows_them_across_it(self):
        for api in APIS:
            model = wide_net()
            views = [parameter.detach() for parameter in model.parameters()]
            with told(None):
                loop = started(api, model, **replaying())
                train(*loop[:2], range(STEPS))
            self.assertTrue(all(map(torch.equal, views, loop.model.parameters())))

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
            loop = started(api, **BITWISE)
            checkpoints = self.checkpoints(loop)
            own = flat(loop.model)
            result = result_of(loop)
            for step, checkpoint in checkpoints.items():
                for uses_steps in False, True:
                    with told(None):
                        resumed = load(started(api, **BITWISE), checkpoint)
                        steps = resumed.api.steps(STEPS) if uses_steps else range(step, STEPS)
                        assert_same(train(*resumed[:2], steps), result if uses_steps else own, 0)
                    self.assertEqual(resumed.api.history, history())
                    resumed.api.close()

    @two_nodes
    def test_a_checkpoint_holds_the_change_without_a_history(self):
        pretend_waits(VERY_SLOW)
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
    def test_a_run_that_goes_back_before_the_change_keeps_its_local_steps(self):
        for api in APIS:
            loop = started(api, **replaying())
            checkpoint = self.checkpoints(loop)[CHANGE - 2]
            steps = []
            with told("the checkpoint is of all-reduce"):
                assert_same(load(loop, checkpoint).model, load(started("DDP"), checkpoint).model, 0)
                train(*loop[:2], loop.api.steps(STEPS), steps.append)
            self.assertEqual(steps, [*range(CHANGE - 2, STEPS)])
            self.assertEqual(changes_of(loop), {ALL_REDUCE: 0, RECIPE: CHANGE - 2})

    @two_nodes
    def test_processes_load_in_turn(self):
        for api in APIS:
            loop = started(api, **BITWISE)
            checkpoints = self.checkpoints(loop)
            for step in CHANGE - 2, CHANGE + 5:
                resumed = started(api, **BITWISE)
                for rank in range(4):
                    if rank == dist.get_rank():
                        load(resumed, checkpoints[step])
                    dist.barrier()
                assert_same(train(*resumed[:2], range(step, STEPS)), loop.model, 0)

    @two_nodes
    def test_a_node_without_the_checkpoint_is_refused(self):
        for api, steps in itertools.product(APIS, [CHANGE - 2, CHANGE + 5]):
            _, checkpoint = checkpoint_after(steps, api, **replaying())
            resumed = started(api)
            if dist.get_rank() < 2:
                load(resumed, checkpoint)
            with self.assertRaisesRegex(starling.RunError, "worker 2 starts at step 0"):
                train(*resumed[:2], resumed.api.steps(STEPS))

    def test_bfloat16_says_so_between_machines_and_is_exact_on_one(self):
        def on_two_machines():
            on_nodes_of(1)
            choices = [{"at_step": 0, **EXACT}, {"at_step": 8, **EXACT, "precision": "BF16"}]
            recorded = {**history(), "choice": choices}
            loop, checkpoint = checkpoint_after(10, "DataParallel", set={"faults": recorded})
            (folder / str(dist.get_rank())).write_bytes(checkpoint)
            pretend_waits(0.09)
            resumed = load(started("DataParallel"), checkpoint)
            with printed() as text:
                train(*resumed[:2], range(10, 20))
            assert_same(resumed.model, train(*loop[:2], range(10, 20)), 0)
            self.assertEqual(changes_of(resumed), {ALL_REDUCE: 0, "BF16": 8})
            self.assertIn("All-reduce in bfloat16 has waited", text.getvalue())

        def on_one():
            checkpoint = (folder / str(dist.get_rank())).read_bytes()
            loop, ddp = (load(started(api), checkpoint) for api in ("DataParallel", "DDP"))
            with told(None):
                train(*loop[:2], loop.api.steps(STEPS))
            assert_same(loop.model, train(*ddp[:2], range(10, STEPS)), 0)
            self.assertEqual(recipes_of(loop), [ALL_REDUCE])

        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            run(2, on_two_machines)
            run(2, on_one)

    def test_on_one_machine_local_steps_become_all_reduce_from_the_mean(self):
        def on_two_machines():
            on_nodes_of(1)
            for api in APIS:
                _, checkpoint = checkpoint_after(CHANGE + 6, api, **replaying())
                (folder / f"{api}{dist.get_rank()}").write_bytes(checkpoint)

        def on_one():
            ddp = load(started("DDP"), (folder / f"DataParallel{dist.get_rank()}").read_bytes())
            for parameter in ddp.model.parameters():
                parameter.data.copy_(mean(parameter))
                for moment in ddp.optimizer.state[parameter].values():
                    dist.broadcast(moment, 0)
            train(*ddp[:2], range(CHANGE + 6, STEPS))
            for api in APIS:
                loop = load(started(api), (folder / f"{api}{dist.get_rank()}").read_bytes())
                with told("On one machine the run goes on with exact all-reduce"):
                    train(*loop[:2], range(CHANGE + 6, STEPS))
                assert_same(loop.model, ddp.model, 1e-4)
                self.assertEqual(count_models(loop.model), 1)
                self.assertEqual(changes_of(loop), {ALL_REDUCE: CHANGE + 6})

        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            run(2, on_two_machines)
            run(2, on_one)

    @two_nodes
    def test_one_optimizer_for_two_wrappers_across_the_change(self):
        def job():
            net = wide_net()
            halves = net[:2], net[2:]
            parts = [starling.DataParallel(half, method="auto", **BITWISE) for half in halves]
            return apis.Loop(nn.Sequential(*parts), apis.adamw(net), parts[1])

        loop = job()
        checkpoints = self.checkpoints(loop)
        self.assertEqual([*map(count_models, loop.model)], [2, 2])
        self.assertEqual(loop.api.history, history())
        for step in CHANGE - 2, CHANGE + 5:
            resumed = load(job(), checkpoints[step])
            assert_same(train(*resumed[:2], range(step, STEPS)), loop.model, 0)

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
        for api, options in itertools.product(APIS, [BITWISE, {"group": "process"}]):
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
            model = starling.DataParallel(net, method="auto", **BITWISE)
            parts = [net, torch.optim.SGD(net[:2].parameters(), 0.1), apis.adamw(net[2:])]
            for part, state in zip(parts, copy.deepcopy(checkpoint or []), strict=False):
                part.load_state_dict(state)
            found = {}
            for step in model.steps(STEPS):
                if step == 2 or (step == 8 and dist.get_rank() < 2):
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
