"""A model with several optimizers at sites."""

import contextlib
import functools
import itertools
import unittest

import apis  # noqa: F401 (It finds `workers`.)
import starling
import torch
import torch.distributed as dist
from fake_times import pretend
from site_jobs import sites
from workers import assert_same, flat, loss, net

DECAY = 0.98
_numbers = itertools.count()


def one_adam(model):
    groups = [{"params": model[:2].parameters()}, {"params": model[2:].parameters(), "lr": 0.005}]
    return [torch.optim.AdamW(groups, 0.02)]


def two_adams(model):
    adamw = torch.optim.AdamW
    return [adamw(model[:2].parameters(), 0.02), adamw(model[2:].parameters(), 0.005)]


def muon_and_adam(model):
    matrix, *others = model.parameters()
    muon = getattr(torch.optim, "Muon", torch.optim.SGD)
    return [muon([matrix], 0.02, momentum=0.9), torch.optim.AdamW(others, 0.01)]


class Script:
    def __init__(self, make, method="auto", dtype=torch.float32, **options):
        self.model = starling.DataParallel(net(dtype=dtype), method=method, **options)
        self.optimizers = make(self.model.module)
        decaying = functools.partial(torch.optim.lr_scheduler.ExponentialLR, gamma=DECAY)
        self.schedulers = [*map(decaying, self.optimizers)]
        self.parts = [self.model, *self.optimizers, *self.schedulers]
        self.made = []

    def load(self, file):
        for part, state in zip(self.parts, torch.load(file), strict=True):
            part.load_state_dict(state)
        return self

    def train(self, total, saves_to=None):
        for step in self.model.steps(total, idle_steps=True):
            loss(self.model, step, self.model.worker).backward()
            for optimizer, scheduler in zip(self.optimizers, self.schedulers, strict=True):
                optimizer.step()
                optimizer.zero_grad(set_to_none=False)
                scheduler.step()
            self.made.append(step)
            if saves_to and step + 3 == total:
                torch.save([part.state_dict() for part in self.parts], saves_to)
        self.model.average()
        self.model.close()
        return flat(self.model)


def at_both(run, function, processes=(1, 1), slowness=1):
    """`function` gets the site, and a maker of scripts, each of which begins a run."""
    name = next(_numbers)

    def job(site):
        def script(*arguments, set=(), **options):
            settings = {"min_workers": 2, **dict(set)}
            options |= {"site": run.folder(site), "run_name": f"{name} {next(_numbers)}"}
            return Script(*arguments, set=settings, **options)

        pretend(exchange_steps=0.7, slowness=slowness if site else 1)
        return function(site, script)

    for site, count in enumerate(processes):
        run.start(f"{name}-{site}", count, functools.partial(job, site))
    return [run.results(f"{name}-{site}")[0] for site in (0, 1)]


class SeveralOptimizersTest(unittest.TestCase):
    def test_two_equal_one_with_two_groups(self):
        def compare(_, script):
            cases = [("auto", {}, torch.bfloat16), ("methods/allreduce", {}, torch.float32)]
            for name in "diloco", "eager_diloco", "local_sgd":
                cases.append((f"methods/{name}", {"mixing.every_steps": 3}, torch.float32))
            for method, settings, dtype in cases:
                makers = one_adam, two_adams
                ends = [script(make, method, dtype, set=settings).train(14) for make in makers]
                self.assertTrue(torch.equal(*ends), method)

        with sites(2) as run:
            at_both(run, compare)

    def test_also_with_lanes_and_idle_steps(self):
        def compare(_, script):
            expected = script(one_adam).train(40)
            both = script(two_adams)
            assert_same(both.train(40), expected, 0)
            return len(both.made)

        with sites(2) as run:
            fast, slow = at_both(run, compare, processes=(2, 1), slowness=3)
        self.assertLess(slow, fast)

    def test_a_resume_a_joiner_and_a_move_to_one_job_and_back(self):
        def resume(site, script):
            whole = script(muon_and_adam).train(15, f"site{site}")
            assert_same(script(muon_and_adam).load(f"site{site}").train(15), whole, 0)

        def in_one_job():
            script = Script(muon_and_adam).load("site0")
            script.train(20, f"job{dist.get_rank()}")
            return script.made

        def join(site, script):
            one = script(muon_and_adam).load("job0") if site else script(muon_and_adam)
            weights = one.train(22)
            self.assertEqual(one.made, [*range(18, 22)])
            self.assertEqual([scheduler.last_epoch for scheduler in one.schedulers], [22, 22])
            return weights

        with sites(2) as run:
            at_both(run, resume)
            run.start("job", 2, in_one_job)
            self.assertEqual(run.results("job")[1], [*range(13, 20)])
            assert_same(*at_both(run, join), 0)

    def test_they_may_alternate_and_leave_out_steps(self):
        def alternate(model, optimizers, steps):
            for step in steps:
                for optimizer in optimizers[: 1 + step % 2]:
                    model.zero_grad()
                    loss(model, step, 0).backward()
                    optimizer.step()

        def compare(_, script):
            plain = net()
            alternate(plain, two_adams(plain), range(7))
            settings = {"mixing.every_steps": 2}
            ours = script(two_adams, "methods/local_sgd", torch.float64, set=settings)
            alternate(ours.model, ours.optimizers, ours.model.steps(7))
            assert_same(ours.model, plain)

        with sites(2) as run:
            at_both(run, compare)

    def test_no_site_applies_the_overflow_of_another(self):
        def train_scaled(site, one, around_backward):
            scaler = torch.amp.GradScaler("cpu")
            for step in one.model.steps(3):
                before = flat(one.model)
                factor = torch.inf if site == step == 1 else 1
                with around_backward():
                    scaler.scale(loss(one.model, step, site) * factor).backward()
                for optimizer in one.optimizers:
                    scaler.step(optimizer)
                    optimizer.zero_grad()
                scaler.update()
                self.assertEqual(torch.equal(flat(one.model), before), step == 1)
            one.model.close()
            return flat(one.model)

        def compare(site, script):
            one = script(two_adams, "methods/allreduce")
            weights = train_scaled(site, one, contextlib.nullcontext)
            one = script(two_adams, "methods/allreduce")
            with self.assertRaisesRegex(starling.RunError, "GradScaler must see the sites' mean"):
                train_scaled(site, one, one.model.no_sync)
            return weights

        with sites(2) as run:
            assert_same(*at_both(run, compare), 0)

    def test_refusals(self):
        def refuse(_, script):
            with self.assertRaisesRegex(starling.ConfigError, "mix before the update"):
                script(two_adams, {"algorithm": "gossip", "topology": "ring"}).train(1)
            with self.assertRaisesRegex(starling.ConfigError, "the same parameter"):
                script(lambda model: one_adam(model) + two_adams(model)).train(1)

        with sites(2) as run:
            at_both(run, refuse)


if __name__ == "__main__":
    unittest.main()
