"""What scripts for DDP do besides a tidy loop, through both apis and against plain PyTorch."""

import copy
import io
import itertools
import unittest

import starling
import torch
import torch.distributed as dist
from apis import APIS, Centred, adamw, off_ddp, started, told, wrap
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, flat, loss, mean, net, on, train


def assert_as_plain(script, methods=("allreduce", "diloco", "gossip"), tolerance=1e-12):
    """`script` takes a function that wraps, and returns a model or a tensor."""
    for method in methods:
        results = {}
        for api in ["plain", *APIS]:
            with told(None):
                results[api] = script(lambda m, o, f=api, x=method, **k: wrap(f, m, o, x, **k))
            try:
                assert_same(results[api], results["plain"], tolerance)
            except AssertionError as error:
                raise AssertionError(f"{api}, {method}: {error}") from error


class Experts(nn.Module):
    """Worker r uses expert (r + turn) % 4, and in every third pass all use the same."""

    def __init__(self):
        super().__init__()
        self.experts, self.turn = nn.ModuleList(net(seed) for seed in range(4)), 0

    def forward(self, x):
        self.turn += 1
        return self.experts[(dist.get_rank() * bool(self.turn % 3) + self.turn) % 4](x)


class UnsynchronizedTest(unittest.TestCase):
    @on(2)
    def test_the_torch_optimizer_mixes_however_its_step_is_reached(self):
        def script(wrap):
            model = net()
            optimizer = adamw(model)
            steps = [
                optimizer.step,
                lambda: optimizer.step(),
                lambda: type(optimizer).step(optimizer),
            ]
            loop = wrap(model, optimizer)
            for step in range(9):
                loss(loop.model, step).backward()
                steps[step % 3]()
                optimizer.zero_grad()
            return model

        assert_as_plain(script)

    @on(2)
    def test_parameters_that_are_trained_by_hand_are_refused(self):
        for api in APIS:
            model = net()
            loop = wrap(api, model, adamw(model[0]), "diloco")
            with self.assertRaisesRegex(starling.RunError, "each worker trains 3.bias alone"):
                train(*loop[:2], after=lambda _, b=model[3].bias: b.data.sub_(0.01 * b.grad))

    @on(2)
    def test_updates_by_hand_are_those_of_ddp_under_all_reduce(self):
        def trained(model):
            for step in range(9):
                loss(model, step).backward()
                for parameter in model.parameters():
                    parameter.data.sub_(0.01 * parameter.grad)
                model.zero_grad()
            return model

        wanted = trained(wrap("plain", net(), None, "allreduce").model)
        for method in "allreduce", "auto":
            with told(None):
                assert_same(trained(wrap("DataParallel", net(), None, method).model), wanted)

    @on(2)
    def test_loading_a_parameter_that_no_optimizer_has_is_no_training(self):
        model = net()
        loop = wrap("DataParallel", model, adamw(model[0]), "gossip")
        train(*loop[:2], range(3))
        model[3].load_state_dict(net(seed=1)[3].state_dict())
        train(*loop[:2], range(3, 20))
        assert_same(model[3], net(seed=1)[3], 0)

    @on(2)
    def test_replicas_that_drift_apart_are_refused(self):
        for api in APIS:
            model = net()
            loop = wrap(api, model, adamw(model, 0.01 * (1 + dist.get_rank())), "allreduce")
            with self.assertRaisesRegex(starling.RunError, "get the same gradients"):
                train(*loop[:2])

    @on(4)
    def test_a_group_must_synchronize_every_trained_tensor(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))
        for api in APIS:
            model = net()
            fully_shard(model[0], mesh=mesh["shard"])
            with self.assertRaisesRegex(starling.ConfigError, "equal in 1.weight"):
                wrap(api, model, adamw(model), "diloco", group=mesh["shard"])
            fully_shard(model, mesh=mesh["shard"])
            with self.assertRaisesRegex(starling.ConfigError, "the same mesh"):
                wrap(api, model, adamw(model), "diloco", group=mesh["worker"])
            model = fully_shard(net(), mesh=mesh)
            with told("no method has anybody to mix with"):
                wrap(api, model, adamw(model), "diloco", group=mesh)


class NewPhaseTest(unittest.TestCase):
    @on(2)
    def test_the_optimizers_of_closed_wrappers_do_not_disturb_the_next(self):
        def trained(keeps_optimizers):
            model = net()
            kept = []
            for method in "diloco", "auto", "gossip", "diloco", "auto":
                wrapper = starling.DataParallel(model, method=method)
                optimizer = adamw(model)
                kept.append(optimizer if keeps_optimizers else None)
                train(wrapper, optimizer, wrapper.steps(4))
                wrapper.close()
                del optimizer
            return model

        with told(None):
            assert_same(trained(True), trained(False), 0)

    @on(3)
    def test_wrapping_again_goes_on_from_the_mean(self):
        for api, closes in itertools.product(APIS, [False, True]):
            model = Centred()
            first = wrap(api, model, adamw(model), "diloco")
            train(*first[:2], range(5))
            if closes:
                first.api.close()
            average, centre = mean(flat(model.net[:3])), mean(model.centre)
            model.net[3] = net(seed=1 + dist.get_rank())[3]
            wrap(api, model, adamw(model), "gossip")
            assert_same(model.net[:3], average)
            assert_same(model.centre, centre)
            assert_same(model.net[3], net(seed=1)[3], 0)

    @on(2)
    def test_worker_0_may_load_weights_for_all(self):
        for api in APIS:
            model = net()
            train(*wrap(api, model, adamw(model), "gossip")[:2], range(2))
            if dist.get_rank() == 0:
                model.load_state_dict(net(seed=4).state_dict())
            wrap(api, model, adamw(model), "gossip")
            assert_same(model, net(seed=4), 0)

    @on(2)
    def test_a_new_torch_optimizer_goes_on_from_the_mean(self):
        loop = started("DataParallel", "diloco")
        average = mean(flat(train(*loop[:2], range(5))))
        frozen = torch.optim.SGD(loop.model.parameters(), 0.0)
        assert_same(train(loop.model, frozen, range(7)), average)

    @on(2)
    def test_unfreezing_and_freezing(self):
        def script(wrap):
            model = net()
            optimizer = adamw(model[:2])
            model[0].requires_grad_(False)
            loop = wrap(model, optimizer)
            train(*loop[:2], range(4))
            model[0].requires_grad_()
            train(*loop[:2], range(4, 8))
            loop.optimizer.add_param_group({"params": model[3].parameters(), "lr": 0.05})
            model.zero_grad()
            train(*loop[:2], range(8, 11))
            model[1].requires_grad_(False)
            return train(*loop[:2], range(11, 14))

        assert_as_plain(script, ["diloco", "gossip"])

    @on(2)
    def test_unfreezing_under_allreduce_is_ddp_made_anew(self):
        results = []
        for api in ["plain", *APIS]:
            model = net()
            model[0].requires_grad_(False)
            loop = wrap(api, model, adamw(model), "allreduce")
            train(*loop[:2], range(4))
            model[0].requires_grad_()
            if api == "plain":
                del loop.model.reducer
                loop = wrap(api, model, loop.optimizer, "allreduce")
            results.append(train(*loop[:2], range(4, 8)))
            assert_same(results[-1], results[0])

    @on(4)
    def test_methods_with_other_state_say_that_it_starts_anew(self):
        for method in "choco_sgd", "gradient_tracking", "streaming_diloco":
            model = net()
            model[0].requires_grad_(False)
            loop = wrap("DataParallel", model, adamw(model), method)
            train(*loop[:2], range(5))
            model[0].requires_grad_()
            with told("starts anew"):
                train(*loop[:2], range(5, 40))
            self.assertLess(mean(loss(model, 0)), 0.8 * mean(loss(net(), 0)), method)


class EditsTest(unittest.TestCase):
    @on(2)
    def test_a_part_of_the_model_is_loaded_between_outer_steps(self):
        def script(wrap):
            model = net()
            loop = wrap(model, adamw(model))
            train(*loop[:2], range(4))
            model[3].load_state_dict(net(seed=8)[3].state_dict())
            return train(*loop[:2], range(4, 10))

        assert_as_plain(script)

    @on(2)
    def test_weights_that_one_worker_swaps_out_and_in_change_nothing(self):
        for api in APIS:
            wanted, loop = train(*started(api, "diloco")[:2]), started(api, "diloco")
            model = getattr(loop.model, "module", loop.model)

            def evaluate(_, model=model):
                own = copy.deepcopy(model.state_dict())
                for state in [net(seed=3).state_dict(), own] if dist.get_rank() == 0 else []:
                    model.load_state_dict(state)

            assert_same(train(*loop[:2], after=evaluate), wanted, 0)

    @on(4)
    def test_after_a_rollback_no_method_drifts_back(self):
        stale = {"set": {"mixing.staleness": 1, "mixing.gamma": 0.5}}
        for method, options in [("choco_sgd", {}), ("sgp", {}), ("noloco", {}), ("gossip", stale)]:
            model = net()
            loop = wrap("DataParallel", model, adamw(model, 1e-7), method, **options)
            train(*loop[:2], range(5))
            model.load_state_dict(net(seed=5).state_dict())
            train(*loop[:2], range(5, 9))
            wanted = net(seed=5)
            if method != "choco_sgd":  # Its first messages are coarse.
                assert_same(model, wanted, 1e-4)
            assert_same(mean(flat(model)), wanted, 1e-4)

    @on(2)
    def test_weight_decay_by_hand_before_each_step(self):
        def script(wrap):
            model = net()
            loop = wrap(model, adamw(model))
            for step in range(6):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                model[3].weight.data.mul_(0.5)
                loop.optimizer.step()
            return model

        assert_as_plain(script)

    @on(2)
    def test_a_first_edit_of_weights_that_were_sent_is_told(self):
        for api in APIS:
            loop = started(api, "gossip")
            train(*loop[:2], range(3))
            loss(loop.model, 3).backward()
            next(loop.model.parameters()).data.add_(1)
            with told("changed between a forward pass and step()"):
                loop.optimizer.step()


class BuffersAndGradientsTest(unittest.TestCase):
    @on(3)
    def test_buffers_are_ddps(self):
        for broadcast in True, False:

            def script(wrap, broadcast=broadcast):
                model = Centred()
                loop = wrap(model, adamw(model), broadcast_buffers=broadcast)
                last_loss = loss(train(*loop[:2]), 9).detach()
                buffers = [model.norm.running_var, model.centre, model.drift]
                return torch.cat([flat(model), last_loss[None], *buffers])

            assert_as_plain(script, ["allreduce"], 1e-10)

    @on(2)
    def test_a_cache_may_grow_in_one_worker(self):
        for grower in range(2):
            model = net()
            model.register_buffer("cache", torch.ones(2), persistent=False)
            loop = wrap("Optimizer", model, adamw(model), "allreduce")
            size = 5 if dist.get_rank() == grower else 2
            model.cache = torch.ones(size)
            train(*loop[:2], range(2))
            assert_same(model.cache, torch.ones(size), 0)

    @on(2)
    def test_buffers_are_averaged_at_each_mixing_on_request(self):
        for api in APIS:
            model = Centred()
            loop = wrap(api, model, adamw(model), "diloco", average_buffers=True)
            for step in range(7):
                train(*loop[:2], [step])
                self.assertEqual(model.centre.equal(mean(model.centre)), step % 3 == 2)

    @on(3)
    def test_a_missing_gradient_stays_missing(self):
        def script(wrap):
            model = Experts()
            loop = wrap(model, adamw(model), find_unused_parameters=True)
            for step in range(9):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                for expert in model.experts:
                    expert[0].bias.grad = None
                loop.optimizer.step()
            return model

        assert_as_plain(script, tolerance=1e-10)

    @on(2)
    def test_compression_needs_to_be_told_of_unused_parameters(self):
        model = Experts()
        loop = wrap("Optimizer", model, adamw(model), "qsgd", find_unused_parameters=True)
        with told(None):
            train(*loop[:2], range(1))
        assert_same(model.experts[0], net(0), 0)
        assert_same(model, mean(flat(model)), 0)
        loop = wrap("Optimizer", model, adamw(model), "qsgd")
        loop.api.skip_step()
        with self.assertRaisesRegex(starling.RunError, "find_unused_parameters=True"):
            train(*loop[:2], range(1))

    @on(2)
    def test_create_graph_keeps_the_graph(self):
        def script(wrap):
            model = net()
            loop = wrap(model, adamw(model))
            for step in range(4):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward(create_graph=True)
                (curvature,) = torch.autograd.grad(model[3].bias.grad.sum(), model[3].weight)
                model[3].weight.grad.data.add_(curvature)
                loop.optimizer.step()
            return model

        assert_as_plain(script, ["diloco", "gossip"])

    @on(2)
    def test_bfloat16_weights_beside_float32_ones(self):
        class Mixed(nn.Sequential):
            def forward(self, x):
                return self[3](self[1](self[0](x).float()).tanh().bfloat16())

        def script(wrap):
            model = Mixed(*net(dtype=torch.bfloat16))
            model[1].float()
            loop = wrap(model, adamw(model))
            return train(*loop[:2], range(5))

        assert_as_plain(script, tolerance=1e-6)


class MasterWeights(torch.optim.Optimizer):
    def __init__(self, parameters):
        super().__init__(parameters, {"lr": None})
        self.masters = [p.detach().clone() for p in self.param_groups[0]["params"]]

    def step(self):
        for parameter, master in zip(self.param_groups[0]["params"], self.masters, strict=False):
            parameter.data.copy_(master.sub_(0.01 * parameter.grad))


class OptimizersTest(unittest.TestCase):
    @on(2)
    def test_those_that_undo_the_method_are_refused_and_fit_allreduce(self):
        class Broadcasting(torch.optim.SGD):
            def step(self):
                super().step()
                for parameter in self.param_groups[0]["params"]:
                    dist.broadcast(parameter.data, 0)

        makers = [
            (lambda p: ZeroRedundancyOptimizer(p, torch.optim.Adam, lr=0.01), "communicates"),
            (lambda p: Broadcasting(p, 0.01), "communicates"),
            (MasterWeights, "its own copy of the weights"),
        ]
        for make, words in makers:

            def script(wrap, make=make):
                model = net()
                return train(*wrap(model, make(model.parameters()))[:2])

            assert_as_plain(script, ["allreduce"])
            for api in APIS:
                with self.assertRaisesRegex(starling.ConfigError, words):
                    script(lambda model, inner, api=api: wrap(api, model, inner, "diloco"))

    @on(2)
    def test_methods_and_rates_of_its_own_are_kept(self):
        class Modal(torch.optim.Optimizer):
            zeroed, rate = 0, 0.0

            def train(self):
                self.rate = 0.1

            def zero_grad(self, set_to_none=True):
                self.zeroed += 1
                super().zero_grad()

            def step(self):
                for parameter in self.param_groups[0]["params"]:
                    parameter.data.sub_(self.rate / self.zeroed * parameter.grad)

        def script(wrap):
            model = net()
            loop = wrap(model, Modal(model.parameters(), {"lr": None}))
            loop.optimizer.train()
            return train(*loop[:2])

        assert_as_plain(script)


class HabitsOfDdpTest(unittest.TestCase):
    @on(2)
    def test_the_switch_on_the_model_saves_traffic(self):
        for api in APIS:
            once, loop = started(api, "allreduce"), started(api, "allreduce")
            train(*once[:2], range(1))
            for part in range(3):
                loop.model.require_backward_grad_sync = part == 2
                loss(loop.model, part).backward()
            loop.optimizer.step()
            self.assertEqual(loop.api.bytes_sent, once.api.bytes_sent)

    @on(2)
    def test_a_step_after_no_sync_alone_is_synchronized_or_refused(self):
        wanted = train(*started("plain", "allreduce")[:2], range(1))
        for api in APIS:
            loop = started(api, "allreduce", **off_ddp(api, "allreduce"))
            with loop.api.no_sync():
                loss(loop.model, 0).backward()
            loop.optimizer.step()
            assert_same(loop.model, wanted)
        loop = started("DataParallel", "allreduce")
        with loop.api.no_sync():
            loss(loop.model, 0).backward()
        with self.assertRaisesRegex(starling.RunError, "were not averaged"):
            loop.optimizer.step()

    @on(4)
    def test_groups_clip_the_mean_of_all(self):
        def clipped(model, optimizer):
            for step in range(4):
                loss(model, step).backward()
                nn.utils.clip_grad_norm_(model.parameters(), 0.2)
                optimizer.step()
                optimizer.zero_grad()
            return torch.cat(
                [getattr(p, "full_tensor", p.clone)().flatten() for p in model.parameters()]
            )

        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        wanted = clipped(*started("plain", "allreduce")[:2]).detach()
        for api, shards in itertools.product(APIS, [False, True]):
            model = fully_shard(net(), mesh=mesh) if shards else net()
            if api == "Optimizer" and not shards:
                model = DistributedDataParallel(model, process_group=mesh.get_group())
            loop = wrap(api, model, adamw(model), "allreduce", group=mesh)
            assert_same(clipped(*loop[:2]).detach(), wanted, 1e-10)

    @on(2)
    def test_ddp_on_top_is_refused(self):
        loop = started("Optimizer", "allreduce")
        with self.assertRaisesRegex(starling.RunError, "put into DistributedDataParallel"):
            loss(DistributedDataParallel(loop.model), 0)
        with self.assertRaisesRegex(starling.ConfigError, "takes the place of"):
            starling.DataParallel(DistributedDataParallel(net()), method="methods/diloco")

    @on(2)
    def test_a_copy_of_the_module_is_plain(self):
        for api in APIS:
            model, calls = net(), []
            handle = model.register_forward_pre_hook(lambda *_, calls=calls: calls.append(1))
            train(*wrap(api, model, adamw(model), "gossip")[:2], range(2))
            loss(torch.compile(copy.deepcopy(model), backend="eager", fullgraph=True), 0)
            handle.remove()
            file = io.BytesIO()
            torch.save(model, file)
            self.assertNotIn(b"starling", file.getvalue())
            self.assertEqual(len(calls), 3)


if __name__ == "__main__":
    unittest.main()
