"""What Starling says, and does not say, to scripts with less common habits."""

import contextlib
import io
import unittest

import starling
import torch
import torch.distributed as dist
from apis import Muon, adamw, started, told, wrap
from site_jobs import sites
from workers import assert_same, flat, loss, net, on, train

FRAMEWORK_CODE = """
class PolicyTrainer:
    def compute_loss(self, _):
        dist.all_reduce(torch.zeros(1))
"""


class MomentumInBackward(torch.optim.Optimizer):
    """Updates each parameter in its gradient hook, which leaves nothing to do for step()."""

    def __init__(self, parameters, counts_steps):
        super().__init__(parameters, {"lr": 0.01})
        self._counts_steps = counts_steps
        for parameter in self.param_groups[0]["params"]:
            parameter.register_post_accumulate_grad_hook(self._update)

    def _update(self, parameter):
        state = self.state[parameter]
        state["momentum"] = 0.5 * state.get("momentum", 0) + parameter.grad
        if self._counts_steps:
            state["step"] = state.get("step", 0) + 1
        parameter.data.sub_(0.01 * state["momentum"])

    def step(self, closure=None):
        pass


class MessagesTest(unittest.TestCase):
    @on(2)
    def test_a_collective_in_the_code_of_a_framework_gets_a_remedy_that_exists(self):
        framework = {"__name__": "trl.policy", "dist": dist, "torch": torch}
        exec(FRAMEWORK_CODE, framework)
        loop = started("DataParallel", "diloco")
        with told("start each worker as a job of its own with site="):
            train(*loop[:2], range(20), after=framework["PolicyTrainer"]().compute_loss)

    @on(2)
    def test_weights_may_be_perturbed_before_the_first_step(self):
        loop = started("DataParallel", "diloco")
        weight = loop.model.module[0].weight
        with told(None):
            for step in range(3):
                for batch in range(4):
                    loss(loop.model, 4 * step + batch).backward()
                    attack = 0.01 * weight.grad.sign()
                    weight.data.add_(attack)
                    loss(loop.model, 4 * step + batch).backward()
                    weight.data.sub_(attack)
                loop.optimizer.step()
                loop.optimizer.zero_grad()

    @on(2)
    def test_an_optimizer_that_never_steps_does_not_hide_updates_by_hand(self):
        loop = started("DataParallel", "diloco")
        bias = loop.model.module[0].bias
        with self.assertRaisesRegex(starling.RunError, "each worker trains 0.bias alone"):
            for step in range(1024):
                loop.optimizer.zero_grad()
                loss(loop.model, step).backward()
                bias.data.sub_(0.01 * bias.grad)

    @on(2)
    def test_updates_in_gradient_hooks_are_not_taken_for_a_checkpoint(self):
        for counts_steps in False, True:
            model = net()
            optimizer = MomentumInBackward(model.parameters(), counts_steps)
            loop = wrap("DataParallel", model, optimizer, "diloco")
            with told(None):
                train(*loop[:2])

    @on(2)
    def test_a_recipe_that_is_made_for_its_optimizer_refuses_another(self):
        for method, kinds, line in [
            ("gossip_accum_adam", [starling.AccumAdamW], None),
            ("muloco", [torch.optim.Adam], "torch.optim.Muon"),
            ("muloco", [Muon], None),
            ("muloco", [torch.optim.AdamW, Muon], None),
            ("d_adam", [torch.optim.SGD], "torch.optim.AdamW"),
            ("d_adam", [torch.optim.AdamW], None),
        ]:
            refusal = self.assertRaisesRegex(starling.ConfigError, f"optimizer = {line}")
            with refusal if line else told(None):
                model = starling.DataParallel(net(), method=method, set={"workers_per_node": 1})
                tensors = list(model.parameters())
                optimizers = [kind(tensors[k :: len(kinds)], 0.01) for k, kind in enumerate(kinds)]
                loss(model, 0).backward()
                for optimizer in optimizers:
                    optimizer.step()
                model.average()
            model.close()

    @on(2)
    def test_another_recipe_says_when_its_optimizer_is_replaced(self):
        with told("starling.Optimizer"):
            model = starling.DataParallel(net(), method="demo")
            train(model, adamw(model), range(2))

    @on(2)
    def test_the_choice_of_auto_is_printed_once_for_a_model(self):
        model = starling.DataParallel(net(), method="auto", set={"mixing.every_steps": 2})
        tensors = list(model.parameters())
        for stage in tensors[:4], tensors[4:]:
            optimizers = [torch.optim.Adam([tensor]) for tensor in stage]
            with contextlib.redirect_stderr(io.StringIO()) as printed:
                for step in range(10):
                    model.zero_grad()
                    loss(model, step).backward()
                    for optimizer in optimizers:
                        optimizer.step()
            self.assertEqual(printed.getvalue().count("auto has chosen"), dist.get_rank() == 0)

    def test_the_refusal_of_unfreezing_at_a_site_advises_a_rate_of_zero_which_works(self):
        def job(site):
            options = {"site": run.folder(site), "set": {"min_workers": 2}}
            model = net()
            groups = [{"params": model[0].parameters(), "lr": 0}, {"params": model[3].parameters()}]
            loop = wrap("DataParallel", model, torch.optim.AdamW(groups), "auto", **options)
            initial = flat(model[0])
            for step in loop.api.steps(20):
                loss(loop.model, step, site).backward()
                loop.optimizer.step()
            assert_same(model[0], initial, 0)
            loop.api.average()
            loop.api.close()

            model = net()
            model[0].requires_grad_(False)
            loop = wrap("DataParallel", model, adamw(model), "auto", run_name="second", **options)
            steps = loop.api.steps(2)
            train(*loop[:2], [next(steps)])
            model.requires_grad_()
            with self.assertRaisesRegex(starling.ConfigError, "whose learning rate is 0"):
                train(*loop[:2], steps)

        with sites(2) as run:
            for site in 0, 1:
                run.start(str(site), 1, lambda site=site: job(site))
            for site in 0, 1:
                run.results(str(site))


if __name__ == "__main__":
    unittest.main()
