"""starling.AccumAdamW as a torch optimizer, and the paper's method with it."""

import copy
import itertools
import os
import tempfile
import unittest
import warnings

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import APIS, wrap
from staged_jobs import on_nodes_of
from torch import nn
from torch.distributed.checkpoint.state_dict import (
    get_state_dict,
    set_optimizer_state_dict,
    set_state_dict,
)
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import DTensor, Partial, Replicate
from torch.testing._internal.two_tensor import TwoTensor
from workers import assert_same, flat, net, on, train

PAPER = "gossip_accum_adam"
SETTINGS = {"lr": 0.05, "betas": (0.7, 0.9), "eps": 1e-3, "weight_decay": 0.2}
SHAPES = (), (0,), (31,), (32,), (5, 13), (3, 2, 4, 4), (700, 801)


def tensors(dtype=torch.float64, shapes=SHAPES):
    generator = torch.Generator().manual_seed(0)
    return [nn.Parameter(torch.randn(one, generator=generator).to(dtype)) for one in shapes]


def stepped(optimizer, steps, after_step=lambda: None):
    parameters = [one for group in optimizer.param_groups for one in group["params"]]
    for step in steps:
        generator = torch.Generator().manual_seed(step + 1)
        for one in parameters:
            one.grad = torch.randn(one.shape, generator=generator).to(one.dtype)
        optimizer.step()
        after_step()
    return torch.cat([one.detach().flatten() for one in parameters])


def by_the_equations(x, gradients, window, lr, betas, eps, weight_decay):
    (beta1, beta2), m, v, b = betas, 0, 0, 0
    for t, g in enumerate(gradients, 1):
        k = -(-t // window)
        b = b + g / window
        first = (beta1 * m + (1 - beta1) * g) / (1 - beta1**k)
        second = (beta2 * v + (1 - beta2) * g * g) / (1 - beta2**k)
        x = (1 - lr * weight_decay) * x - lr * first / (second.sqrt() + eps)
        if t % window == 0:
            m, v, b = beta1 * m + (1 - beta1) * b, beta2 * v + (1 - beta2) * b * b, 0
    return x


def assert_close(got, wanted, tolerance=1e-12):
    torch.testing.assert_close(got, wanted, rtol=tolerance, atol=tolerance)


class UpdateTest(unittest.TestCase):
    def test_it_follows_the_equations_with_any_layout_and_number_of_threads(self):
        self.addCleanup(torch.set_num_threads, torch.get_num_threads())
        for threads, is_transposed in (1, False), (3, False), (1, True):
            torch.set_num_threads(threads)
            parameters = tensors()
            if is_transposed:
                parameters[4] = nn.Parameter(parameters[4].detach().T)
            start = torch.cat([one.detach().flatten() for one in parameters])
            gradients = []

            def record(parameters=parameters, gradients=gradients):
                gradients.append(torch.cat([one.grad.flatten() for one in parameters]))

            got = stepped(starling.AccumAdamW(parameters, window=3, **SETTINGS), range(7), record)
            assert_close(got, by_the_equations(start, gradients, 3, **SETTINGS))

    def test_with_a_window_of_one_it_is_adamw(self):
        tolerances = {torch.float32: 1e-5, torch.complex128: 1e-12, torch.bfloat16: 2**-5}
        for dtype, tolerance in tolerances.items():
            for maximize in False, True:
                ours, theirs = (tensors(dtype, SHAPES[:-1]) for _ in range(2))
                ours = starling.AccumAdamW(ours, window=1, maximize=maximize, **SETTINGS)
                theirs = torch.optim.AdamW(theirs, maximize=maximize, **SETTINGS)
                assert_close(stepped(ours, range(4)), stepped(theirs, range(4)), tolerance)

    def test_one_cycle_changes_its_rate_and_its_momentum_in_each_group(self):
        results = []
        for kind, options in (torch.optim.AdamW, {}), (starling.AccumAdamW, {"window": 1}):
            first, second = tensors(shapes=[(40,), (3,)])
            groups = [{"params": [first]}, {"params": [second], "weight_decay": 0.5}]
            optimizer = kind(groups, **options)
            scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, [0.1, 0.3], total_steps=9)
            results.append(stepped(optimizer, range(8), scheduler.step))
        assert_close(*results)

    def test_a_parameter_without_a_gradient_keeps_its_own_count(self):
        used, unused = tensors(shapes=[(3,), (3,)])
        optimizer = starling.AccumAdamW([used, unused], **SETTINGS)
        used.grad = torch.ones_like(used)
        optimizer.step()
        late = stepped(optimizer, range(5))[3:]
        alone = starling.AccumAdamW(tensors(shapes=[(3,), (3,)]), **SETTINGS)
        assert_close(late, stepped(alone, range(5))[3:], 0)

    def test_grad_scaler_skips_an_overflow(self):
        (x,) = tensors(torch.float32, [(3,)])
        optimizer = starling.AccumAdamW([x])
        scaler = torch.amp.GradScaler("cpu")
        for factor in 1, torch.inf, 1:
            optimizer.zero_grad()
            scaler.scale(factor * x.sum()).backward()
            scaler.step(optimizer)
            scaler.update()
        self.assertEqual(optimizer.state[x]["step"], 2)
        assert_close(optimizer.state[x]["accum_grad"], torch.full((3,), 2 / 4))

    def test_mistakes_are_refused(self):
        mistakes = {"window": 0, "betas": (1, 0.9), "lr": -1, "eps": torch.nan, "amsgrad": True}
        for name, value in mistakes.items():
            with self.assertRaisesRegex(ValueError, name):
                starling.AccumAdamW(tensors(), **{name: value})
        table = nn.Embedding(3, 2, sparse=True)
        table(torch.tensor([1])).sum().backward()
        with self.assertRaisesRegex(RuntimeError, "sparse"):
            starling.AccumAdamW(table.parameters()).step()
        with self.assertRaisesRegex(ValueError, "amsgrad"):
            saved = torch.optim.AdamW(table.parameters(), amsgrad=True).state_dict()
            starling.AccumAdamW(table.parameters()).load_state_dict(saved)


class CheckpointTest(unittest.TestCase):
    def test_it_resumes_bitwise_inside_a_window(self):
        optimizer = starling.AccumAdamW(tensors(), **SETTINGS)
        stepped(optimizer, range(6))
        resumed = starling.AccumAdamW(copy.deepcopy(optimizer.param_groups[0]["params"]))
        resumed.load_state_dict(copy.deepcopy(optimizer.state_dict()))
        duplicate = copy.deepcopy(optimizer)
        wanted = stepped(optimizer, range(6, 10))
        assert_close(stepped(resumed, range(6, 10)), wanted, 0)
        assert_close(stepped(duplicate, range(6, 10)), wanted, 0)

    def test_adamws_moments_keep_their_meaning_and_it_takes_them_back(self):
        def move(optimizer):
            before = x.detach().clone()
            x.grad = torch.full_like(x, 3)
            optimizer.step()
            return before - x.detach()

        (x,) = tensors(shapes=[(3,)])
        adamw = torch.optim.AdamW([x], 0.1, eps=1e-30, weight_decay=0)
        for _ in range(400):
            move(adamw)
        ours = starling.AccumAdamW([x])
        ours.load_state_dict(adamw.state_dict())
        for _ in range(8):  # A constant gradient moves a weight by the rate.
            assert_close(move(ours), torch.full_like(x, 0.1))
        adamw = torch.optim.AdamW([x])
        adamw.load_state_dict(ours.state_dict())
        for _ in range(4):  # The second moment is scaled to the nearest power of two.
            self.assertLess((move(adamw) / 0.1).log2().abs().max(), 0.25)
        self.assertEqual(adamw.state[x]["step"], 412)
        ours.load_state_dict(adamw.state_dict())
        self.assertLess((move(ours) / 0.1).log2().abs().max(), 0.25)

    def test_saving_changes_no_later_bit(self):
        for dtype in torch.float32, torch.bfloat16:
            saving, other = (starling.AccumAdamW(tensors(dtype, SHAPES[:5])) for _ in range(2))
            found = stepped(saving, range(14), saving.state_dict)
            assert_close(found, stepped(other, range(14)), 0)

    def test_it_takes_a_checkpoint_whose_steps_are_numbers(self):
        adamw = torch.optim.AdamW(tensors(shapes=[(3,)]))
        stepped(adamw, range(8))
        results = []
        for step in torch.tensor(8.0), 8:
            checkpoint = copy.deepcopy(adamw.state_dict())
            checkpoint["state"][0]["step"] = step
            ours = starling.AccumAdamW(tensors(shapes=[(3,)]))
            ours.load_state_dict(checkpoint)
            results.append(stepped(ours, range(8, 12)))
        assert_close(*results, 0)

    @on(1)
    def test_each_loads_the_others_distributed_checkpoint(self):
        for first, second in itertools.product([torch.optim.AdamW, starling.AccumAdamW], repeat=2):
            model = net()
            saving = first(model.parameters())
            train(model, saving, range(9)).zero_grad()
            direct = second(copy.deepcopy(model).parameters())
            direct.load_state_dict(copy.deepcopy(saving.state_dict()))
            resumed = second(model.parameters())
            with tempfile.TemporaryDirectory() as folder:
                dcp.save(get_state_dict(model, saving)[1], checkpoint_id=folder)
                dcp.load(state := get_state_dict(model, resumed)[1], checkpoint_id=folder)
            set_optimizer_state_dict(model, resumed, state)
            assert_close(stepped(resumed, range(5)), stepped(direct, range(5)), 0)


class TensorsTest(unittest.TestCase):
    def test_a_subclass_without_memory_of_its_own_is_updated(self):
        weight = nn.Parameter(TwoTensor(torch.ones(64), torch.ones(64)))
        weight.grad = TwoTensor(torch.ones(64), torch.ones(64))
        starling.AccumAdamW([weight], lr=0.1, weight_decay=0).step()
        assert_close(weight.a, torch.full([64], 0.9), 1e-6)

    @on(2)
    def test_a_partial_gradient_is_summed_first(self):
        mesh = init_device_mesh("cpu", (2,))
        weight = nn.Parameter(DTensor.from_local(torch.zeros(4), mesh, [Replicate()]))
        own = torch.full([4], [3.0, -1.0][dist.get_rank()])
        weight.grad = DTensor.from_local(own, mesh, [Partial()])
        starling.AccumAdamW([weight], lr=0.1).step()
        assert_close(weight.to_local(), torch.full([4], -0.1), 1e-6)


def started(api="DataParallel", **options):
    model = net()
    return wrap(api, model, starling.AccumAdamW(model.parameters(), **SETTINGS), PAPER, **options)


class MethodTest(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    @on(4)
    def test_it_is_the_method_that_the_engine_runs_with_its_own_optimizer(self):
        on_nodes_of(2)
        model = net()
        config = {"lr": 0.05, "beta1": 0.7, "beta2": 0.9, "eps": 1e-3, "weight_decay": 0.2}
        own = {f"optimizer.config.{name}": value for name, value in config.items()}
        own["optimizer.config.decay_all"] = True
        train(model, starling.Optimizer(model, PAPER, set=own), range(9))
        for api in APIS:
            loop = started(api)
            train(*loop[:2], range(9))
            assert_close(flat(loop.model), flat(model))

    @on(3)
    def test_the_topology_fits_the_nodes_unless_the_script_has_named_it(self):
        for per_node, topology in (3, "complete"), (1, "base_graph"):
            on_nodes_of(per_node)
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                fitted = train(*started()[:2])
            notes = [one for one in caught if f'the topology "{topology}"' in str(one.message)]
            self.assertEqual(len(notes), dist.get_rank() == 0)
            assert_same(fitted, train(*started(set={"topology": topology})[:2]), 0)
            with self.assertRaisesRegex(starling.ConfigError, "needs 2, 4, 8"):
                started(set={"topology": "alternating_exp_ring"})

    @on(2)
    def test_a_checkpoint_resumes_on_nodes_with_another_topology(self):
        on_nodes_of(1)
        loop = started()
        train(*loop[:2], range(6))
        state = copy.deepcopy(loop.optimizer.state_dict())
        on_nodes_of(2)
        resumed = started()
        resumed.model.load_state_dict(loop.model.state_dict())
        resumed.optimizer.load_state_dict(state)
        train(*resumed[:2], range(6, 8))
        self.assertEqual({int(one["step"]) for one in resumed.optimizer.state.values()}, {8})

    @on(2)
    def test_a_distributed_checkpoint_resumes_bitwise(self):
        def state_of(loop):
            return dict(zip(("model", "optimizer"), get_state_dict(*loop[:2]), strict=True))

        on_nodes_of(1)
        folder = [os.path.abspath(f"accum_adamw_{os.getpid()}")]
        dist.broadcast_object_list(folder)
        loop = started()
        train(*loop[:2], range(6))
        dcp.save(state_of(loop), checkpoint_id=folder[0])
        resumed = started()
        dcp.load(state := state_of(resumed), checkpoint_id=folder[0])
        set_state_dict(
            *resumed[:2], model_state_dict=state["model"], optim_state_dict=state["optimizer"]
        )
        assert_same(train(*resumed[:2], range(6, 10)), train(*loop[:2], range(6, 10)), 0)

    @on(2)
    def test_another_optimizer_is_refused_before_it_steps(self):
        on_nodes_of(1)
        for api in APIS:
            model = net()
            with self.assertRaisesRegex(starling.ConfigError, r"is AdamW.*starling\.AccumAdamW\("):
                train(*wrap(api, model, torch.optim.AdamW(model.parameters()), PAPER)[:2])
            assert_same(model, net(), 0)

    @on(2)
    def test_a_refused_resume_names_only_the_two_algorithms(self):
        model = starling.DataParallel(net(), method="gossip")
        optimizer = torch.optim.AdamW(model.parameters())
        train(model, optimizer, range(2))
        other = starling.DataParallel(net(), method="diloco")
        resumed = torch.optim.AdamW(other.parameters())
        words = 'method: algorithm.name was "gossip" and is "diloco" now$'
        with self.assertRaisesRegex(starling.ConfigError, words):
            resumed.load_state_dict(optimizer.state_dict())
            train(other, resumed, range(2, 4))


if __name__ == "__main__":
    unittest.main()
