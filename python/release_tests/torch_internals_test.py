"""The private names of torch and the frameworks exist, and do what we use them for."""

import copy
import gc
import importlib
import mmap
import pathlib
import re
import threading
import time
import unittest
import warnings
import weakref
from unittest import mock

import apis
import starling.accelerate
import starling.fabric
import starling.hf
import starling.lightning
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from starling._base import _torch_internals as internals
from torch import nn
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
from torch.distributed.checkpoint import state_dict
from torch.distributed.fsdp import FullyShardedDataParallel
from torch.nn.parallel import DistributedDataParallel
from torch.utils.checkpoint import checkpoint
from torch.utils.data import DataLoader
from workers import net, on

ADAPTERS = [starling.accelerate, starling.fabric, starling.hf, starling.lightning]


def warnings_of(call):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        call()
    return [str(one.message) for one in caught if str(one.message).startswith("starling")]


class NamesTest(unittest.TestCase):
    def test_each_name_exists_and_its_loss_would_be_told(self):
        for module in internals, *ADAPTERS:
            lists = [value for name, value in vars(module).items() if "_NEEDS" in name]
            for place, names, loss in (need for needs in lists for need in needs):
                importlib.import_module(place.partition(":")[0])
                for name in names.split():
                    found, lost = (
                        warnings_of(lambda: internals.expect([(place, one, loss)], "v1"))  # noqa: B023
                        for one in (name, name + "_renamed")
                    )
                    self.assertEqual(found, [])
                    self.assertRegex(lost[0], f"lacks {name}_renamed, so .* tested with v1")

    def test_the_named_versions_are_the_pinned_ones(self):
        pinned = pathlib.Path(__file__).with_name("requirements.txt").read_text()
        for text in internals.TESTED, *(module._TESTED for module in ADAPTERS):
            package, *_, version = text.split()
            self.assertRegex(pinned, rf"(?m)^{package}=={re.escape(version)}\.")

    @on(2)
    def test_a_script_hears_of_a_missing_name(self):
        with apis.told(None):
            apis.started("Optimizer", "diloco")
        with mock.patch.object(torch.amp.GradScaler, "step", lambda self, optimizer: None):
            with apis.told("lacks found_inf, so GradScaler's gradients stay scaled. Starling is"):
                apis.started("DataParallel", "diloco")

    @unittest.skipUnless(dist.is_nccl_available(), "this torch has no NCCL")
    def test_nccl_reads_our_variables(self):
        with open(pathlib.Path(torch.__file__).parent / "lib/libtorch_cuda.so", "rb") as file:
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as library:
                for name in internals._WITHOUT_WATCHDOG:
                    self.assertGreater(library.find(name.encode()), 0, name)


class BehaviourTest(unittest.TestCase):
    def test_tensors(self):
        values = torch.zeros(2)
        before = internals.version(values)
        values[1:].add_(1)
        self.assertGreater(internals.version(values), before)
        parts = internals.sparse_parts(torch.sparse_coo_tensor([[1, 1]], [2.0, 3.0], [4]))
        self.assertEqual([part.tolist() for part in parts], [[[1, 1]], [2, 3]])

    @on(1)
    def test_a_default_group_that_is_never_freed_outlives_its_destruction(self):
        for is_kept in False, True:
            group = weakref.ref(internals.default_group())
            if is_kept:
                internals.never_free_default_group()
            dist.destroy_process_group()
            gc.collect()
            self.assertEqual(group() is not None, is_kept)
            dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)

    def test_a_load_marks_an_optimizer(self):
        optimizer = torch.optim.Optimizer(nn.Linear(1, 1).parameters(), {"lr": 1})
        state = optimizer.state_dict()
        self.assertFalse(internals.may_have_loaded(optimizer))
        optimizer.load_state_dict(state)
        self.assertTrue(internals.may_have_loaded(optimizer))

    def test_modules(self):
        model = nn.Linear(1, 1)
        names = [name for name, _ in torch.compile(model).named_parameters()]
        self.assertEqual([*map(internals.uncompiled, names)], ["weight", "bias"])
        model.register_buffer("cache", torch.zeros(1), persistent=False)
        held, caches = internals.buffers_of(model)
        model.cache = torch.ones(1)
        self.assertEqual((held["cache"].item(), caches), (1, {"cache"}))
        self.assertTrue(internals.is_fsdp1(object.__new__(FullyShardedDataParallel)))

    def test_names_lose_the_prefixes_of_wrappers(self):
        model = torch.compile(nn.ModuleDict({"submodule": checkpoint_wrapper(nn.Linear(1, 1))}))
        name, _ = next(model.named_parameters())
        self.assertNotEqual(internals.uncompiled(name), "submodule.weight")
        self.assertEqual(internals.without_wrappers(f"module.{name}"), "submodule.weight")

    def test_a_loader_without_its_persistent_workers_reads_a_new_batch_sampler(self):
        loader = DataLoader(
            range(4),
            batch_sampler=[[0, 1]],
            num_workers=1,
            persistent_workers=True,
            collate_fn=list,
        )
        self.addCleanup(internals.drop_persistent_workers, loader)
        self.assertEqual(list(loader), [[0, 1]])
        vars(loader).update(batch_sampler=[[2, 3]])
        self.assertEqual(list(loader), [[0, 1]])
        internals.drop_persistent_workers(loader)
        self.assertEqual(list(loader), [[2, 3]])

    def test_our_hooks_come_first_and_stay_out_of_copies(self):
        model, calls = nn.Linear(1, 1), []
        model.register_forward_pre_hook(lambda *_: calls.append("script"))
        internals.after_forward(model, lambda *_: calls.append("after"))
        for name in "forward", "save", "load":
            getattr(internals, f"before_{name}")(model, lambda *_, name=name: calls.append(name))
        for one in model, copy.deepcopy(model):
            one(torch.zeros(1))
            one.load_state_dict(one.state_dict())
        self.assertEqual(calls, ["forward", "script", "after", "save", "load", "script"])

    @on(1)  # A process that has run a backward pass cannot fork.
    def test_the_end_of_a_backward_pass_knows_whether_it_is_nested(self):
        def at_end():
            nested.append(internals.running_node() is not None)

        model, nested, x = nn.Linear(1, 1), [], torch.ones(1, requires_grad=True)
        model.weight.register_hook(lambda _: internals.after_backward(at_end))
        model(x).backward()
        checkpoint(model, x, use_reentrant=True).backward()
        self.assertEqual(nested, [False, True])

    @on(1)
    def test_grad_scaler_leaves_an_overflow_and_the_scale_to_the_optimizer(self):
        class Recording(internals.Unscaling):
            def step(self):
                return [float(vars(self)[name]) for name in internals.SCALER_ATTRIBUTES]

        weight, scaler = nn.Parameter(torch.ones(1)), torch.amp.GradScaler("cpu", init_scale=8)
        scaler.scale(weight.sum() * torch.inf).backward()
        self.assertEqual(scaler.step(Recording([weight], {})), [8, 1])

    def test_only_an_initialized_optimizer_takes_hooks(self):
        optimizer = torch.optim.SGD(nn.Linear(1, 1).parameters())
        self.assertTrue(internals.takes_hooks(optimizer))
        self.assertFalse(internals.takes_hooks(object.__new__(torch.optim.SGD)))

    def test_a_pre_hook_can_end_a_step(self):
        weight = nn.Parameter(torch.ones(1))
        weight.grad, optimizer = torch.ones(1), torch.optim.SGD([weight], 0.5)
        self.assertFalse(internals.has_step_hooks(optimizer))
        with optimizer.register_step_post_hook(lambda *_: None):
            self.assertTrue(internals.has_step_hooks(optimizer))
        optimizer.register_step_pre_hook(lambda *_: internals.end_of_step(optimizer, 7))
        self.assertTrue(internals.has_step_hooks(optimizer))
        self.assertEqual(warnings_of(lambda: self.assertEqual(optimizer.step(), 7)), [])
        self.assertEqual(weight.item(), 1)

    @on(2)
    def test_ddp(self):
        model, seen = net(), []
        model.register_forward_pre_hook(lambda *_: seen.append(internals.running_ddp()))
        setattr(model, internals.IGNORED_BY_DDP, ["0.bias"])
        model[0].bias.data.fill_(dist.get_rank())
        ddp, x = DistributedDataParallel(model), torch.zeros(1, 5).double()
        ddp(x), model(x)
        self.assertEqual((seen, model[0].bias[0].item()), ([ddp, None], dist.get_rank()))
        moved = internals.moved_as_by_ddp((x,), {"y": [x]}, x.device)
        self.assertEqual((moved[0][0].shape, moved[1]["y"][0].shape), (x.shape, x.shape))

    @on(2)
    def test_ddp_runs_around_a_call_of_its_module_and_tells_of_an_unfinished_pass(self):
        def backward(module):
            internals.before_ddp_forward(ddp)
            x = torch.full([1, 1], float(dist.get_rank()))
            internals.after_ddp_forward(ddp, [module(x)])[0].sum().backward()

        model = nn.Sequential(nn.Linear(1, 1), nn.Linear(1, 1))
        ddp = DistributedDataParallel(model)
        backward(model)
        internals.check_reduction_has_ended(ddp)
        self.assertEqual(model[0].weight.grad.item(), model[1].weight.item() / 2)
        backward(model[0])
        with self.assertRaisesRegex(RuntimeError, "find_unused_parameters"):
            internals.check_reduction_has_ended(ddp)

    @on(1)
    def test_ddp_tells_whether_its_reducer_is_compiled(self):
        self.assertFalse(internals.compiles_reducer(DistributedDataParallel(net())))
        with torch._dynamo.config.patch(optimize_ddp="python_reducer"):
            self.assertTrue(internals.compiles_reducer(DistributedDataParallel(net())))

    @on(1)
    def test_a_join_takes_another_hook_and_can_be_left(self):
        ddp, hook = DistributedDataParallel(net()), mock.Mock()
        self.assertFalse(internals.is_in_join(ddp))
        join = ddp.join()
        internals.replace_join_hook(join, hook)
        with join:
            self.assertTrue(internals.is_in_join(ddp))
        hook.post_hook.assert_called_once_with(True)
        internals.leave_join(ddp)
        self.assertFalse(internals.is_in_join(ddp))

    @on(2)
    def test_a_thread_is_seen_in_ddps_broadcast(self):
        def watch():
            while internals.call_of_thread(script) != ("broadcast", dist.group.WORLD):
                time.sleep(0.01)
            internals.default_store().set("seen", "")

        ddp, script = DistributedDataParallel(nn.BatchNorm1d(1)), threading.get_ident()
        if dist.get_rank() == 1:
            threading.Thread(target=watch, daemon=True).start()
        else:
            internals.default_store().wait(["seen"])
        ddp(torch.zeros(2, 1))

    @on(2)
    def test_process_groups(self):
        def watch():
            while (call := internals.call_of_thread(script)) != ("barrier", group):
                time.sleep(0.01)
            internals.default_store().set("seen", call[0])

        before, script = internals.collectives(), threading.get_ident()
        dist.all_reduce(torch.zeros(1))
        self.assertEqual(internals.collectives(), before + 1)
        group = dist.new_group()
        self.assertFalse(internals.has_failed(group, torch.device("cpu")))
        if dist.get_rank() == 0:
            threading.Thread(target=watch, daemon=True).start()
        else:
            self.assertEqual(internals.default_store().get("seen"), b"barrier")
        dist.barrier(group)

    @on(3)
    def test_a_group_that_only_its_members_make_leaves_later_ones_intact(self):
        heard, plain = [], vars(dist.ProcessGroup)["allreduce"]
        if dist.get_rank() > 0:
            group = internals.new_group_among([1, 2], "ours", None, None)
            self.assertIn(group, internals.process_groups())
            for listens in True, False:
                internals.set_collective_listener(heard.append, listens)
                dist.all_reduce(torch.zeros(1), group=group)
                dist.all_gather_into_tensor(torch.zeros(2), torch.zeros(1), group)
            self.assertEqual(heard, [group] * 2)
        self.assertIs(vars(dist.ProcessGroup)["allreduce"], plain)
        dist.barrier(dist.new_group())

    def test_a_shared_storage_is_known(self):
        tensor = torch.zeros(2)
        self.assertFalse(internals.is_shared(tensor))
        view = tensor[1:]
        self.assertTrue(internals.is_shared(view))

    @on(1)
    def test_distributed_checkpoints(self):
        class Recording(torch.optim.AdamW):
            def step(self, closure=None):
                seen.append(internals.only_makes_state(self))
                return super().step()

            def state_dict(self):
                seen.append(
                    (internals.in_distributed_checkpoint(), *internals.state_dict_options())
                )
                return super().state_dict()

        model, seen, options = net(), [], state_dict.StateDictOptions
        optimizer = Recording(model.parameters())
        for one in None, options(flatten_optimizer_state_dict=True), options(full_state_dict=True):
            state = state_dict.get_optimizer_state_dict(model, optimizer, options=one)
        optimizer.state_dict()
        forms = [(True, False, False), (True, True, False), (True, False, True), (False,) * 3]
        self.assertEqual(seen, [True, *forms])
        dcp.save(state, checkpoint_id="saved")
        internals.before_load_plans(lambda planner: seen.append(planner.original_state_dict))
        dcp.load(state, checkpoint_id="saved")
        self.assertIs(seen[-1]["state"], state["state"])

    @on(2)
    def test_a_distributed_checkpoint_shows_its_plans_and_what_it_loads(self):
        seen, state = [], {"nested": {"tensor": torch.ones(2)}}
        internals.edit_save_plans(
            lambda planner, plan: seen.append(planner.mappings) or plan,
            lambda plans: seen.append(sum(len(plan.items) for plan in plans)) or plans,
        )
        dcp.save(state, checkpoint_id="shown")
        self.assertEqual(seen, [{"nested.tensor": ("nested", "tensor")}, 1][: 2 - dist.get_rank()])
        self.assertTrue(internals.before_loads(seen.append))
        dcp.load(state, checkpoint_id="shown")
        self.assertIs(seen[-1]["nested"], state["nested"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
