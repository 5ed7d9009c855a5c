"""The own loop across sites that die, return and join."""

import functools
import math
import os
import resource
import sys
import unittest
import warnings

import apis
import numpy
import site_jobs
import starling
import torch
import torch.distributed as dist
from apis import EVERY
from site_jobs import is_said, say, until
from site_story import DECAY, Story, check_survivors
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, mean, net, on


def diloco(counted, shards, tokens):
    """Returns plain PyTorch's anchor after each outer step. `counted` has their sites by step."""
    anchor, inner, anchors = net(), {}, {}
    outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)
    for end, sites in counted.items():
        inner = {site: inner.get(site) or (m := net(), apis.adamw(m)) for site in sites}
        for parameter in anchor.parameters():
            parameter.grad = torch.zeros_like(parameter)
        for site, (model, optimizer) in inner.items():
            model.load_state_dict(anchor.state_dict())
            for step in range(end + 1 - EVERY, end + 1):
                optimizer.param_groups[0]["lr"] = 0.02 * DECAY**step
                optimizer.zero_grad()
                (
                    sum(loss(model, step, site * shards + i) for i in range(shards)) / shards
                ).backward()
                optimizer.step()
            for a, p in zip(anchor.parameters(), model.parameters(), strict=True):
                a.grad += tokens(site) / sum(map(tokens, sites)) * (a - p).detach()
        outer.step()
        anchors[end] = [parameter.detach().clone() for parameter in anchor.parameters()]
    return anchors


def shard_of(parameters, shard, shards):
    return torch.cat([p.detach().chunk(shards)[shard].flatten() for p in parameters])


def counted_in(log, every):
    return {s: sorted(row["contributions"]) for s, row in log.items() if (s + 1) % every == 0}


def started(folder, api="Optimizer", method="diloco", seed=0, **settings):
    model = net(seed)
    settings = {**apis.METHODS.get(method, {}).get("set", {}), **settings}
    return apis.wrap(api, model, apis.adamw(model), method, site=folder, set=settings)


def make_step(loop, step):
    for group in loop.optimizer.param_groups:
        group["lr"] = 0.02 * DECAY**step
    loss(loop.model, step, loop.api.worker).backward()
    loop.optimizer.step()
    loop.optimizer.zero_grad()
    return {"weights": flat(loop.model), "contributions": loop.api.contributions}


class StoryTest(unittest.TestCase):
    def test_diloco_on_shards_weighs_by_tokens_as_plain_pytorch_does(self):
        story = Story("Optimizer", "diloco", shards=2, tokens=True)
        live = story.live(store="embedded")
        check_survivors(live, EVERY)
        counted = counted_in(live[1][0]["log"], EVERY)
        self.assertEqual([counted[EVERY - 1], counted[2 * EVERY - 1]], [[0, 1, 2], [1, 2]])
        for end, anchor in diloco(counted, 2, lambda site: 3 + 2 * site).items():
            for shard in range(2):
                assert_same(live[1][shard]["log"][end]["weights"], shard_of(anchor, shard, 2), 1e-9)
        story.check_replay(live)

    def test_sparseloco_on_shards_with_bfloat16_compute(self):
        settings = {"mixing.every_steps": EVERY}
        story = Story("DataParallel", "sparseloco", shards=2, bfloat16=True, settings=settings)
        live = story.live()
        check_survivors(live, EVERY)
        story.check_replay(live)

    def test_a_joiner_gets_the_sharded_optimizer_of_all_reduce(self):
        live = Story("Optimizer", "allreduce", shards=2).live()
        check_survivors(live, 1)

    def test_all_reduce_between_sites_that_run_ddp_is_that_of_plain_pytorch(self):
        live = Story("DataParallel", "allreduce", shards=2, is_sharded=False).live()
        check_survivors(live, 1)
        model, log = net(), live[1][0]["log"]
        optimizer = apis.adamw(model)
        for step, sites in counted_in(log, 1).items():
            optimizer.param_groups[0]["lr"] = 0.02 * DECAY**step
            optimizer.zero_grad()
            ranks = [2 * site + shard for site in sites for shard in range(2)]
            (sum(loss(model, step, rank) for rank in ranks) / len(ranks)).backward()
            optimizer.step()
            assert_same(log[step]["weights"], flat(model), 1e-9)

    def test_other_methods_replay(self):
        streaming = {"algorithm.config.fragments": 2, "algorithm.config.delay": 1}
        for story in [
            Story("DataParallel", "gossip"),
            Story("Optimizer", "powersgd"),
            Story("Optimizer", "diloco", settings=streaming),
        ]:
            with self.subTest(story):
                live = story.live()
                check_survivors(live, None)
                story.check_replay(live)


class OuterStepTest(unittest.TestCase):
    def check(self, run, site, count=3):
        for rank in range(count):
            run.start(str(rank), 1, functools.partial(site, run.folder(rank)))
        logs = [run.results(str(rank))[0] for rank in range(count)]
        counted = counted_in(logs[0], EVERY)
        for end, anchor in diloco(counted, 1, lambda _: 1).items():
            for log in [logs[site] for site in counted[end]]:
                assert_same(log[end]["weights"], shard_of(anchor, 0, 1), 1e-9)
        return list(counted.values())

    def test_a_contribution_that_is_not_finite_or_huge_gets_no_weight(self):
        def site(folder):
            loop, log = started(folder, **{"algorithm.config.reject_above": 10}), {}
            factors = {(1, EVERY): math.nan, (2, 3 * EVERY): 1e4}
            with warnings.catch_warnings(record=True) as caught:
                for step in loop.api.steps(5 * EVERY):
                    log[step] = make_step(loop, step)
                    loop.model[0].weight.data.mul_(factors.get((loop.api.worker, step), 1))
            self.assertEqual(
                sum("got no weight" in str(one) for one in caught), loop.api.worker > 0
            )
            return log

        with site_jobs.sites(3) as run:
            everybody = [0, 1, 2]
            self.assertEqual(
                self.check(run, site), [everybody, [0, 2], everybody, [0, 1], everybody]
            )

    def test_a_late_site_is_dropped_after_the_grace_and_rejoins(self):
        def site(folder):
            loop = started(folder, min_workers=2, **{"mixing.grace_seconds": 3})
            log, seen = {}, {"loss": False}
            for step in loop.api.steps(10_000, share=[seen]):
                if (loop.api.worker, step) == (2, 2 * EVERY - 1):
                    until(lambda: is_said("gone on"))
                log[step] = make_step(loop, step)
                if len(loop.api.members) < 3:
                    seen["loss"] = True
                    say("gone on")
                elif seen["loss"] and (step + 1) % EVERY == 0:
                    break
            return log

        with site_jobs.sites(3) as run:
            first, *without, last = self.check(run, site)
            self.assertEqual([first, without[0], last], [[0, 1, 2], [0, 1], [0, 1, 2]])

    @on(4)
    def test_without_a_site_tokens_and_norms_are_summed_over_shards(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        for settings, tokens in [
            ({}, lambda site: 3 + 4 * site),
            ({"outer_clip_norm": 0.01}, None),
        ]:
            model = fully_shard(net(), mesh=mesh)
            settings = {f"algorithm.config.{k}": v for k, v in settings.items()}
            settings["mixing.every_steps"] = EVERY
            loop = apis.wrap(
                "Optimizer", model, apis.adamw(model), "diloco", group=mesh, set=settings
            )
            for step in loop.api.steps(EVERY):
                loop.optimizer.param_groups[0]["lr"] = 0.02 * DECAY**step
                if tokens:
                    loop.api.add_tokens(1 + dist.get_rank())
                loss(model, step).backward()
                loop.optimizer.step()
                loop.optimizer.zero_grad()
            whole = torch.cat([p.full_tensor().flatten() for p in model.parameters()])
            if tokens:
                assert_same(whole, shard_of(diloco({2: [0, 1]}, 2, tokens)[2], 0, 1))
                self.assertEqual(loop.api.contributions.keys(), {0, 1})
            else:
                self.assertAlmostEqual(float((whole - flat(net())).norm()), 0.7 * 1.9 * 0.01)


class StartTest(unittest.TestCase):
    def test_all_sites_resume_exactly(self):
        def site(folder, total, name=None):
            loop = started(folder, "DataParallel", "sparseloco", **{"mixing.every_steps": EVERY})
            if name:
                state = torch.load(f"{name}.{loop.api.worker}")
                loop.model.load_state_dict(state["model"])
                loop.optimizer.load_state_dict(state["optimizer"])
            for step in loop.api.steps(total):
                loop.api.add_tokens(1 + step * loop.api.worker)
                make_step(loop, step)
            state = {"model": loop.model.state_dict(), "optimizer": loop.optimizer.state_dict()}
            torch.save(state, f"{total}.{loop.api.worker}")
            return flat(loop.model)

        def trained(run, total, name=None):
            for rank in range(2):
                job = functools.partial(site, run.folder(rank), total, name)
                run.start(f"{total}{name}{rank}", 1, job)
            return [run.results(f"{total}{name}{rank}")[0] for rank in range(2)]

        with site_jobs.sites(2) as run:
            whole = trained(run, 3 * EVERY)
            trained(run, EVERY + 1)
            assert_same(trained(run, 3 * EVERY, EVERY + 1)[1], whole[1], 0)

    def test_mistakes_are_refused_with_their_cause(self):
        def refusal(words, call, kind=starling.ConfigError):
            with self.assertRaisesRegex(kind, words):
                call()

        def alone(folder):
            refusal("`starling sites` writes", lambda: started("nowhere"))
            refusal("takes no site=", lambda: started(folder, method="sgp"))
            refusal("min_workers is 0", lambda: started(folder, min_workers=0))
            refusal("workers is only 2", lambda: started(folder, workers=2, min_workers=3))
            refusal("grace_seconds is -1", lambda: started(folder, **{"mixing.grace_seconds": -1}))
            refusal(
                "leave out site=", lambda: started(folder, faults={"change": [{"worker": [0]}]})
            )
            refusal("give site=", lambda: started(None, min_workers=1))
            for workers in [0, 1], [-1, 0], []:
                history = {"change": [{"worker": workers}]}
                refusal(r"faults.change\[0\]", functools.partial(started, None, faults=history))
            loop = started(folder)
            refusal("in `for step in steps", lambda: make_step(loop, 0), starling.RunError)
            refusal("takes no site=", loop.api.join)
            refusal("state_dict", lambda: loop.api.steps(1, share=[3]))
            refusal("cannot be sent", lambda: loop.api.steps(1, share=[{"f": lambda: 0}]))
            refusal("at least 0", lambda: loop.api.add_tokens(math.nan))
            state = loop.optimizer.state_dict()  # It keeps the engine alive, but not the port.
            loop.api.close()
            started(folder).optimizer.load_state_dict(state)

        def steps(folder, every):
            return [*started(folder, **{"mixing.every_steps": every}).api.steps(1)]

        def unequal(folder):
            refusal("differ in the method", lambda: steps(folder, 5))

        def idle(folder):
            refusal("has made no step", lambda: steps(folder, 4), starling.RunError)

        with site_jobs.sites(2) as run:
            run.start("alone", 1, lambda: alone(run.folder(0)))
            run.results("alone")
            run.start("0", 1, lambda: idle(run.folder(0)))
            run.start("1", 1, lambda: unequal(run.folder(1)))
            for name in "01":
                run.results(name)

    @on(2)
    def test_without_a_site_steps_count_on_from_a_loaded_state(self):
        for api in apis.APIS:
            loop = apis.started(api, "diloco")
            for step in loop.api.steps(4):
                make_step(loop, step)
            again = apis.started(api, "diloco")
            again.model.load_state_dict(loop.model.state_dict())
            again.optimizer.load_state_dict(loop.optimizer.state_dict())
            rows = {step: make_step(again, step) for step in again.api.steps(6)}
            self.assertEqual((list(rows), again.api.members), ([4, 5], [0, 1]))
            assert_same(rows[5]["weights"], mean(rows[5]["weights"]), 0)
            with self.assertRaisesRegex(starling.ConfigError, "from the first step on"):
                again.api.add_tokens(1)


def told(function):
    """Returns what this process writes to its standard error while `function` runs."""
    with open(f"{os.getpid()}.err", "w+") as file:
        os.dup2(file.fileno(), sys.stderr.fileno())
        function()
        file.seek(0)
        return file.read()


def train(loop, total=EVERY, share=()):
    for step in loop.api.steps(total, share=share):
        make_step(loop, step)
    return loop.api.members


def at_sites(*functions):
    """Calls each function with the folder of a site of its own, and returns the results."""
    with site_jobs.sites(max(2, len(functions))) as run:
        for rank, function in enumerate(functions):
            run.start(str(rank), 1, functools.partial(function, run.folder(rank)))
        return [run.results(str(rank))[0] for rank in range(len(functions))]


class LimitsTest(unittest.TestCase):
    def test_time_limits_may_be_of_any_length(self):
        def site(seconds, folder):
            limits = {"mixing.grace_seconds": seconds, "mixing.timeout_seconds": seconds}
            return train(started(folder, min_workers=2, **limits))

        sites = [functools.partial(site, seconds) for seconds in (1e9, 1e30)]
        self.assertEqual(at_sites(*sites), [[0, 1]] * 2)

    def test_the_soft_limit_on_open_files_is_raised_and_the_hard_one_named(self):
        def site(soft, hard, folder):
            loop = started(folder, min_workers=2)
            used = len(os.listdir("/proc/self/fd"))
            resource.setrlimit(resource.RLIMIT_NOFILE, (used + soft, used + hard))
            return told(lambda: self.assertEqual(train(loop), [0, 1]))

        ample, tight = at_sites(functools.partial(site, 4, 200), functools.partial(site, 36, 36))
        self.assertNotIn("open files", ample)
        self.assertEqual(tight.count("the limit on open files is"), 1)

    def test_a_site_without_descriptors_for_its_link_raises(self):
        def site(folder):
            loop = started(folder)
            resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/proc/self/fd")) + 6,) * 2)
            with self.assertRaisesRegex(starling.RunError, "the limit on open files"):
                train(loop)

        at_sites(site)


class HandOverTest(unittest.TestCase):
    def test_numpy_values_reach_a_joiner_with_their_types(self):
        def site(name, folder):
            loop = started(folder)
            group, shared = loop.optimizer.param_groups[0], {"is_back": False}
            if name == "donor":
                group["weight_decay"] = numpy.float32(0.1)
                shared["values"] = [numpy.arange(6).reshape(2, 3).T, numpy.bool_(True)]
            for step in loop.api.steps(10**6, share=[shared]):
                make_step(loop, step)
                if len(loop.api.members) == 1:
                    say("alone")
                    shared["is_back"] = True
                elif name == "first":
                    os._exit(0)
                elif shared["is_back"] and (step + 1) % EVERY == 0:
                    return repr([loop.optimizer.param_groups[0]["weight_decay"], shared])

        with site_jobs.sites(2) as run:
            run.start("donor", 1, lambda: site("donor", run.folder(0)))
            run.start("first", 1, lambda: site("first", run.folder(1)))
            until(lambda: is_said("alone"))
            run.start("joiner", 1, lambda: site("joiner", run.folder(1)))
            values = [numpy.array([[0, 3], [1, 4], [2, 5]]), numpy.bool_(True)]
            expected = repr([numpy.float32(0.1), {"is_back": True, "values": values}])
            self.assertEqual(run.results("joiner"), [expected])

    def test_large_tensors_reach_a_joiner_in_their_own_layout(self):
        def site(folder):
            torch.manual_seed(os.getpid())
            model = torch.nn.Sequential(torch.nn.Conv2d(256, 512, 3), torch.nn.Conv2d(512, 260, 3))
            model.to(memory_format=torch.channels_last)[0].requires_grad_(False)
            inner, shared = apis.adamw(model[1]), {"table": torch.randn(50, 70).bfloat16().T}
            model(torch.randn(1, 256, 5, 5)).sum().backward()
            inner.step()
            optimizer = starling.Optimizer(model, "methods/allreduce", inner, site=folder)
            next(optimizer.steps(1, share=[shared]))
            return [*model.parameters(), inner.state[model[1].weight]["exp_avg"], shared["table"]]

        for donors, joiners in zip(*at_sites(site, site), strict=True):
            self.assertTrue(torch.equal(donors, joiners))
            self.assertEqual(donors.stride(), joiners.stride())

    def test_a_state_that_cannot_travel_is_named_before_anybody_joins(self):
        def site(where, name, folder):
            loop, shared = started(folder, method="allreduce"), {}
            with warnings.catch_warnings(record=True) as caught:
                for step in loop.api.steps(8, share=[shared]):
                    make_step(loop, step)
                    if step == 2:
                        where(loop.optimizer, shared)["odd"] = [1, range(3)]
            [warning] = [str(one.message) for one in caught if "no site can join" in str(one)]
            self.assertIn(f"{name}['odd'][1], of type range", warning)

        at_sites(
            functools.partial(site, lambda o, _: o.param_groups[0], "param_groups[0]"),
            functools.partial(site, lambda o, _: next(iter(o.state.values())), "state[0]"),
            functools.partial(site, lambda _, shared: shared, "share[0]"),
        )

    def test_a_scheduler_that_is_not_shared_is_told(self):
        def site(folder):
            loop = started(folder)

            def warnings_with(*share):
                with warnings.catch_warnings(record=True) as caught:
                    warnings.simplefilter("always")
                    loop.api.steps(1, share=share, find_schedulers=False)
                return sum("scheduler is not in share=" in str(one) for one in caught)

            without = warnings_with()
            scheduler = torch.optim.lr_scheduler.StepLR(loop.optimizer, 2)
            return without, warnings_with(), warnings_with({}), warnings_with(scheduler)

        self.assertEqual(at_sites(site), [(0, 1, 1, 0)])

    def test_a_refusal_names_the_field_or_tensor_that_differs(self):
        def wrap(folder, width=2, every=EVERY):
            model = torch.nn.Sequential(torch.nn.Linear(2, 2), torch.nn.Linear(2, width, False))
            settings = {"mixing.every_steps": every, "min_workers": 3}
            inner = apis.adamw(model)
            return starling.Optimizer(model, "methods/diloco", inner, site=folder, set=settings)

        def refusal(folder, **unlike):
            with self.assertRaises(starling.ConfigError) as caught:
                next(wrap(folder, **unlike).steps(1))
            return str(caught.exception)

        with site_jobs.sites(3) as run:
            run.start("0", 1, lambda: next(wrap(run.folder(0)).steps(1)))
            run.start("1", 1, lambda: refusal(run.folder(1), width=3))
            run.start("2", 1, lambda: refusal(run.folder(2), every=5))
            self.assertRegex(
                run.results("1")[0],
                r"trained parameters.*: only site (0 has 1.weight \[2|1 has 1.weight \[3), 2\] of",
            )
            self.assertRegex(
                run.results("2")[0],
                f"the method: only site (0 has mixing.every_steps: {EVERY}|2 has .*_steps: 5)",
            )


if __name__ == "__main__":
    unittest.main()
