"""Quantization keeps what scripts rely on: zeros, small entries, sums and LBFGS."""

import contextlib
import copy
import math
import pickle
import unittest

import apis  # noqa: F401 (It finds `workers`.)
import starling
import torch
import torch.distributed as dist
from fake_times import pretend_waits
from staged_jobs import flat_gradient, on_nodes_of, printed
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from workers import on

RECIPE = "methods/quantized_allreduce"
BITS = "mixing.compressor.config.bits"


def with_hook(net, bits=2):
    model = DistributedDataParallel(net)
    starling.register_quantized_hook(model, bits)
    return model


def with_recipe(net, bits=2):
    return starling.DataParallel(net, method=RECIPE, set={BITS: bits}, closing_report=False)


class Given(nn.Module):
    """Its gradient is its input."""

    def __init__(self, *shape, dtype=torch.float32):
        super().__init__()
        self.weight = nn.Parameter(torch.zeros(shape, dtype=dtype))

    def forward(self, gradient):
        return (self.weight * gradient).sum()


def drawn(*shape, seed=0):
    generator = torch.Generator().manual_seed(100 * seed + dist.get_rank())
    return torch.randn(shape, generator=generator)


def exact_mean(values):
    total = values.double() / dist.get_world_size()
    dist.all_reduce(total)
    return total


def relative_error(found, own):
    exact = exact_mean(own)
    return float((found - exact).norm() / exact.norm())


class LocalStepsTest(unittest.TestCase):
    @on(2)
    def test_masked_weights_stay_zero_and_a_small_column_keeps_its_size(self):
        torch.manual_seed(0)
        mask = torch.rand(128, 256) < 0.5
        units = torch.ones(256).index_fill(0, torch.tensor(5), 1e-3)
        gradient = drawn(128, 256) * mask * units
        for method in "auto", "slow_link", "low_bandwidth":
            net = Given(128, 256)
            model = starling.DataParallel(net, method=method, group="process")
            optimizer = torch.optim.SGD(model.parameters(), 0.01)
            for _ in model.steps(12):
                model(gradient).backward()
                optimizer.step()
                optimizer.zero_grad()
            weight = net.weight.detach()
            self.assertFalse(weight[~mask].any())
            self.assertAlmostEqual(1e3 * weight[:, 5].std() / weight.std(), 1, delta=0.3)


class EntriesTest(unittest.TestCase):
    @on(3)
    def test_zeros_nans_and_small_columns_in_any_memory_format(self):
        torch.manual_seed(0)
        mask = torch.rand(48, 32, 3, 3) < 0.6
        units = torch.ones(32, 1, 1).index_fill(0, torch.tensor(5), 1000)
        gradient = drawn(48, 32, 3, 3) * mask * units
        mask[7, 7, 1, 1] = True
        gradient[7, 7, 1, 1] = math.inf if dist.get_rank() == 1 else 0
        exact = exact_mean(gradient)
        for wrap in with_hook, with_recipe:
            for layout in torch.contiguous_format, torch.channels_last:
                net = Given(48, 32, 3, 3).to(memory_format=layout)
                model = wrap(net, 4)
                model(gradient).backward()
                found = net.weight.grad
                self.assertFalse(found[~mask].any())
                self.assertTrue(torch.equal(found.isfinite(), exact.isfinite()))
                error = ((found - exact) / units).nan_to_num(0)
                self.assertLess(error.norm(), 0.3 * (exact / units).nan_to_num(0, 0).norm())

    @on(2)
    def test_the_compressed_average_of_local_steps_follows_each_column(self):
        units = torch.ones(300).index_fill(0, torch.tensor(5), 1000)
        net = Given(300, 300)
        model = starling.DataParallel(net, set={"mixing.every_steps": 50}, method="auto")
        optimizer = torch.optim.SGD(net.parameters(), 1e-3)
        model(drawn(300, 300) * units).backward()
        optimizer.step()
        exact = exact_mean(net.weight.detach())
        model.average()
        error = (net.weight.detach() - exact) / units
        self.assertTrue(0.01 < error.norm() / (exact / units).norm() < 0.2)


class AccumulationTest(unittest.TestCase):
    def error_of_step(self, model, optimizer, passes, context=contextlib.nullcontext):
        weight = model.module.weight
        gradients = [drawn(*weight.shape, seed=number).to(weight.dtype) for number in range(passes)]
        for gradient in gradients[:-1]:
            with context():
                model(gradient).backward()
        model(gradients[-1]).backward()
        error = relative_error(weight.grad, sum(one.double() for one in gradients))
        optimizer.step()
        optimizer.zero_grad()
        return error

    @on(3)
    def test_without_no_sync_the_gradient_is_as_good_as_with_it(self):
        for wrap in with_hook, with_recipe:
            # A sum in bfloat16 swallows some small terms, which are then flagged as zeros.
            for dtype, most in (torch.float32, 1.05), (torch.bfloat16, 1.2):
                model = wrap(Given(64, 64, dtype=dtype))
                optimizer = torch.optim.SGD(model.parameters(), 0.1)
                within = self.error_of_step(model, optimizer, 40, model.no_sync)
                for passes in 40, 2, 40:
                    self.assertLess(self.error_of_step(model, optimizer, passes), most * within)

    @on(2)
    def test_gradients_that_are_cleared_within_a_step_keep_their_zeros_and_their_error(self):
        common = drawn(64, 64)
        for wrap in with_hook, with_recipe:
            model = wrap(Given(64, 64), 4)
            for number in range(8):
                gradient = common.clone() if number < 6 else drawn(64, 64, seed=number)
                gradient[number] = 0
                model.zero_grad(set_to_none=number % 2 == 0)
                model(gradient).backward()
                self.assertFalse(model.module.weight.grad[number].any())
                self.assertLess(relative_error(model.module.weight.grad, gradient), 0.12)

    @on(2)
    def test_processes_that_differ_in_clearing_get_the_same_right_mean(self):
        model = with_hook(Given(64, 64), 8)
        weight = model.module.weight
        for number in range(5):
            if number == 3 and dist.get_rank() == 1:
                model.zero_grad()
            own = drawn(64, 64, seed=number) + (0 if weight.grad is None else weight.grad)
            model(drawn(64, 64, seed=number)).backward()
            self.assertLess(relative_error(weight.grad, own), 0.02)
            self.assertTrue(torch.equal(exact_mean(weight.grad), weight.grad.double()))


class PlainHookTest(unittest.TestCase):
    @on(2)
    def test_the_first_pass_of_a_static_graph_is_averaged_in_every_bucket(self):
        class TwoTypes(nn.ModuleList):
            def forward(self, gradient):
                return sum(part(gradient) for part in self)

        net = TwoTypes([Given(64, 64), Given(64, 64, dtype=torch.float64)])
        model = DistributedDataParallel(net, static_graph=True)
        starling.register_quantized_hook(model, 8)
        optimizer = torch.optim.SGD(net.parameters(), 0.1)
        for step in range(4):
            model(drawn(64, 64, seed=step)).backward()
            for weight in net.parameters():
                self.assertLess(relative_error(weight.grad, drawn(64, 64, seed=step)), 0.02)
                self.assertTrue(torch.equal(exact_mean(weight.grad), weight.grad.double()))
            optimizer.step()
            optimizer.zero_grad()

    @on(2)
    def test_its_ddp_can_be_copied_and_pickled_and_goes_on_quantizing(self):
        model = with_hook(Given(64, 64))
        self.assertNotIn(b"starling", pickle.dumps(model))
        for ddp, is_quantized in (copy.deepcopy(model), False), (model, True):
            ddp(drawn(64, 64)).backward()
            error = relative_error(ddp.module.weight.grad, drawn(64, 64))
            self.assertEqual(error > 1e-6, is_quantized)


class LbfgsTest(unittest.TestCase):
    @on(2)
    def test_it_gets_no_quantized_gradient_after_another_optimizer(self):
        on_nodes_of(1)
        pretend_waits(1)
        for wrap in with_hook, with_recipe, lambda net: starling.DataParallel(net, method="auto"):
            with printed():
                errors = self.errors_of_adam_and_lbfgs(wrap)
            self.assertGreater(errors[19], 0.01)
            self.assertLess(max(errors[20:]), 1e-6)

    def errors_of_adam_and_lbfgs(self, wrap):
        torch.manual_seed(0)
        net = nn.Linear(64, 64)
        twin = copy.deepcopy(net)
        model = wrap(net)
        errors = []

        def closure():
            twin.load_state_dict(net.state_dict())
            for module in twin, model:
                module.zero_grad()
                loss = module(drawn(128, 64)).square().mean()
                loss.backward()
            errors.append(relative_error(flat_gradient(net), flat_gradient(twin)))
            return exact_mean(loss.detach())

        adam = torch.optim.Adam(net.parameters())
        for _ in range(20):
            closure()
            adam.step()
        torch.optim.LBFGS(net.parameters(), max_iter=3).step(closure)
        return errors


class ReportTest(unittest.TestCase):
    @on(4)
    def test_it_has_a_nodes_bytes_and_the_error_of_the_mean(self):
        on_nodes_of(2)
        net = Given(256, 256)
        model = starling.DataParallel(net, method=RECIPE)
        optimizer = torch.optim.SGD(net.parameters(), 0.1)
        for step in range(65):
            optimizer.zero_grad()
            model(drawn(256, 256, seed=step)).backward()
            optimizer.step()
        metrics = model.metrics()
        error = relative_error(net.weight.grad, drawn(256, 256, seed=64))
        self.assertAlmostEqual(metrics["gradient_error"] / error, 1, delta=0.15)
        self.assertEqual(metrics["compressed_node_bytes"], 65 * 4 * (260 + 64 * 132))
        self.assertEqual(metrics["exact_node_bytes"], 65 * 1.5 * net.weight.nbytes)
        with printed() as text:
            model.close()
        words = "2.26 MB from each node, where exact .* 25.6 MB. .* gradients was 1[01] %"
        self.assertRegex(text.getvalue(), words)

    @on(2)
    def test_exact_all_reduce_reports_no_compression(self):
        model = starling.DataParallel(Given(4, 4), method="auto")
        model(drawn(4, 4)).backward()
        self.assertNotIn("gradient_error", model.metrics())


if __name__ == "__main__":
    unittest.main()
