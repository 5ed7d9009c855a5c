"""train.sync_seconds in the own loop. Its clock advances only by the steps that a test makes."""

import functools
import types
import unittest

import faces
import site_jobs
import starling
import torch
import torch.distributed as dist
from starling._loop.stepping import _pace
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, net, on

EVERY, DECAY, TOTAL = 6, 0.9, 22
SETTINGS = {"mixing.every_steps": EVERY, "train.sync_seconds": 10}
# With steps of 1 s and of 4 s. The last interval is short.
MADE = [[*range(TOTAL)], [0, 1, 5, 6, 7, 11, 12, 13, 17, 18, 19, 21]]


def train(face, method, seconds, model=None, **options):
    clock, model = [0], model or net()
    _pace.time = types.SimpleNamespace(monotonic=lambda: clock[0])
    loop = faces.wrap(face, model, faces.adamw(model), method, set=SETTINGS, **options)
    loop.optimizer.param_groups[0]["lr"] = 0.02
    scheduler, made = torch.optim.lr_scheduler.ExponentialLR(loop.optimizer, DECAY), []
    for step in loop.face.steps(TOTAL):
        clock[0] += seconds
        made.append(step)
        if method == "diloco":
            loop.face.add_tokens(1)
        loss(loop.model, step, loop.face.worker).backward()
        loop.optimizer.step()
        loop.optimizer.zero_grad()
        scheduler.step()
    return loop, made


def plain_pytorch():
    """Returns the mean of the two workers' models at the end."""
    anchor, models = net(), [net(), net()]
    outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)
    optimizers = [*map(faces.adamw, models)]
    for first in range(0, TOTAL, EVERY):
        made = [[step for step in steps if first <= step < first + EVERY] for steps in MADE]
        for parameter in anchor.parameters():
            parameter.grad = torch.zeros_like(parameter)
        for worker, (model, optimizer) in enumerate(zip(models, optimizers, strict=True)):
            model.load_state_dict(anchor.state_dict())
            for step in made[worker]:
                optimizer.param_groups[0]["lr"] = 0.02 * DECAY**step
                optimizer.zero_grad()
                loss(model, step, worker).backward()
                optimizer.step()
            for a, p in zip(anchor.parameters(), model.parameters(), strict=True):
                a.grad += len(made[worker]) / sum(map(len, made)) * (a - p).detach()
        outer.step()
    return sum(map(flat, models)) / 2


class PaceTest(unittest.TestCase):
    @on(2)
    def test_a_slow_worker_skips_steps_and_counts_by_its_tokens(self):
        rank = dist.get_rank()
        for face in faces.FACES:
            loop, made = train(face, "diloco", 1 + 3 * rank)
            self.assertEqual(made, MADE[rank])
            with loop.face.averaged():
                assert_same(flat(loop.model), plain_pytorch(), 1e-9)
        self.assertEqual(train("Optimizer", "gossip", 1 + 3 * rank)[1], MADE[rank])

    def test_the_shards_of_a_site_skip_together_and_it_stays_a_member(self):
        def site(folder, rank):
            seconds = 4 if rank == dist.get_rank() == 1 else 1
            loop, made = train("Optimizer", "diloco", seconds, fully_shard(net()), site=folder)
            self.assertEqual((made, len(loop.face.history["change"])), (MADE[rank], 1))
            with loop.face.averaged():
                whole = torch.cat([p.full_tensor().flatten() for p in loop.model.parameters()])
            assert_same(whole, plain_pytorch(), 1e-9)

        with site_jobs.sites(2) as run:
            for rank in range(2):
                run.start(str(rank), 2, functools.partial(site, run.folder(rank), rank))
            for rank in range(2):
                run.results(str(rank))

    @on(2)
    def test_what_a_skipped_step_would_break_is_refused(self):
        model = net()
        optimizer = starling.Optimizer(model, "methods/diloco", faces.adamw(model), set=SETTINGS)
        with self.assertRaisesRegex(starling.RunError, "for step in steps"):
            optimizer.step()
        torch.optim.lr_scheduler.ExponentialLR(optimizer, DECAY)
        with self.assertWarnsRegex(UserWarning, "scheduler into share="):
            steps = optimizer.steps(2 * EVERY, find_schedulers=False)
        for step in steps:
            optimizer.skip_step()
            for call in optimizer.state_dict, optimizer.average:
                if step % EVERY in (0, EVERY - 1):
                    call()
                else:
                    self.assertRaisesRegex(starling.RunError, r"\(step \+ 1\) % 6 == 0", call)
        history = {**SETTINGS, "faults": {"change": [{"worker": [0, 1]}]}}
        with self.assertRaisesRegex(starling.ConfigError, "cannot replay"):
            starling.Optimizer(net(), "methods/diloco", set=history)
        model = starling.DataParallel(net(), method="methods/diloco", set=SETTINGS)
        _optimizers = [torch.optim.SGD([parameter], 0.1) for parameter in model.parameters()]
        with self.assertRaisesRegex(starling.ConfigError, "one optimizer must train"):
            model.steps(1)


if __name__ == "__main__":
    unittest.main()
