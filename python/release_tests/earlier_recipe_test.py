"""A script that names no recipe continues a run that method="auto" began with an earlier one."""

import functools
import itertools
import unittest

import apis
import site_jobs
import starling
import torch
import torch.distributed.checkpoint as dcp
import workers
from fake_times import pretend
from site_jobs import is_said, say, until
from torch.distributed.checkpoint.state_dict import (
    StateDictOptions,
    get_state_dict,
    set_model_state_dict,
    set_optimizer_state_dict,
)
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from unequal_sites import whole
from workers import assert_same, flat, loss, net, on, train

FIXED = {"mixing.every_steps": 4, "algorithm.config.delay": 2}
EARLIER = {"recipe": "methods/low_bandwidth"}
DEFAULT = {"recipe": "methods/slow_link"}


def start(settings, api="DataParallel", dtype=torch.float32, mesh=None, **options):
    """Only with float32 or narrower weights do the recipes' states differ in their types."""
    pretend(exchange_steps=1)
    model = net(dtype=dtype)
    if mesh is not None:
        fully_shard(model, mesh=mesh)
        options["group"] = mesh
    return apis.wrap(api, model, apis.adamw(model), "auto", set=FIXED | settings, **options)


def state_of(loop, **options):
    both = get_state_dict(*loop[:2], options=StateDictOptions(**options))
    return dict(zip(("model", "optimizer"), both, strict=True))


def set_state(loop, state, **options):
    set_model_state_dict(loop.model, state["model"], options=StateDictOptions(**options))
    set_optimizer_state_dict(*loop[:2], state["optimizer"], options=StateDictOptions(**options))


class DistributedCheckpointTest(unittest.TestCase):
    def assert_resumes(self, folder, make, is_partial=False, **options):
        loop = make(EARLIER)
        train(*loop[:2], range(9)).zero_grad()
        dcp.save(state_of(loop, **options), checkpoint_id=folder)
        train(*loop[:2], range(9, 20))

        resumed = make({})
        state = state_of(resumed, **options)
        planner = dcp.DefaultLoadPlanner(allow_partial_load=is_partial)
        dcp.load(state, checkpoint_id=folder, planner=planner)
        with apis.told(None):
            set_state(resumed, state, **options)
            train(*resumed[:2], range(9, 20))
        assert_same(whole(resumed.model), whole(loop.model), 0)

    @on(2)
    def test_it_resumes_exactly_in_both_apis_and_in_16_bits(self):
        for api, dtype in itertools.product(apis.APIS, [torch.float32, torch.bfloat16]):
            self.assert_resumes(f"{api}{dtype}", functools.partial(start, api=api, dtype=dtype))

    @on(2)
    def test_so_does_a_partial_load_and_a_flattened_state(self):
        self.assert_resumes("partial", start, is_partial=True)
        self.assert_resumes("flattened", start, flatten_optimizer_state_dict=True)

    @on(4)
    def test_so_do_shards(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("worker", "shard"))["shard"]
        for api in apis.APIS:
            self.assert_resumes(api, functools.partial(start, api=api, mesh=mesh))

    @on(2)
    def test_the_full_state_that_rank_0_broadcasts_keeps_its_outer_model(self):
        loop = start(EARLIER)
        train(*loop[:2], range(9)).zero_grad()
        state = state_of(loop, full_state_dict=True, cpu_offload=True)
        with loop.api.averaged(exact=False):
            outer_model = flat(loop.model)

        resumed = start({})
        set_state(resumed, state, full_state_dict=True, broadcast_from_rank0=True)
        with resumed.api.averaged(exact=False):
            assert_same(resumed.model, outer_model, 0)
        self.assertEqual(list(resumed.api.steps(9)), [])
        self.assertNotIn("recipe", resumed.api.history["choice"][-1])


def at_site(run, site, settings, min_workers=2):
    return start({"min_workers": min_workers} | settings, site=run.folder(site))


def make_steps(loop, total):
    """Yields after each step, whose data are the worker's own."""
    for step in loop.api.steps(total, idle_steps=False):
        loss(loop.model, step, loop.api.worker).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
        yield step


def finish(loop, total):
    made = list(make_steps(loop, total))
    loop.api.average()
    return {"steps": made, "weights": flat(loop.model), "history": loop.api.history}


def at_two_sites(run, name, function, processes=(1, 1)):
    for site, count in enumerate(processes):
        run.start(f"{name}{site}", count, functools.partial(function, site))
    return [run.results(f"{name}{site}")[0] for site in range(2)]


class SitesTest(unittest.TestCase):
    def test_a_site_without_a_checkpoint_resumes_as_if_it_had_named_the_recipe(self):
        def begin(site):
            loop = at_site(run, site, EARLIER)
            list(make_steps(loop, 8))
            torch.save([part.state_dict() for part in loop[:2]], f"{site}.pt")

        def resume(settings, site):
            loop = at_site(run, site, settings, min_workers=1)
            if site == 1:
                for part, state in zip(loop[:2], torch.load("1.pt"), strict=True):
                    part.load_state_dict(state)
            return finish(loop, 16)

        ends = []
        for settings in {}, EARLIER:
            with site_jobs.sites(2) as run:
                at_two_sites(run, "begin", begin)
                ends += at_two_sites(run, "resume", functools.partial(resume, settings), (2, 1))
        for end in ends:
            self.assertEqual(end["steps"], [*range(8, 16)])
            assert_same(end["weights"], ends[-1]["weights"], 0)

    def test_sites_adopt_it_at_the_start_and_in_mid_run_and_the_history_replays(self):
        def job(site):
            loop = at_site(run, site, EARLIER if site == 1 else {})
            for step in make_steps(loop, 10**9):
                say("begun")
                if len(loop.api.members) == 3 and step % 8 == 7:
                    break
            loop.api.average()
            return {"total": step + 1, "weights": flat(loop.model), "history": loop.api.history}

        def replay():
            loop = start({"faults": joiner["history"]})
            assert_same(finish(loop, joiner["total"])["weights"], joiner["weights"], 0)

        with site_jobs.sites(2, spare=1) as run:
            for site in 0, 1:
                run.start(str(site), 1, functools.partial(job, site))
            until(lambda: is_said("begun"))
            run.add(2)
            run.start("2", 1, functools.partial(job, 2))
            (member,), (joiner,) = map(run.results, "02")
        assert_same(joiner["weights"], member["weights"], 0)
        workers.run(3, replay)

    def test_a_site_that_names_another_recipe_hears_the_versions_and_the_option(self):
        def job(site):
            try:
                return finish(at_site(run, site, [EARLIER, DEFAULT][site]), 4)
            except starling.ConfigError as error:
                return str(error)

        with site_jobs.sites(2) as run:
            for site in 0, 1:
                run.start(str(site), 1, functools.partial(job, site))
            (refusal,) = run.results("1")
        version = starling.__version__
        self.assertIn(f"version {version} of Starling, and site 0 has {version}", refusal)
        self.assertIn('Give site 1 set={"recipe": "methods/low_bandwidth"}', refusal)


if __name__ == "__main__":
    unittest.main()
