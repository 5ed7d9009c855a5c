"""Checkpoints as scripts write them: a file per process, rank 0 alone, or a distributed one."""

import itertools
import tempfile
import unittest

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from faces import FACES, Centred, adamw, told, wrap
from torch.distributed.checkpoint.state_dict import StateDictOptions, get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, mean, net, on, run, train

ORDERS = ["".join(order) for order in itertools.permutations("MOW")]


def saved(loop, model, file):
    torch.save({"model": model.state_dict(), "optimizer": loop.optimizer.state_dict()}, file)


def resumed(face, method, model_file, optimizer_file, order="MOW", make=net):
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
            loop = wrap(face, model, optimizer, method)
            optimizer = loop.optimizer
    return loop


def interrupted(face, method, steps, make=net):
    """Saves a file in each process after `steps`, and returns the weights after 11."""
    model = make()
    loop = wrap(face, model, adamw(model), method)
    train(*loop[:2], range(steps))
    dist.barrier()
    saved(loop, model, f"{dist.get_rank()}.pt")
    with loop.face.averaged():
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
        for face, method in itertools.product(FACES, ["allreduce", "diloco", "gossip"]):
            wanted = interrupted(face, method, 5)
            files = [own, "0.pt", "average0.pt"]
            for order, model_file in zip(ORDERS * 2, files * 2 + files[1:] * 3, strict=True):
                with told(None):
                    loop = resumed(face, method, model_file, own, order)
                    got = flat(train(*loop[:2], range(5, 11)))
                self.assertTrue(got.equal(wanted), (face, method, order, model_file))
                loop.face.close()

    @on(2)
    def test_either_face_resumes_the_others_run_with_its_buffers(self):
        class Persistent(Centred):
            def __init__(self):
                super().__init__()
                self._non_persistent_buffers_set.clear()

        for writer, reader in itertools.permutations(FACES):
            wanted = interrupted(writer, "sparseloco", 5, Persistent)
            loop = resumed(reader, "sparseloco", "0.pt", f"{dist.get_rank()}.pt", "WOM", Persistent)
            assert_same(train(*loop[:2], range(5, 11)), wanted, 0)

    @on(2)
    def test_the_file_of_rank_0_keeps_what_is_shared_and_says_what_is_lost(self):
        for face, order in itertools.product(FACES, ["MOW", "WOM"]):
            wanted = interrupted(face, "allreduce", 6)
            with told(None):
                loop = resumed(face, "allreduce", "0.pt", "0.pt", order)
                assert_same(train(*loop[:2], range(6, 11)), wanted, 0)

            interrupted(face, "diloco", 6)
            by_hand = resumed(face, "diloco", "0.pt", f"{dist.get_rank()}.pt")
            moments = torch.load("0.pt")["optimizer"]["state"]
            for own, first in zip(by_hand.optimizer.state.values(), moments.values(), strict=True):
                own.update(first)
            with told("only the state of worker 0"):
                loop = resumed(face, "diloco", "0.pt", "0.pt", order)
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

    @on(2)
    def test_other_weights_become_the_anchor(self):
        for face in FACES:
            interrupted(face, "diloco", 2)
            torch.save({"model": net(seed=9).state_dict()}, other := f"other{dist.get_rank()}.pt")
            loop = resumed(face, "diloco", other, f"{dist.get_rank()}.pt", "WOM")
            loop.optimizer.param_groups[0]["lr"] = 0.0
            assert_same(train(*loop[:2], range(2, 9)), net(seed=9))

    @on(2)
    def test_a_checkpoint_of_ddp_is_taken_with_a_warning(self):
        model = net()
        loop = wrap("plain", model, adamw(model), "allreduce")
        saved(loop, train(*loop[:2]).module, own := f"{dist.get_rank()}.pt")
        for face in FACES:
            with told("holds nothing of Starling's"):
                train(*resumed(face, "diloco", own, own)[:2])

    @on(2)
    def test_a_run_that_has_unfrozen_resumes_in_a_script_that_freezes_first(self):
        def frozen():
            model = net()
            model[0].requires_grad_(False)
            return model

        for face in FACES:
            model = frozen()
            loop = wrap(face, model, adamw(model), "diloco")
            train(*loop[:2], range(5), lambda step, m=model: m[0].requires_grad_(step >= 1))
            saved(loop, model, own := f"{dist.get_rank()}.pt")
            again = resumed(face, "diloco", own, own, "WMO", frozen)
            again.model.requires_grad_()
            assert_same(train(*again[:2], range(5, 9)), train(*loop[:2], range(5, 9)), 0)


def state_of(loop, **options):
    both = get_state_dict(loop.model, loop.optimizer, options=StateDictOptions(**options))
    return dict(zip(("model", "optimizer"), both, strict=True))


def load(loop, folder, partial=False):
    state = state_of(loop)
    dcp.load(
        state, checkpoint_id=folder, planner=dcp.DefaultLoadPlanner(allow_partial_load=partial)
    )
    set_state_dict(*loop[:2], model_state_dict=state["model"], optim_state_dict=state["optimizer"])


def whole(model):
    return torch.cat(
        [getattr(p, "full_tensor", p.clone)().flatten() for p in model.parameters()]
    ).data


class DistributedCheckpointTest(unittest.TestCase):
    @on(4)
    def test_it_resumes_exactly_and_saving_changes_nothing(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        cases = [
            ("diloco", True, lambda model: torch.optim.SGD(model.parameters(), 0.1)),
            ("gossip", True, adamw),
            ("diloco", False, adamw),
            ("allreduce", False, adamw),
        ]
        for face, (k, (method, shards, make)) in itertools.product(FACES, enumerate(cases)):

            def start(seed, face=face, method=method, shards=shards, make=make):
                model = fully_shard(net(seed), mesh=mesh) if shards else net(seed)
                return wrap(face, model, make(model), method, group=mesh if shards else None)

            wanted, first, second = whole(train(*start(0)[:2])), start(0), start(5)
            train(*first[:2], range(4)).zero_grad()
            with told(None):
                dcp.save(state_of(first), checkpoint_id=f"{face}{k}")
                load(second, f"{face}{k}")
                for loop in first, second:
                    got = whole(train(*loop[:2], range(4, 9)))
                    self.assertTrue(got.equal(wanted), (face, k, loop is first))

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
        with self.assertRaisesRegex(starling.ConfigError, "flatten_optimizer_state_dict"):
            state_of(loop, flatten_optimizer_state_dict=True)
        dcp.save(state := {"optimizer": loop.optimizer.state_dict()}, checkpoint_id="direct")
        dcp.load(state, checkpoint_id="direct")
        with told("through get_state_dict()"):
            loop.optimizer.load_state_dict(state["optimizer"])

    def test_the_number_of_workers_may_change(self):
        def start(face):
            model = net()
            return wrap(face, model, adamw(model), "diloco")

        def save(folder):
            loop = start("DataParallel")
            train(*loop[:2], range(6))
            dcp.save(state_of(loop), checkpoint_id=f"{folder}/all")
            if dist.get_rank() == 0:
                saved(loop, loop.model.module, f"{folder}/0.pt")
                torch.save(outer_state(loop), f"{folder}/outer.pt")

        def resume(folder):
            for face, distributed in itertools.product(FACES, [False, True]):
                with told(f"had 3 workers and has {dist.get_world_size()}. The outer step's"):
                    if distributed:
                        load(loop := start(face), f"{folder}/all", partial=True)
                    else:
                        loop = resumed(face, "diloco", f"{folder}/0.pt", f"{folder}/0.pt")
                    train(*loop[:2], range(6, 8))
                assert_same(outer_state(loop), torch.load(f"{folder}/outer.pt"), 0)
                train(*loop[:2], range(8, 9))
                assert_same(loop.model, mean(flat(loop.model)))

        with tempfile.TemporaryDirectory() as folder:
            run(3, lambda: save(folder))
            for count in 2, 4:
                run(count, lambda: resume(folder))


if __name__ == "__main__":
    unittest.main()
