"""Sites that differ in their processes, and workers whose processes send one model between them."""

import functools
import io
import math
import os
import signal
import time
import unittest
import warnings

import apis
import site_jobs
import starling
import torch
import torch.distributed as dist
import unequal_sites
from apis import EVERY, adamw, wrap
from site_jobs import is_said, say, until
from site_story import Story, check_survivors
from starling._cli.doctor._method_checks import shortened
from torch import nn
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from unequal_sites import Run, check_equal, whole
from workers import assert_same, net, on, train

ONE, DDP2, DDP3, FSDP2, FSDP3 = (1, "DDP"), (2, "DDP"), (3, "DDP"), (2, "FSDP2"), (3, "FSDP2")
STREAMING = {"algorithm.config.delay": 1, "algorithm.config.fragments": 2}


def total(number):
    dist.all_reduce(own := torch.tensor(number))
    return int(own)


def jobs(sites, name, shapes, function):
    """Runs `function(folder, kind)` at each site, and returns the results by site and process."""
    for site, (count, kind) in enumerate(shapes):
        sites.start(f"{name}{site}", count, functools.partial(function, sites.folder(site), kind))
    return [sites.results(f"{name}{site}") for site in range(len(shapes))]


def from_checkpoint(run, last, folder, kind):
    """Trains up to step `last`. Under DDP only the first process saves, while the others wait."""
    loop = run.start(folder, kind, 0)
    file = f"{folder}.{dist.get_rank() if kind == 'FSDP2' else 0}.pt"
    if os.path.exists(file):
        weights, state = torch.load(file, weights_only=False)
        loop.model.load_state_dict(weights)
        loop.optimizer.load_state_dict(state)
    for step in loop.api.steps(last):
        run.step(loop, step)
    if kind == "FSDP2" or dist.get_rank() == 0:
        torch.save((loop.model.state_dict(), loop.optimizer.state_dict()), file)
    dist.barrier()
    return whole(loop.model)


def in_stages(*stages):
    with site_jobs.sites(2) as sites:
        for run, last in stages:
            ends = jobs(
                sites, f"{last}-", run.shapes, functools.partial(from_checkpoint, run, last)
            )
        return torch.cat([processes[-1] for processes in ends])


class UnequalSitesTest(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    def test_lanes_of_ddp_equal_plain_pytorch(self):
        Run([DDP2, ONE, FSDP3]).check_against_plain_pytorch(DDP3)

    def test_lanes_of_fsdp2_equal_plain_pytorch(self):
        Run([FSDP3, DDP2, ONE]).check_against_plain_pytorch(FSDP2)

    def test_one_lane_equals_plain_pytorch(self):
        Run([ONE, FSDP2]).check_against_plain_pytorch(DDP2)

    def test_compression_and_clipping_give_all_the_same_bits(self):
        clipped = {"algorithm.config.outer_clip_norm": 0.01}
        check_equal(Run([DDP2, FSDP2, ONE], "sparseloco", clipped).with_return(FSDP3))

    def test_exchanges_in_flight_survive(self):
        check_equal(Run([FSDP2, DDP3], settings=STREAMING).with_return(ONE), after_mixings=False)
        eager = {"algorithm.config.eager": True, "algorithm.config.outer_momentum": 0}
        check_equal(Run([DDP2, ONE], settings=eager).with_return(DDP3), after_mixings=False)

    def test_streamed_fragments_survive_a_return_and_resume_exactly(self):
        # Without a compressor, even this small model fills all fragments of methods/slow_link.
        config = dict(fragments=16, scale_inner_lr=True, outer_momentum=0.6, row_weights=True)
        algorithm = {"name": "overlapped_diloco", "config": config}
        settings = {"mixing.every_steps": 8, "algorithm": algorithm}
        check_equal(Run([FSDP2, DDP3], settings=settings).with_return(ONE), after_mixings=False)
        run = Run([DDP2, FSDP3], settings=settings)
        assert_same(in_stages((run, 11), (run, 21)), in_stages((run, 21)), 0)

    def test_tiles_are_those_of_the_lanes_however_a_site_holds_them(self):
        runs = Run([FSDP2, FSDP2], "sparseloco"), Run([DDP2, DDP2], "sparseloco")
        assert_same(*(in_stages((run, 3 * EVERY)) for run in runs))

    def test_a_resume_is_exact_also_with_an_exchange_in_flight(self):
        run = Run([DDP2, FSDP3], "sparseloco", STREAMING)
        assert_same(in_stages((run, 2 * EVERY), (run, 13)), in_stages((run, 13)), 0)

    def test_sites_resume_with_other_numbers_of_processes(self):
        ends = in_stages((Run([DDP2, ONE]), EVERY), (Run([ONE, DDP3]), 2 * EVERY))
        wanted = unequal_sites.plain({EVERY - 1: {0: 2, 1: 1}, 2 * EVERY - 1: {0: 1, 1: 3}})
        assert_same(ends, wanted[2 * EVERY - 1].repeat(2))

    def test_a_process_without_a_lane_stops_all_sites(self):
        def site(folder, kind):
            loop = Run([]).start(folder, kind, 0)
            for step in loop.api.steps(10_000):
                Run.step(loop, step)
                if loop.api.should_stop(dist.get_rank() == 1 and step > 3, all_sites=True):
                    return step, loop.api.members

        with site_jobs.sites(2, "embedded") as sites:
            (first,), others = jobs(sites, "", [ONE, DDP2], site)
        self.assertEqual(others, [(first[0], [0, 1])] * 2)

    def test_sites_that_wait_at_their_time_limit_can_save(self):
        def site(folder, number):
            signals = []
            signal.signal(signal.SIGTERM, lambda *_: signals.append(1))
            loop = Run([], settings={"min_workers": 3}).start(folder, "DDP", 0)
            for step in loop.api.steps(10_000):
                if number == 0 and step == EVERY + 1:
                    say("0 dies")
                    until(lambda: False)
                if step == 2 * EVERY - 1:
                    say(f"{number} waits")
                Run.step(loop, step)
                if loop.api.should_stop(bool(signals)):
                    return loop.optimizer.state_dict()["param_groups"][0]["starling"]["steps"]

        with site_jobs.sites(3) as sites:
            for number, count in enumerate([2, 1, 3]):
                sites.start(
                    str(number), count, functools.partial(site, sites.folder(number), number)
                )
            until(lambda: all(map(is_said, ["0 dies", "1 waits", "2 waits"])))
            for name in "12":
                sites.signal(name, signal.SIGTERM)
            for name in "12":
                (steps,) = set(sites.results(name))
                self.assertGreaterEqual(steps, 2 * EVERY)

    def test_a_site_that_is_rejected_and_then_late_gets_the_model_back(self):
        def site(folder, kind):
            loop, seen = Run([], settings={"mixing.grace_seconds": 3}).start(folder, kind, 0), {}
            is_odd = loop.api.worker == 1
            for step in loop.api.steps(10_000, share=[seen]):
                if is_odd and step == 1:
                    loop.model.module[2].weight.data[-1] = math.nan
                if is_odd and step == 2 * EVERY:
                    until(lambda: is_said("dropped"))
                row = Run.step(loop, step)
                if step == EVERY - 1:
                    self.assertEqual(row["counted"], [0])
                if loop.api.members == [0]:
                    say(seen.setdefault("word", "dropped"))
                    time.sleep(0.05)  # It leaves the processors to the other site.
                elif seen and (step + 1) % EVERY == 0:
                    return row["weights"]

        for shape in ONE, DDP3:
            with site_jobs.sites(2) as sites:
                first, odd = jobs(sites, "", [DDP2, shape], site)
            assert_same(first[0], odd[-1], 0)

    def test_other_methods_refuse_by_name(self):
        def site(folder, kind):
            loop = Run([], "allreduce", {"mixing.every_steps": 1}).start(folder, kind, 0)
            try:
                return len([Run.step(loop, step) for step in loop.api.steps(2)])
            except starling.ConfigError as error:
                return str(error)

        with site_jobs.sites(2) as sites:
            first, refused = jobs(sites, "", [ONE, DDP2], site)
        self.assertEqual(first, [2])
        self.assertRegex(refused[1], 'number of processes.*algorithm "allreduce"')


class SharesTest(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    @staticmethod
    def trained(name, group, model=None, **options):
        """After a resume from what the group's first process alone has saved."""
        model = model or net()
        settings = shortened(f"methods/{name}")
        loop = wrap("DataParallel", model, adamw(model), name, group=group, set=settings, **options)
        train(*loop[:2], range(2 * EVERY))
        sent, files = loop.api.bytes_sent, [io.BytesIO()]
        if group.ndim == 1:
            if group.get_local_rank() == 0:
                torch.save(loop.optimizer.state_dict(), files[0])
            dist.broadcast_object_list(files, int(group.mesh[0]), group.get_group())
            loop.optimizer.load_state_dict(torch.load(io.BytesIO(files[0].getvalue())))
        train(*loop[:2], range(2 * EVERY, 10))
        own = whole(model)
        with loop.api.averaged():
            own = torch.cat([own, whole(model)])
        loop.api.close()
        return own, sent

    @staticmethod
    def pairs():
        return init_device_mesh("cpu", (2, 2), mesh_dim_names=("workers", "pair"))["pair"]

    @on(4)
    def test_each_process_sends_its_share_for_the_same_bits(self):
        group = self.pairs()
        names = "allreduce diloco sparseloco demo gossip choco_sgd sgp gradient_tracking powersgd"
        for name in [*names.split(), "noloco", "eager_diloco"]:
            models = [nn.Sequential(nn.Linear(5, 512), nn.Linear(512, 3)).double() for _ in "ab"]
            models[1].load_state_dict(models[0].state_dict())
            on_engine = {"lanes": 2} if name == "allreduce" else {}  # Otherwise it is one DDP.
            shares, sent = self.trained(name, group, models[0], **on_engine)
            wanted, of_whole = self.trained(name, group, models[1], lanes="whole")
            assert_same(shares, wanted, 0)
            share = 1 if name == "powersgd" else 0.5
            self.assertAlmostEqual(sent / of_whole, share, delta=0.07, msg=name)

    @on(4)
    def test_an_uncompressed_overlap_has_the_same_bits_in_lanes(self):
        group = self.pairs()
        method = {"algorithm": "overlapped_diloco", "mixing": {"every_steps": EVERY}}
        ends = []
        for lanes in None, "whole":
            model = starling.DataParallel(net(), method=method, group=group, lanes=lanes)
            ends.append(train(model, torch.optim.AdamW(model.parameters(), 0.02)))
        assert_same(*ends, 0)

    @on(4)
    def test_replicas_of_shards_do_so_too(self):
        names = "workers", "replicas", "shards"
        mesh = init_device_mesh("cpu", (2, 2, 1), mesh_dim_names=names)[names[1:]]
        (shares, sent), (wanted, of_whole) = (
            self.trained("diloco", mesh, fully_shard(net(), mesh=mesh), lanes=lanes)
            for lanes in (None, "whole")
        )
        assert_same(shares, wanted, 0)
        self.assertEqual(2 * total(sent), total(of_whole))

    @on(4)
    def test_lanes_take_any_tensor_and_starlings_optimizers(self):
        group, ends = self.pairs(), []
        for lanes in None, "whole":
            torch.manual_seed(0)
            image = nn.Unflatten(1, (2, 2, 2))
            model = nn.Sequential(nn.Linear(5, 8), image, nn.Conv2d(2, 3, 2), nn.Flatten()).double()
            model.scalar = nn.Parameter(torch.tensor(2.0).double())
            model.register_forward_hook(lambda module, _, out: module.scalar * out)
            model.to(memory_format=torch.channels_last)
            model = nn.parallel.DistributedDataParallel(model, process_group=group.get_group())
            settings = {"mixing.every_steps": EVERY, "algorithm.config.delay": 2}
            settings |= {"optimizer.name": "adamw", "optimizer.config.lr": 0.01}
            options = {"set": settings, "group": group, "lanes": lanes}
            ends.append(train(model, starling.Optimizer(model, "methods/diloco", **options)))
        assert_same(*ends, 0)

    @on(4)
    def test_a_state_without_lanes_resumes_whole_unless_lanes_are_given(self):
        group, sent = self.pairs(), []
        for lanes in None, 2:
            loop = apis.started("DataParallel", "diloco", group=group, lanes=lanes)
            train(*loop[:2], range(EVERY))
            state, before = loop.optimizer.state_dict(), loop.api.bytes_sent
            del state["param_groups"][0]["starling"]["lanes"]
            loop.optimizer.load_state_dict(state)
            train(*loop[:2], range(EVERY))
            sent.append(total(loop.api.bytes_sent - before) / total(before))
        self.assertEqual(sent, [2, 1])
        for lanes, words in (3, "without site="), (0, "positive"), ("all", "positive"):
            with self.assertRaisesRegex(starling.ConfigError, words):
                apis.started("DataParallel", "diloco", group=group, lanes=lanes)

    def test_replicas_stay_equal_when_gossip_is_cut_off(self):
        story = Story("DataParallel", "gossip", 2, is_sharded=False)
        check_survivors(live := story.live(), None)
        for first, second in live:
            for step, row in first["log"].items():
                assert_same(row["weights"], second["log"][step]["weights"], 0)
        story.check_replay(live)


if __name__ == "__main__":
    unittest.main()
