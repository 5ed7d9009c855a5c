"""Programs for which the recipe of method="auto" was not fitted train without false alarms."""

import unittest

import apis
import starling
import torch
import torch.distributed as dist
import torch.nn.functional as F
from apis import told
from starling._model import _embeddings
from torch import nn
from workers import assert_same, mean, on


def wrapped(net, interval):
    """Without an interval, the worker trains alone."""
    if interval is None:
        return net
    fixed = {"mixing.every_steps": interval, "algorithm.config.delay": 1}
    return starling.DataParallel(net, method="auto", set=fixed)


def train(model, optimizer, loss_in, steps):
    """Returns the rejections of all workers."""
    torch.manual_seed(1 + dist.get_rank())
    for step in range(steps):
        loss_in(step).backward()
        optimizer.step()
        optimizer.zero_grad()
    if not isinstance(model, starling.DataParallel):
        return 0
    model.average()
    return sum(value for key, value in model.metrics().items() if key.startswith("rejections/"))


def mlp(outputs):
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(8, 32), nn.Tanh(), nn.Linear(32, outputs))


class SignalsTest(unittest.TestCase):
    """Each signal is over ten times as strong as anything that its worker has seen until then."""

    @on(2)
    def test_a_rare_reward_is_learned(self):
        net = mlp(2)
        model = wrapped(net, 2)

        def loss_in(step):
            reward = float(step % 40 == 30 + dist.get_rank())
            return -reward * model(torch.randn(4, 8)).log_softmax(1)[:, 1].mean()

        with told(None):
            self.assertEqual(train(model, apis.adamw(model), loss_in, 120), 0)
        self.assertGreater(net(torch.randn(64, 8)).softmax(1)[:, 1].mean(), 0.9)

    @on(2)
    def test_a_loss_term_that_begins_late_is_learned(self):
        for kind, lr, weight in (torch.optim.Adam, 0.01, 300), (torch.optim.SGD, 0.02, 3):
            net = mlp(2)
            model = wrapped(net, 4)

            def loss_in(step, model=model, weight=weight):
                inputs = torch.randn(32, 8)
                early, late = (model(inputs) - inputs[:, :2]).square().mean(0)
                return 0.01 * early + weight * (step >= 80) * late

            self.assertLessEqual(train(model, kind(model.parameters(), lr), loss_in, 240), 4)
            inputs = torch.randn(256, 8)
            self.assertLess(F.mse_loss(net(inputs)[:, 1], inputs[:, 1]), 0.05, kind)

    @on(2)
    def test_so_is_a_class_that_one_lab_gets_in_mid_run(self):
        net = mlp(3)
        model = wrapped(net, 4)
        centres = 4 * torch.eye(3, 8)

        def loss_in(step):
            classes = 3 if step >= 200 and dist.get_rank() == 1 else 2
            labels = torch.randint(classes, [32])
            return F.cross_entropy(model(centres[labels] + 0.5 * torch.randn(32, 8)), labels)

        sgd = torch.optim.SGD(model.parameters(), 0.05, momentum=0.9)
        self.assertLessEqual(train(model, sgd, loss_in, 300), 2)
        self.assertEqual(net(centres).argmax(1).tolist(), [0, 1, 2])


class GrowingRate(torch.optim.Optimizer):
    """RMSprop whose rate d begins tiny and grows, and whose moments hold d, as Prodigy's do."""

    def __init__(self, parameters, growth):
        super().__init__(parameters, {"lr": 1.0, "d": 1e-7, "growth": growth})

    @torch.no_grad()
    def step(self):
        (group,) = self.param_groups
        for parameter in group["params"]:
            scaled = group["d"] * parameter.grad
            squares = self.state[parameter].setdefault("exp_avg_sq", scaled.square())
            squares.lerp_(scaled.square(), 0.5)
            parameter.addcdiv_(scaled, squares.sqrt() + 1e-30, value=-group["lr"] * group["d"])
        group["d"] = min(group["growth"] * group["d"], 0.01)


class OwnRateTest(unittest.TestCase):
    @on(2)
    def test_an_optimizer_that_finds_its_rate_raises_no_alarm(self):
        net = mlp(1)
        model = wrapped(net, 8)

        def loss_in(_):
            inputs = torch.randn(32, 8)
            return F.mse_loss(model(inputs), inputs[:, :1])

        optimizer = GrowingRate(model.parameters(), growth=(1.3, 1.6)[dist.get_rank()])
        with told(None):
            self.assertEqual(train(model, optimizer, loss_in, 160), 0)
        inputs = torch.randn(256, 8)
        self.assertLess(F.mse_loss(net(inputs), inputs[:, :1]), 0.02)


class EmbeddingsTest(unittest.TestCase):
    @staticmethod
    def error_of_table(interval, kind, lr):
        """A step meets 16 of the 2,048 rows."""
        torch.manual_seed(0)
        targets = torch.randn(2048, 8)
        table = nn.Embedding.from_pretrained(torch.zeros_like(targets), freeze=False)
        model = wrapped(table, interval)

        def loss_in(_):
            rows = torch.randint(len(targets), [16])
            return (model(rows) - targets[rows]).square().sum()

        train(model, kind(model.parameters(), lr), loss_in, 400)
        return F.mse_loss(table.weight, targets).item()

    @on(2)
    def test_two_workers_fill_a_table_faster_than_one(self):
        alone = self.error_of_table(None, torch.optim.Adagrad, 0.3)
        for interval in 2, 16:
            self.assertLess(self.error_of_table(interval, torch.optim.Adagrad, 0.3), 0.9 * alone)

    def test_a_table_that_is_also_the_output_layer_is_dense(self):
        model = nn.Sequential(nn.Embedding(100, 8), nn.Linear(8, 100, bias=False))
        self.assertTrue(_embeddings.are_most_of([*model[0].parameters()], model))
        self.assertFalse(_embeddings.are_most_of([*model.parameters()], model))
        model[1].weight = model[0].weight
        self.assertFalse(_embeddings.are_most_of([*model.parameters()], model))


class Prototypes(nn.Module):
    """Keeps running means of the inputs in a table, with a count for each row."""

    def __init__(self, order):
        super().__init__()
        self.scale = nn.Parameter(torch.ones(8))
        self.order = order
        self.register_buffer("table", torch.zeros(8, 8))
        self.register_buffer("counts", torch.zeros(8))

    def forward(self, inputs):
        self.table.lerp_(inputs[self.order], 0.5)
        self.counts += self.order
        return self.scale * inputs


class CodebookTest(unittest.TestCase):
    @staticmethod
    def before_and_after_average(order):
        net = Prototypes(order)
        model = wrapped(net, 4)
        optimizer = apis.adamw(model)
        torch.manual_seed(dist.get_rank())
        for _ in range(10):
            model(torch.eye(8) + 0.01 * torch.randn(8, 8)).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
        before = torch.column_stack([net.table, net.counts])
        model.average()
        return before, torch.column_stack([net.table, net.counts])

    @on(2)
    def test_rows_in_another_order_at_each_worker_are_the_first_workers(self):
        with told("the rows of the buffer table differ between the workers"):
            before, after = self.before_and_after_average(torch.arange(8).roll(dist.get_rank()))
        assert_same(after, mean(before, [0]), 0)

    @on(2)
    def test_rows_that_mean_the_same_are_averaged(self):
        with told(None):
            before, after = self.before_and_after_average(torch.arange(8))
        assert_same(after, mean(before), 1e-6)


if __name__ == "__main__":
    unittest.main()
