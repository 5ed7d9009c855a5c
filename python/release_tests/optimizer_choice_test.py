"""A recipe gives a script its method. The optimizer and the rate are the script's choice."""

import copy
import unittest

import apis  # noqa: F401 (It finds `workers`.)
import starling
import torch
from workers import assert_same, flat, groups, net, on, train

PAPER = "methods/gossip_accum_adam"
NODES = {"workers_per_node": 1}
RATE = {"optimizer.config.lr": 0.01}
DECAY = {"optimizer.config.weight_decay": 0.3}


def trained(method, settings, in_groups=False):
    model = net()
    params = groups(model) if in_groups else None
    return flat(train(model, starling.Optimizer(model, method, params=params, set=settings)))


class ChoiceTest(unittest.TestCase):
    @on(2)
    def test_no_demonstration_and_no_default_stands_in_for_the_optimizer(self):
        for method in "auto", "methods/allreduce", "methods/gossip", {"topology": "ring"}:
            with self.assertRaisesRegex(starling.ConfigError, r'no optimizer.*"optimizer\.name"'):
                trained(method, RATE)

    @on(2)
    def test_the_script_names_the_rate(self):
        cases = [
            (PAPER, NODES),
            ("methods/slowmo", {}),
            ("methods/gossip", {"optimizer.name": "adamw"}),
            ({"topology": "ring", "optimizer": "accum_adamw"}, {}),
        ]
        for method, settings in cases:
            with self.assertRaisesRegex(starling.ConfigError, r'rate.*"optimizer\.config\.lr"'):
                trained(method, settings)
            self.assertTrue(trained(method, settings | RATE).isfinite().all())
            self.assertTrue(trained(method, settings, in_groups=True).isfinite().all())

    @on(2)
    def test_a_named_optimizer_is_that_of_torch(self):
        model = net()
        train(model, starling.Optimizer(model, "methods/gossip", torch.optim.AdamW(groups(model))))
        own = trained("methods/gossip", {"optimizer.name": "adamw"}, in_groups=True)
        assert_same(own, model, 1e-10)


class WeightDecayTest(unittest.TestCase):
    @on(2)
    def test_it_is_decoupled_unless_the_script_names_the_l2_optimizer(self):
        for method, name in (PAPER, "accum_adam"), ("methods/d_adam", "adam"):
            for settings, in_groups in (NODES, True), (NODES | RATE | DECAY, False):
                found = trained(method, settings, in_groups)
                decoupled = trained(method, settings | {"optimizer.name": f"{name}w"}, in_groups)
                penalized = trained(method, settings | {"optimizer.name": name}, in_groups)
                assert_same(found, decoupled, 0)
                self.assertGreater((found - penalized).abs().max(), 1e-3)

    @on(2)
    def test_a_script_that_names_none_gets_none(self):
        plain = trained(PAPER, NODES | RATE | {"optimizer.name": "accum_adam"})
        assert_same(trained(PAPER, NODES | RATE), plain, 0)

    @on(2)
    def test_the_moments_of_the_l2_optimizer_carry_over(self):
        first, second = net(), net(seed=1)
        named = NODES | RATE | {"optimizer.name": "accum_adam"}
        before = starling.Optimizer(first, PAPER, set=named)
        train(first, before, range(6))
        after = starling.Optimizer(second, PAPER, set=NODES | RATE)
        after.load_state_dict(copy.deepcopy(before.state_dict()))
        assert_same(train(second, after, range(6, 12)), train(first, before, range(6, 12)), 0)


if __name__ == "__main__":
    unittest.main()
