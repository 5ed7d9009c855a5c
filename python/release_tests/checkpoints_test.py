"""Checkpoints as scripts write them: a file per process, rank 0 alone, or a distributed one."""

import copy
import functools
import itertools
import os
import tempfile
import unittest
from unittest import mock

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import APIS, Centred, Loop, adamw, off_ddp, told, wrap
from starling._checkpoints._saved_state import without_record
from starling._model import _parameters
from torch.distributed.checkpoint.default_planner import create_default_local_load_plan
from torch.distributed.checkpoint.state_dict import (
    StateDictOptions,
    get_state_dict,
    set_model_state_dict,
    set_optimizer_state_dict,
    set_state_dict,
)
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, mean, net, on, run, train

ORDERS = ["".join(order) for order in itertools.permutations("MOW")]


def saved(loop, model, file):
    torch.save({"model": model.state_dict(), "optimizer": loop.optimizer.state_dict()}, file)


def resumed(api, method, model_file, optimizer_file, order="MOW", make=net):
    """Loads the Model and the Optimizer, and Wraps, in this order."""
    model = make()
    model.apply(lambda module: getattr(module, "reset_parameters", int)())
    optimizer = adamw(model)
    for action in order:
        if action == "M":
            model.load_state_dict(torch.load(model_file)["model"])
        elif action == "O":
            optimizer.load_state_dict(torch.load(optimizer_file)["optimizer"])
        else:
            loop = wrap(api, model, optimizer, method)
            optimizer = loop.optimizer
    return loop


def interrupted(api, method, steps, make=net):
    """Saves a file in each process after `steps`, and returns the weights after 11."""
    model = make()
    loop = wrap(api, model, adamw(model), method)
    train(*loop[:2], range(steps))
    dist.barrier()
    saved(loop, model, f"{dist.get_rank()}.pt")
    with loop.api.averaged():
        torch.save({"model": model.state_dict()}, f"average{dist.get_rank()}.pt")
    dist.barrier()
    return flat(train(*loop[:2], range(steps, 11)))


def outer_state(loop):
    state = loop.optimizer.state_dict()["param_groups"][0]["starling"]["shard 0 of 1"]["shared"]
    return torch.cat(
        [state["engine"][f"algorithm/{name}"] for name in ("anchor", "outer_momentum")]
    )


class FilesTest(unittest.TestCase):
    @on(2)
    def test_a_file_per_process_resumes_exactly_in_any_order(self):
        own = f"{dist.get_rank()}.pt"
        for api, method in itertools.product(APIS, ["allreduce", "diloco", "gossip"]):
            wanted = interrupted(api, method, 5)
            files = [own, "0.pt", "average0.pt"]
            for order, model_file in zip(ORDERS * 2, files * 2 + files[1:] * 3, strict=True):
                with told(None):
                    loop = resumed(api, method, model_file, own, order)
                    got = flat(train(*loop[:2], range(5, 11)))
                self.assertTrue(got.equal(wanted), (api, method, order, model_file))
                loop.api.close()

    @on(2)
    def test_16_bit_weights_resume_exactly_too(self):
        make = functools.partial(net, dtype=torch.bfloat16)
        own = f"{dist.get_rank()}.pt"
        for api, method in itertools.product(APIS, ["diloco", "slow_link"]):
            wanted = interrupted(api, method, 4, make)
            for order in ORDERS:
                loop = resumed(api, method, own, own, order, make)
                assert_same(train(*loop[:2], range(4, 11)), wanted, 0)

    @on(2)
    def test_either_api_resumes_the_others_run_with_its_buffers(self):
        class Persistent(Centred):
            def __init__(self):
                super().__init__()
                self._non_persistent_buffers_set.clear()

        for writer, reader in itertools.permutations(APIS):
            wanted = interrupted(writer, "sparseloco", 5, Persistent)
            loop = resumed(reader, "sparseloco", "0.pt", f"{dist.get_rank()}.pt", "WOM", Persistent)
            assert_same(train(*loop[:2], range(5, 11)), wanted, 0)

    @on(2)
    def test_the_file_of_rank_0_keeps_what_is_shared_and_says_what_is_lost(self):
        for api, order in itertools.product(APIS, ["MOW", "WOM"]):
            wanted = interrupted(api, "allreduce", 6)
            with told(None):
                loop = resumed(api, "allreduce", "0.pt", "0.pt", order)
                assert_same(train(*loop[:2], range(6, 11)), wanted, 0)

            interrupted(api, "diloco", 6)
            by_hand = resumed(api, "diloco", "0.pt", f"{dist.get_rank()}.pt")
            moments = torch.load("0.pt")["optimizer"]["state"]
            for own, first in zip(by_hand.optimizer.state.values(), moments.values(), strict=True):
                own.update(first)
            with told("only the state of worker 0"):
                loop = resumed(api, "diloco", "0.pt", "0.pt", order)
                train(*loop[:2], range(6, 11))
            assert_same(loop.model, train(*by_hand[:2], range(6, 11)), 0)

    @on(4)
    def test_state_that_depends_on_the_neighbours_starts_anew_in_all_workers(self):
        interrupted("DataParallel", "gradient_tracking", 5)
        with told("starts anew: tracker"):
            loop = resumed("DataParallel", "gradient_tracking", "0.pt", "0.pt")
            train(*loop[:2], range(5, 6))
        own = loop.optimizer.state_dict()["param_groups"][0]["starling"]["shard 0 of 1"]
        engine = own[f"worker {dist.get_rank()}"]["engine"]
        assert_same(mean(engine["algorithm/tracker"]), mean(engine["algorithm/last_gradient"]))

    @on(4)
    def test_gossip_resumes_on_nodes_of_another_size(self):
        own = f"{dist.get_rank()}.pt"
        for method, words in ("gossip", None), ("choco_sgd", "had 4 workers on a node and has 2"):
            os.environ["LOCAL_WORLD_SIZE"] = "4"
            wanted = interrupted("DataParallel", method, 5)
            os.environ["LOCAL_WORLD_SIZE"] = "2"
            with told(words):
                loop = resumed("DataParallel", method, own, own)
                found = flat(train(*loop[:2], range(5, 11)))
            self.assertEqual(found.equal(wanted), words is None)

    def test_gossip_resumes_with_fewer_processes_on_its_node(self):
        def resume():
            own = f"{folder}/{dist.get_rank()}.pt"
            with told("the run had 4 workers and has 2"):
                loop = resumed("DataParallel", "gossip", own, own)
                self.assertEqual(next(loop.api.steps(11)), 5)
                train(*loop[:2], range(5, 6))
            self.assertEqual({int(one["step"]) for one in loop.optimizer.state.values()}, {6})

        def save_in_folder():
            loop = wrap("DataParallel", model := net(), adamw(model), "gossip")
            train(*loop[:2], range(5))
            saved(loop, model, f"{folder}/{dist.get_rank()}.pt")

        with tempfile.TemporaryDirectory() as folder:
            run(4, save_in_folder)
            run(2, resume)

    @on(2)
    def test_other_weights_become_the_anchor(self):
        for api in APIS:
            interrupted(api, "diloco", 2)
            torch.save({"model": net(seed=9).state_dict()}, other := f"other{dist.get_rank()}.pt")
            loop = resumed(api, "diloco", other, f"{dist.get_rank()}.pt", "WOM")
            loop.optimizer.param_groups[0]["lr"] = 0.0
            assert_same(train(*loop[:2], range(2, 9)), net(seed=9))

    @on(2)
    def test_stored_checksums_of_whole_tensors_tell_which_weights_were_loaded(self):
        model = net()
        loop = wrap("DataParallel", model, adamw(model), "diloco")
        train(*loop[:2], range(4))
        model.load_state_dict({"0.bias": torch.ones_like(model[0].bias)}, strict=False)
        saved(loop, model, own := f"{dist.get_rank()}.pt")
        wanted = flat(train(*loop[:2], range(4, 9)))
        with mock.patch.object(_parameters, "_HOST_ENTRIES", 3):
            again = resumed("DataParallel", "diloco", own, own)
            assert_same(train(*again[:2], range(4, 9)), wanted, 0)

    @on(2)
    def test_a_checkpoint_of_ddp_is_taken_with_a_warning(self):
        model = net()
        loop = wrap("plain", model, adamw(model), "allreduce")
        saved(loop, train(*loop[:2]).module, own := f"{dist.get_rank()}.pt")
        for api in APIS:
            with told("holds nothing of Starling's"):
                train(*resumed(api, "diloco", own, own)[:2])

    @on(2)
    def test_a_run_that_has_unfrozen_resumes_in_a_script_that_freezes_first(self):
        def frozen():
            model = net()
            model[0].requires_grad_(False)
            return model

        for api in APIS:
            model = frozen()
            loop = wrap(api, model, adamw(model), "diloco")
            train(*loop[:2], range(5), lambda step, m=model: m[0].requires_grad_(step >= 1))
            saved(loop, model, own := f"{dist.get_rank()}.pt")
            again = resumed(api, "diloco", own, own, "WMO", frozen)
            again.model.requires_grad_()
            assert_same(train(*again[:2], range(5, 9)), train(*loop[:2], range(5, 9)), 0)


def state_of(loop, **options):
    both = get_state_dict(loop.model, loop.optimizer, options=StateDictOptions(**options))
    return dict(zip(("model", "optimizer"), both, strict=True))


def load(loop, folder, partial=False, planner=dcp.DefaultLoadPlanner):
    state = state_of(loop)
    dcp.load(state, checkpoint_id=folder, planner=planner(allow_partial_load=partial))
    set_state_dict(*loop[:2], model_state_dict=state["model"], optim_state_dict=state["optimizer"])


def whole(model):
    return torch.cat(
        [getattr(p, "full_tensor", p.clone)().flatten() for p in model.parameters()]
    ).data


class OwnSavePlanner(dcp.DefaultSavePlanner):
    pass


class OwnLoadPlanner(dcp.DefaultLoadPlanner):
    def create_local_plan(self):
        return create_default_local_load_plan(self.state_dict, self.metadata)


class DistributedCheckpointTest(unittest.TestCase):
    @on(2)
    def test_the_tokens_since_the_last_outer_step_are_kept(self):
        def train_on_tokens(loop, steps):
            for step in steps:
                loop.api.add_tokens(1 + step * dist.get_rank())
                train(*loop[:2], [step])
            loop.optimizer.zero_grad()
            return loop.model

        for api in APIS:
            first, second = (
                wrap(api, model, adamw(model), "diloco") for model in (net(), net(seed=5))
            )
            train_on_tokens(first, range(5))
            with told(None):
                dcp.save(state_of(first), checkpoint_id=api)
                load(second, api)
                assert_same(*(train_on_tokens(loop, range(5, 9)) for loop in (first, second)), 0)

    @on(2)
    def test_flags_that_would_drop_the_state_are_refused(self):
        loop = wrap("DataParallel", model := net(), adamw(model), "diloco")
        train(*loop[:2], range(2))
        for flag in "cpu_offload", "full_state_dict":
            with self.assertRaisesRegex(starling.ConfigError, "would lose Starling's state"):
                state_of(loop, flatten_optimizer_state_dict=True, **{flag: True})

    @on(4)
    def test_each_workers_moments_are_stored_once(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        apart = dist.new_group()
        ways = [  # of saving and of loading, and the further sets of moments
            (lambda f: {}, {}, 0),
            (lambda f: {"storage_writer": dcp.FileSystemWriter(f)}, {"partial": True}, 0),
            (lambda f: {}, {"planner": OwnLoadPlanner}, 0),
            (lambda f: {"planner": OwnSavePlanner()}, {}, 1),
        ]
        for inside, (k, way) in itertools.product(["", "ddp", "fsdp"], enumerate(ways)):

            def start(seed, inside=inside):
                model = fully_shard(net(seed), mesh=mesh) if inside == "fsdp" else net(seed)
                tensors = [*model.parameters()]
                optimizer = torch.optim.AdamW([{"params": tensors[1::2]}, {"params": tensors[::2]}])
                group = mesh if inside else None
                return wrap("DataParallel", model, optimizer, "diloco", group=group)

            first, second, folder = start(0), start(5), f"once{inside}{k}"
            saving, loading, more = way
            train(*first[:2], range(4)).zero_grad()
            with told(None):
                options = {"checkpoint_id": folder, "process_group": apart, **saving(folder)}
                written = dcp.async_save(state_of(first), **options)
                wanted = whole(train(*first[:2], range(4, 9)))
                stored = written.result().state_dict_metadata
                load(second, folder, **loading)
                self.assertTrue(whole(train(*second[:2], range(4, 9))).equal(wanted), folder)
            count = sum(one.size.numel() for name, one in stored.items() if "exp_avg" in name)
            self.assertEqual(count, 2 * len(wanted) * ((2 if inside else 4) + more), folder)

    @on(2)
    def test_saving_copies_nothing(self):
        model = torch.nn.Linear(2048, 2048, dtype=torch.float32)
        loop = wrap("DataParallel", model, adamw(model), "diloco")
        loop.model(model.bias.detach()).sum().backward()
        loop.optimizer.step()
        for save in loop.optimizer.state_dict, lambda: state_of(loop):
            with torch.autograd.profiler.profile(profile_memory=True) as profile:
                save()
            largest = max(event.self_cpu_memory_usage for event in profile.function_events)
            self.assertLessEqual(largest, model.weight.nbytes / 2)

    @on(4)
    def test_it_resumes_exactly_and_saving_changes_nothing(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        cases = [
            ("diloco", True, lambda model: torch.optim.SGD(model.parameters(), 0.1)),
            ("gossip", True, adamw),
            ("diloco", False, adamw),
            ("allreduce", False, adamw),
        ]
        for api, (k, (method, shards, make)) in itertools.product(APIS, enumerate(cases)):

            def start(seed, api=api, method=method, shards=shards, make=make):
                model = fully_shard(net(seed), mesh=mesh) if shards else net(seed)
                # DDP's first pass has other buckets, and so adds four gradients in another order.
                options = {"group": mesh} if shards else off_ddp(api, method)
                return wrap(api, model, make(model), method, **options)

            wanted, first, second = whole(train(*start(0)[:2])), start(0), start(5)
            train(*first[:2], range(4)).zero_grad()
            with told(None):
                dcp.save(state_of(first), checkpoint_id=f"{api}{k}")
                load(second, f"{api}{k}")
                for loop in first, second:
                    got = whole(train(*loop[:2], range(4, 9)))
                    self.assertTrue(got.equal(wanted), (api, k, loop is first))

    @on(4)
    def test_the_full_state_of_rank_0_says_what_is_lost(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        models = [fully_shard(net(seed), mesh=mesh) for seed in range(2)]
        first, second = (wrap("DataParallel", m, adamw(m), "diloco", group=mesh) for m in models)
        train(*first[:2], range(3)).zero_grad()
        states = [state_of(first, full_state_dict=True)]
        dist.broadcast_object_list(states)
        with told("nothing of shard 1 of 2"):
            set_state_dict(
                *second[:2],
                model_state_dict=states[0]["model"],
                optim_state_dict=states[0]["optimizer"],
                options=StateDictOptions(full_state_dict=True),
            )
            second.optimizer.param_groups[0]["lr"] = 0.0
            train(*second[:2], range(3, 5))
        assert_same(whole(second.model), whole(first.model), 0)

    @on(2)
    def test_what_would_lose_the_state_is_told(self):
        model = net()
        loop = wrap("DataParallel", model, adamw(model), "diloco")
        train(*loop[:2], range(4))
        dcp.save(state := {"optimizer": loop.optimizer.state_dict()}, checkpoint_id="direct")
        dcp.load(state, checkpoint_id="direct")
        with told("through get_state_dict()"):
            loop.optimizer.load_state_dict(state["optimizer"])

    def test_allreduce_resumes_with_another_number_of_shards(self):
        def start(seed):
            mesh = init_device_mesh("cpu", (dist.get_world_size(),))
            model = fully_shard(net(seed), mesh=mesh)
            starling.Optimizer(model, "methods/allreduce", inner := adamw(model), group=mesh)
            return Loop(model, inner, None)

        def moments(loop):
            states = loop.optimizer.state.values()
            return torch.cat([state["exp_avg"].full_tensor().flatten() for state in states])

        def save(folder):
            train(*(loop := start(0))[:2], range(3))
            dcp.save(state_of(loop), checkpoint_id=f"{folder}/all")
            torch.save([whole(loop.model), moments(loop)], f"{folder}/{dist.get_rank()}.pt")

        def resume(folder):
            load(loop := start(1), f"{folder}/all")
            weights, averages = torch.load(f"{folder}/0.pt")
            assert_same(whole(loop.model), weights, 0)
            assert_same(moments(loop), averages, 0)
            train(*loop[:2], range(3, 4))

        with tempfile.TemporaryDirectory() as folder:
            run(2, lambda: save(folder))
            run(3, lambda: resume(folder))

    def test_the_number_of_workers_may_change(self):
        def start(api):
            model = net()
            return wrap(api, model, adamw(model), "diloco")

        def save(folder):
            loop = start("DataParallel")
            train(*loop[:2], range(6))
            dcp.save(state_of(loop), checkpoint_id=f"{folder}/all")
            if dist.get_rank() == 0:
                saved(loop, loop.model.module, f"{folder}/0.pt")
                torch.save(outer_state(loop), f"{folder}/outer.pt")

        def resume(folder):
            for api, distributed in itertools.product(APIS, [False, True]):
                with told(f"had 3 workers and has {dist.get_world_size()}. The outer step's"):
                    if distributed:
                        load(loop := start(api), f"{folder}/all", partial=api == APIS[0])
                    else:
                        loop = resumed(api, "diloco", f"{folder}/0.pt", f"{folder}/0.pt")
                    train(*loop[:2], range(6, 8))
                assert_same(outer_state(loop), torch.load(f"{folder}/outer.pt"), 0)
                train(*loop[:2], range(8, 9))
                assert_same(loop.model, mean(flat(loop.model)))

        with tempfile.TemporaryDirectory() as folder:
            run(3, lambda: save(folder))
            for count in 2, 4:
                run(count, lambda: resume(folder))


def by_functions(loop, move, **options):
    move(state := state_of(loop, **options))
    if move.func is dcp.load:
        model, optimizer = state.values()
        chosen = StateDictOptions(**options)
        set_state_dict(
            *loop[:2], model_state_dict=model, optim_state_dict=optimizer, options=chosen
        )


def as_objects(loop, move):
    state_of(loop)  # It gives a new optimizer the tensors to load into.
    move({"model": loop.model, "optimizer": loop.optimizer})


def as_dicts(loop, move):
    state_of(loop)
    move(state := {"model": loop.model.state_dict(), "optimizer": loop.optimizer.state_dict()})
    if move.func is dcp.load:
        loop.optimizer.load_state_dict(state["optimizer"])


WAYS = [
    by_functions,
    functools.partial(by_functions, flatten_optimizer_state_dict=True),
    functools.partial(by_functions, cpu_offload=True),
    as_objects,
    as_dicts,
]


def with_inner(method, seed, **options):
    """Returns a loop that saves its torch optimizer, and steps Starling's."""
    model = net(seed)
    inner = adamw(model)
    return Loop(model, inner, wrap("Optimizer", model, inner, method, **options).api)


def as_ddp(seed):
    """Returns a loop that averages its gradients without Starling, and has no wrapper's keys."""
    model = net(seed)
    optimizer = adamw(model)

    def average_gradients(*_):
        for parameter in model.parameters():
            parameter.grad.copy_(mean(parameter.grad))

    optimizer.register_step_pre_hook(average_gradients)
    return Loop(model, optimizer, optimizer)


def assert_same_ends(*loops):
    assert_same(*(train(loop.model, loop.api, range(4, 8)) for loop in loops), 0)


class PlainCheckpointTest(unittest.TestCase):
    """Checkpoints whose torch optimizer has no record of Starling's in its groups."""

    @on(2)
    def test_allreduce_resumes_exactly_in_every_way(self):
        for (k, way), is_ddp in itertools.product(enumerate(WAYS), [True, False]):
            first = as_ddp(0) if is_ddp else with_inner("allreduce", 0)
            train(first.model, first.api, range(4)).zero_grad()
            with told(None):
                way(first, functools.partial(dcp.save, checkpoint_id=f"{k}{is_ddp}"))
                second = with_inner("allreduce", 1)
                way(second, functools.partial(dcp.load, checkpoint_id=f"{k}{is_ddp}"))
                assert_same_ends(first, second)

    @on(2)
    def test_the_full_state_of_rank_0_resumes_allreduce(self):
        for broadcast in False, True:
            first, second = as_ddp(0), with_inner("allreduce", 1)
            train(first.model, first.api, range(4)).zero_grad()
            state = copy.deepcopy(state_of(first, full_state_dict=True))
            model, optimizer = ({}, {}) if broadcast and dist.get_rank() else state.values()
            chosen = StateDictOptions(full_state_dict=True, broadcast_from_rank0=broadcast)
            set_model_state_dict(second.model, model, options=chosen)
            set_optimizer_state_dict(*second[:2], optimizer, options=chosen)
            assert_same_ends(first, second)

    @on(2)
    def test_several_optimizers_resume_from_one_state(self):
        def together(loops):
            models = torch.nn.ModuleList(loop.model for loop in loops)
            return Loop(models, [loop.optimizer for loop in loops], None)

        firsts = [as_ddp(seed) for seed in (0, 1)]
        seconds = [with_inner("allreduce", seed) for seed in (2, 3)]
        for loop in firsts:
            train(loop.model, loop.api, range(4)).zero_grad()
        dcp.save(state_of(together(firsts)), checkpoint_id="both")
        load(together(seconds), "both")
        for pair in zip(firsts, seconds, strict=True):
            assert_same_ends(*pair)

    @on(2)
    def test_other_methods_load_it_with_a_warning(self):
        for k, way in enumerate(WAYS):
            first, second = as_ddp(0), with_inner("diloco", 1)
            train(first.model, first.api, range(3)).zero_grad()
            way(first, functools.partial(dcp.save, checkpoint_id=str(k)))
            with told("holds nothing of Starling's"):
                way(second, functools.partial(dcp.load, checkpoint_id=str(k)))
            assert_same(second.model, first.model, 0)
            self.assertEqual({int(one["step"]) for one in second.optimizer.state.values()}, {3})
            train(second.model, second.api, range(3, 6))

    @on(2)
    def test_a_record_of_each_process_resumes_exactly(self):
        own = f"rank {dist.get_rank()}"
        for as_object in False, True:
            first, second = with_inner("diloco", 0), with_inner("diloco", 1)
            train(first.model, first.api, range(4)).zero_grad()
            # Release 0f58983e's starling.Optimizer had only the top-level key, with fewer entries.
            record = first.api.state_dict()["starling"]
            del record["loss"], record["sums_before_load"]
            plain = without_record(first.optimizer.state_dict())
            saved = {own: {**plain, "starling": record}}
            dcp.save(saved, checkpoint_id=str(as_object))
            state_of(second)
            with told(None):
                state = {own: second.api if as_object else second.api.state_dict()}
                dcp.load(state, checkpoint_id=str(as_object))
                if not as_object:
                    second.api.load_state_dict(state[own])
                assert_same_ends(first, second)

    @on(2)
    def test_a_key_of_the_script_is_still_missed(self):
        loop = with_inner("allreduce", 0)
        dcp.save({"model": loop.model}, checkpoint_id="model")
        with self.assertRaisesRegex(dcp.CheckpointException, "Missing key.*optimizer.state"):
            dcp.load(state_of(loop), checkpoint_id="model")


if __name__ == "__main__":
    unittest.main()
