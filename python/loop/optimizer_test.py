"""starling.Optimizer against DistributedDataParallel, and against methods written out in torch."""

import contextlib
import copy
import io
import pathlib
import random
import unittest
from unittest import mock

import starling
import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from torch.utils.checkpoint import checkpoint
from workers import assert_same, flat, groups, loss, mean, net, on, own_sgd, train

RING = {"algorithm": "gossip", "topology": "ring"}
BUCKETS = {"train.bucket_mb": 1e-4}
PARTS = """
import starling

class Gossip(starling.Algorithm):
    def start(self, w):
        self.mixer = w.mixer()
    def begin(self, w):
        self.mixer.begin(w.x)
    def step(self, w):
        self.mixer.end()
        w.update()

class Everyone(starling.Topology):
    def matrices(self, workers, workers_per_node, seed):
        return [[[1 / workers] * workers] * workers]

class Exact(starling.Compressor):
    def encode(self, values, random):
        return [values.clone()]
    def decode(self, parts, shape, random):
        return parts[0].view(shape)
"""


def full_loop(model, optimizer, no_sync=contextlib.nullcontext, before_step=lambda: None):
    """Has accumulation, clipping, a schedule for each group, and an edit between steps."""
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, [lambda s: s / 4, lambda s: 0.8**s])
    for step in range(8):
        with no_sync():
            loss(model, 50 + step).backward()
        loss(model, step).backward()
        nn.utils.clip_grad_norm_(model.parameters(), 0.7)
        before_step()
        optimizer.step()
        schedule.step()
        optimizer.zero_grad(set_to_none=step % 3 > 0)
        first = next(model.parameters())
        first.data.clamp_(-0.35, 0.35)
    return model


def mix_on_ring(model):
    rank, count = dist.get_rank(), dist.get_world_size()
    for parameter in filter(torch.numel, model.parameters()):
        parameter.data.copy_(mean(parameter, sorted({(rank + d) % count for d in (-1, 0, 1)})))


def by_hand(model, optimizer, steps=range(9), compute=loss):
    """Gossip on a ring, in the order AWC."""
    for step in steps:
        optimizer.zero_grad(set_to_none=True)
        compute(model, step).backward()
        mix_on_ring(model)
        optimizer.step()
    return model


def saved(optimizer):
    file = io.BytesIO()
    torch.save(optimizer.state_dict(), file)
    return torch.load(io.BytesIO(file.getvalue()), weights_only=torch.__version__ >= "2.0")


class CountingSgd(torch.optim.SGD):
    calls = 0

    def step(self):
        self.calls += 1
        super().step()


class Odd(nn.Module):
    """Has tied, frozen, empty, scalar and sometimes unused parameters, and checkpointing."""

    def __init__(self, reentrant=False):
        super().__init__()
        torch.manual_seed(0)
        self.first, self.rare = nn.Linear(5, 3), nn.Linear(3, 3)
        self.blocks = nn.ModuleList(nn.Linear(3, 3) for _ in range(2))
        self.frozen, self.tied = nn.Linear(3, 3).requires_grad_(False), nn.Linear(5, 3, bias=False)
        self.tied.weight = self.first.weight
        self.empty, self.scale = nn.Parameter(torch.zeros(0)), nn.Parameter(torch.tensor(0.5))
        self.reentrant = reentrant
        self.double()

    def forward(self, x):
        y = (self.first(x) + self.tied(x).tanh()) * self.scale
        y = self.rare(y) if x[0, 0] > 0.5 else y
        for block in self.blocks:
            y = checkpoint(block, y, use_reentrant=self.reentrant)
        return self.frozen(y)


class AllreduceTest(unittest.TestCase):
    @on(3)
    def test_it_is_ddp(self):
        wanted = DistributedDataParallel(net(dist.get_rank()))
        full_loop(wanted, torch.optim.AdamW(groups(wanted)), wanted.no_sync)
        model = net(dist.get_rank())
        inner = torch.optim.AdamW(groups(model))
        optimizer = starling.Optimizer(model, "methods/allreduce", inner, set=BUCKETS)
        assert_same(full_loop(model, optimizer, optimizer.no_sync), wanted)
        once = 8 * (96 + 4 * 32 + 64) * 8 * 4 / 3  # steps, padded elements, bytes, 2 (n - 1) / n
        self.assertAlmostEqual(optimizer.bytes_sent / once, 1, delta=0.01)

        model = net(dist.get_rank())
        method = {"algorithm": "allreduce", "optimizer": "adamw"}
        optimizer = starling.Optimizer(model, method, params=groups(model), set=BUCKETS)
        assert_same(full_loop(model, optimizer), wanted)

    @on(2)
    def test_the_engine_clips_the_mean(self):
        wanted, model = DistributedDataParallel(net()), net()
        sgd = torch.optim.SGD(wanted.parameters(), 0.3)
        for step in range(9):
            sgd.zero_grad()
            loss(wanted, step).backward()
            nn.utils.clip_grad_norm_(wanted.parameters(), 0.5)
            sgd.step()
        clip = {"train.grad_clip_norm": 0.5, "train.grad_clip_per": "MEAN"}
        train(model, starling.Optimizer(model, "methods/allreduce", set=own_sgd(0.3) | clip))
        assert_same(model, wanted, 1e-5)  # torch adds 1e-6 to the norm.

    @on(2)
    def test_odd_models(self):
        for reentrant in False, True:
            wanted, model = Odd(), Odd(reentrant)
            sgd = torch.optim.SGD(wanted.parameters(), 0.05)
            for step in range(9):
                sgd.zero_grad(set_to_none=True)
                loss(wanted, step).backward()
                for p in wanted.parameters():
                    if p.requires_grad and p.numel():
                        p.grad = mean(torch.zeros_like(p) if p.grad is None else p.grad)
                sgd.step()
            inner = torch.optim.SGD(model.parameters(), 0.05)
            optimizer = starling.Optimizer(model, "methods/allreduce", inner, set=BUCKETS)
            assert_same(train(model, optimizer), wanted)
            if hasattr(torch._C, "_current_autograd_node") or not reentrant:
                self.assertEqual(optimizer.bytes_sent, 9 * 9 * 32 * 8)


class MethodsTest(unittest.TestCase):
    @on(4)
    def test_gossip_in_a_full_loop(self):
        wanted = net()
        full_loop(
            wanted, torch.optim.AdamW(groups(wanted)), before_step=lambda: mix_on_ring(wanted)
        )
        for overrides in {}, BUCKETS:
            model = net()
            inner = torch.optim.AdamW(groups(model))
            optimizer = starling.Optimizer(model, RING, inner, set=overrides)
            assert_same(full_loop(model, optimizer), wanted)
            model = net()
            method = {**RING, "optimizer": "adamw"}
            optimizer = starling.Optimizer(model, method, params=groups(model), set=overrides)
            assert_same(full_loop(model, optimizer), wanted)

    @on(3)
    def test_in_backward_changes_no_result(self):
        for order in "AWC", "ATC":
            for with_inner in False, True:
                models = []
                for in_backward in False, True:
                    model = Odd()
                    inner = torch.optim.Adam(model.parameters(), 0.01) if with_inner else None
                    overrides = {**BUCKETS, "algorithm.config.order": order}
                    overrides |= {} if with_inner else own_sgd()
                    optimizer = starling.Optimizer(
                        model, RING, inner, set=overrides, in_backward=in_backward
                    )
                    models.append(train(model, optimizer))
                assert_same(*models, 0)
        before = flat(model)
        loss(model, 0).backward()
        self.assertFalse(torch.equal(flat(model), before))
        optimizer.step()

    @on(2)
    def test_an_unknown_optimizer_steps_once(self):
        wanted, model = Odd(), Odd()
        by_hand(wanted, torch.optim.SGD(wanted.parameters(), 0.05, 0.9))
        inner = CountingSgd(model.parameters(), 0.05, 0.9)
        assert_same(train(model, starling.Optimizer(model, RING, inner, set=BUCKETS)), wanted)
        self.assertEqual(inner.calls, 9)

    @on(2)
    def test_diloco_starts_from_weights_that_are_loaded_late(self):
        wanted, anchor, model = net(), net(), net(seed=7)
        outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)

        def outer_step(step):
            if step % 4 == 3:
                for a, p in zip(anchor.parameters(), wanted.parameters(), strict=True):
                    a.grad = a.data - mean(p)
                outer.step()
                wanted.load_state_dict(anchor.state_dict())

        train(wanted, torch.optim.AdamW(groups(wanted)), after=outer_step)
        inner = torch.optim.AdamW(groups(model))
        optimizer = starling.Optimizer(
            model, "methods/diloco", inner, set={"mixing.every_steps": 4}
        )
        model.load_state_dict(net().state_dict())
        assert_same(train(model, optimizer), wanted)

    @on(2)
    def test_signs_with_error_feedback(self):
        wanted, model = net(), net()
        residuals = [torch.zeros_like(p) for p in wanted.parameters()]
        for step in range(9):
            gradients = torch.autograd.grad(loss(wanted, step), list(wanted.parameters()))
            for p, g, residual in zip(wanted.parameters(), gradients, residuals, strict=True):
                residual += g
                sent = residual.sign() * residual.abs().mean()
                residual -= sent
                p.data -= 0.3 * mean(sent)
        assert_same(
            train(model, starling.Optimizer(model, "methods/ef_sign_sgd", set=own_sgd(0.3))),
            wanted,
            1e-5,
        )

    @on(3)
    def test_parts_in_python(self):
        file = "parts.py"
        if dist.get_rank() == 0:
            pathlib.Path(file).write_text(PARTS)
        dist.barrier()

        def part(make):
            return {"name": "python", "config": {"file": file, "make": make}}

        wanted, model = net(), net()
        by_hand(wanted, torch.optim.AdamW(groups(wanted)))
        method = {"algorithm": part("Gossip()"), "topology": part("Everyone()")}
        optimizer = starling.Optimizer(model, method, torch.optim.AdamW(groups(model)), set=BUCKETS)
        train(model, optimizer, range(4))
        optimizer.load_state_dict(saved(optimizer))
        assert_same(train(model, optimizer, range(4, 9)), wanted)

        wanted, model = net(), net()
        train(wanted, starling.Optimizer(wanted, "methods/allreduce", set=own_sgd()))
        exact = {"mixing.compressor": part("Exact()")}
        assert_same(
            train(model, starling.Optimizer(model, "methods/allreduce", set=own_sgd() | exact)),
            wanted,
        )

    @on(2)
    def test_channels_last_and_assigned_data_are_kept(self):
        def make():
            torch.manual_seed(0)
            return nn.Conv2d(3, 4, 2).double().to(memory_format=torch.channels_last)

        def compute(model, step):
            model.bias.data = model.bias.data * 0.9
            torch.manual_seed(step + 10 * dist.get_rank())
            return model(torch.randn(2, 3, 4, 4).double()).square().mean()

        wanted, model = make(), make()
        by_hand(wanted, torch.optim.SGD(wanted.parameters(), 0.1), compute=compute)
        optimizer = starling.Optimizer(model, RING, set=own_sgd())
        for step in range(9):
            optimizer.zero_grad()
            compute(model, step).backward()
            optimizer.step()
        assert_same(model, wanted)
        self.assertEqual(model.weight.stride(), (12, 1, 6, 3))
        file = io.BytesIO()
        torch.save(model.bias, file)
        self.assertEqual(torch.load(io.BytesIO(file.getvalue())).storage().size(), 4)

    @on(4)
    def test_ddp_inside_two_groups_equals_two_workers(self):
        rank = dist.get_rank()
        group = [dist.new_group(ranks) for ranks in ([0, 2], [1, 3])][rank % 2]
        for method, overrides in ("diloco", {"mixing.every_steps": 3}), ("gossip", {}):
            plain = [net(), net()]
            inners = [torch.optim.AdamW(groups(model)) for model in plain]
            anchor = net()
            outer = torch.optim.SGD(anchor.parameters(), 0.7, momentum=0.9, nesterov=True)
            for step in range(9):
                for worker, model in enumerate(plain):
                    model.zero_grad()
                    ((loss(model, step, worker) + loss(model, step, worker + 2)) / 2).backward()
                pairs = list(zip(*(model.parameters() for model in plain), strict=True))
                for a, b in pairs if method == "gossip" else ():
                    b.data.copy_(a.data.add_(b.data).div_(2))
                for inner in inners:
                    inner.step()
                if method == "diloco" and step % 3 == 2:
                    for p, (a, b) in zip(anchor.parameters(), pairs, strict=True):
                        p.grad = p.data - (a.data + b.data) / 2
                    outer.step()
                    for model in plain:
                        model.load_state_dict(anchor.state_dict())
            for as_view in False, True:
                model = DistributedDataParallel(
                    net(rank), process_group=group, gradient_as_bucket_view=as_view
                )
                inner = torch.optim.AdamW(groups(model))
                optimizer = starling.Optimizer(
                    model, "methods/" + method, inner, set=overrides, group=group
                )
                self.assertEqual((optimizer.worker, optimizer.workers), (rank % 2, 2))
                assert_same(train(model, optimizer), plain[rank % 2])


class BetweenStepsTest(unittest.TestCase):
    @on(3)
    def test_averaged_changes_no_result(self):
        def make():
            torch.manual_seed(0)
            model = nn.Sequential(nn.Linear(5, 3), nn.BatchNorm1d(3)).double()
            model.register_buffer("mask", torch.tensor([torch.finfo(torch.float32).min, 0.1]))
            return model, starling.Optimizer(model, RING, set=own_sgd())

        wanted, (model, optimizer) = train(*make()), make()
        mask = model.mask.clone()
        for step in range(9):
            optimizer.zero_grad(set_to_none=step % 2 == 0)
            if step % 3 > 0:
                value = loss(model, step)
            if step % 3 == 2:
                value.backward()
            own, average, statistics = flat(model), mean(flat(model)), mean(model[1].running_var)
            with optimizer.averaged(), optimizer.averaged():
                assert_same(model, average)
                assert_same(model[1].running_var, statistics)
                assert_same(model.mask, mask, 0)
                assert_same(saved(optimizer)["starling"]["parameters"][:3], own[-3:], 0)
                with self.assertRaisesRegex(starling.RunError, "inside averaged"):
                    optimizer.step()
            if step % 3 == 0:
                value = loss(model, step)
            if step % 3 < 2:
                value.backward()
            optimizer.step()
        assert_same(model, wanted, 0)
        assert_same(model[1].running_var, wanted[1].running_var, 0)

    @on(2)
    def test_a_forward_pass_starts_the_exchange_unless_it_evaluates(self):
        model = net()
        optimizer = starling.Optimizer(model, {**RING, "topology": "complete"}, set=own_sgd())
        train(model, optimizer, range(2))
        sent = optimizer.bytes_sent
        loss(copy.deepcopy(model), 0)
        with torch.no_grad():
            loss(model, 0)
        self.assertEqual(optimizer.bytes_sent, sent)
        if dist.get_rank() == 0:
            loss(model, 0)
            self.assertEqual(optimizer.bytes_sent, sent * 3 // 2)
        average = mean(flat(model))
        with optimizer.averaged():
            assert_same(model, average)

    @on(4)
    def test_resuming_gives_the_same_bits(self):
        cases = [
            ("gossip_accum_adam", False, {"workers_per_node": 2, "optimizer.config.lr": 0.01}),
            ("gossip", False, own_sgd() | {"mixing.staleness": 2, "mixing.gamma": 0.3}),
            ("choco_sgd", False, own_sgd()),
            ("powersgd", False, own_sgd() | {"algorithm.config.start_step": 2}),
            ("streaming_diloco", True, {}),
            ("compressed_dsgt", True, {}),
            ("sgp", True, {}),
            ("allreduce", True, {}),
        ]
        for name, with_inner, overrides in cases:

            def make(seed, name=name, with_inner=with_inner, overrides=overrides):
                model = net(seed)
                inner = torch.optim.Adam(groups(model)) if with_inner else None
                optimizer = starling.Optimizer(model, "methods/" + name, inner, set=overrides)
                return model, optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)

            def resume(model, optimizer, schedule, state):
                optimizer.load_state_dict(copy.deepcopy(state))
                train(model, optimizer, range(4, 9), lambda _: schedule.step())
                return flat(model), optimizer.bytes_sent

            model, optimizer, schedule = make(0)
            train(model, optimizer, range(4), lambda _, schedule=schedule: schedule.step())
            states = [saved(optimizer)]
            loss(model, 4)
            states.append(saved(optimizer))
            train(model, optimizer, range(4, 9), lambda _, schedule=schedule: schedule.step())
            wanted, sent = flat(model), optimizer.bytes_sent
            assert_same(resume(model, optimizer, schedule, states[1])[0], wanted, 0)
            optimizer.close()
            got, bytes_sent = resume(*make(5), states[0])
            assert_same(got, wanted, 0)
            self.assertEqual(bytes_sent, sent, name)

    @on(2)
    def test_closing_frees_everything_but_the_saved_state(self):
        def settings():
            return (
                torch.get_num_threads(),
                torch.are_deterministic_algorithms_enabled(),
                torch.get_rng_state().tolist(),
                random.getstate(),
                len(dist.distributed_c10d._pg_map),
            )

        model = net()
        before = settings()
        first = starling.Optimizer(model, "methods/allreduce", set=own_sgd())
        optimizer = starling.Optimizer(model, RING, set=own_sgd(1e-3) | {"optimizer.name": "adam"})
        with self.assertRaisesRegex(starling.RunError, "is closed"):
            first.step()
        train(model, optimizer)
        state, wanted = optimizer.state_dict()["starling"], saved(optimizer)["starling"]
        optimizer.close()
        self.assertEqual(settings(), before)
        train(model, torch.optim.SGD(model.parameters(), 0.1), range(dist.get_rank() + 1))
        for name, tensor in wanted["engine"].items():
            assert_same(state["engine"][name], tensor, 0)


class RefusalTest(unittest.TestCase):
    @on(2)
    def test_of_methods(self):
        diloco, clip = "methods/diloco", "train.grad_clip_norm"
        cases = [
            ({"topology": "rign"}, {}, 'did you mean "ring"'),
            ("methods/dilco", {}, "methods/diloco"),
            ({"algorithm": "gossip"}, {}, "topology is missing"),
            (7, {}, "a config is a dict"),
            ("methods/ad_psgd", {}, '"ad_psgd" takes messages in any order'),
            ("methods/ist", {}, "trains subnetworks"),
            ("methods/dssfn", {}, "takes no gradients"),
            ("methods/qsr", {}, "qsr_alpha is not supported"),
            ({**RING, "model": "mlp"}, {}, "model has no effect"),
            ({**RING, "param_group": [{"match": "0"}]}, {}, "param_group is not supported"),
            (diloco, {"schedule.name": "cosine"}, "lr_scheduler"),
            (diloco, {"train.max_steps": 3}, "train.max_steps has no effect"),
            (diloco, {"workers": 3}, "workers is 3"),
            (diloco, {"workers_per_node": 3}, "at most 2"),
            (diloco, {"min_workers": 1}, "min_workers is not supported"),
            (diloco, {"pipeline.stages": 2}, "pipeline.stages is not supported"),
            (diloco, {"train.sync_seconds": 0}, "greater than 0"),
            (RING, {"train.sync_seconds": 2}, "set mixing.every_steps to the most steps"),
            ("methods/allreduce", {"train.sync_seconds": 2}, "the same number of steps"),
            (diloco, {"faults.leave": [{"worker": 1}]}, "faults is not supported"),
            (diloco, {clip: 1}, "clip_grad_norm_"),
            (diloco, {clip: 1, "train.grad_clip_per": "MEAN"}, "forms no mean gradient"),
            (diloco, {"mixing.every_steps": 0}, "at least 1"),
            (diloco, {"algorithm.config.delay": 16}, "delay must be less"),
            (RING, {"mixing.staleness": 2**31 - 2}, "the limit is 65535"),
            (diloco, {"mixing.every_steps": 2 + dist.get_rank()}, "differ in the method"),
            (diloco, {"mixing.every_steps": dist.get_rank()}, "at least 1"),
        ]
        model = net()
        for method, overrides, words in cases:
            with self.assertRaisesRegex(starling.ConfigError, words):
                starling.Optimizer(model, method, set=own_sgd() | overrides)
        self.assertEqual(model._forward_pre_hooks, {})

    @on(2)
    def test_of_models_and_arguments(self):
        model, rank = net(), dist.get_rank()
        sgd = torch.optim.SGD(model.parameters(), 0.1)
        alone = [dist.new_group([0]), dist.new_group([1])][rank]
        cases = [
            ((net(dtype=torch.bfloat16), RING), {}, "autocast"),
            ((nn.Linear(2, 2 + rank), RING), {}, "worker 1 and worker 0 differ"),
            ((nn.LazyLinear(2), RING), {}, "without values"),
            ((nn.Linear(2, 2).requires_grad_(False), RING), {}, "no parameter"),
            ((DistributedDataParallel(net()), RING), {}, "takes the place of Distributed"),
            ((DistributedDataParallel(net()), RING), {"group": alone}, r"over the ranks \[0, 1\]"),
            ((model, RING), {"group": dist.group.WORLD}, "nothing keeps the processes"),
            ((model, RING), {"group": alone if rank else dist.group.WORLD}, "disjoint"),
            ((model, RING), {"group": [0, 1]}, "ProcessGroup or DeviceMesh"),
            ((model, RING), {"group": alone, "in_backward": True}, "in_backward"),
            ((model.parameters(), RING), {}, "first argument is the model"),
            ((model, RING, torch.optim.SGD), {}, "inner is a torch optimizer"),
            ((net(), RING, sgd), {}, "not the model's"),
            ((model, RING, sgd), {"params": groups(model)}, "not both"),
            ((model, RING, sgd), {"set": {"optimizer.config.lr": 1}}, "has no effect"),
            ((model, "methods/slowmo", sgd), {}, "own update rule"),
            ((model, RING, torch.optim.LBFGS(model.parameters())), {}, "LBFGS"),
            ((model, RING), {"params": [{**groups(model)[0], "betas": (0, 0)}]}, "sets betas"),
            ((model, RING), {"params": [{**groups(model)[0], "weight_decay": -1}]}, "at least 0"),
        ]
        for arguments, options, words in cases:
            with self.assertRaisesRegex(starling.ConfigError, words):
                chosen = {} if len(arguments) > 2 else {"set": own_sgd()}
                starling.Optimizer(*arguments, **chosen, **options)

    @on(2)
    def test_of_later_changes_which_can_be_taken_back(self):
        wanted, model = net(), net()
        train(wanted, starling.Optimizer(wanted, "methods/qg_dsgdm", params=groups(wanted)))
        optimizer = starling.Optimizer(model, "methods/qg_dsgdm", params=groups(model))
        train(model, optimizer, range(4))
        changes = [
            ({"weight_decay": 0.0}, "weight_decay has changed"),
            ({"momentum": 0.9}, "sets momentum"),
            ({"lr": float("nan")}, "must be finite"),
            ({"lr": 0.02}, "keep their ratios"),
        ]
        for change, words in changes:
            with mock.patch.dict(optimizer.param_groups[0], change):
                with self.assertRaisesRegex(starling.ConfigError, words):
                    optimizer.step()
        model[0].bias.requires_grad_(False)
        with self.assertRaisesRegex(starling.ConfigError, "0.bias was frozen"):
            optimizer.step()
        model[0].bias.requires_grad_(True)
        with self.assertRaisesRegex(starling.ConfigError, "cannot be added"):
            optimizer.add_param_group({"params": [nn.Parameter(torch.ones(1))]})
        assert_same(train(model, optimizer, range(4, 9)), wanted, 0)
        with self.assertRaisesRegex(starling.RunError, "starling.hf.Trainer"):
            loss(DistributedDataParallel(model), 0)
        model.float()
        with self.assertRaisesRegex(starling.RunError, "has changed its device, type or shape"):
            loss(model, 0)

    @on(2)
    def test_of_misuse_of_in_backward(self):
        for no_sync, words in (True, "to clip or scale"), (False, "no_sync"):
            model = net()
            optimizer = starling.Optimizer(
                model, RING, params=groups(model), set=own_sgd(), in_backward=True
            )
            with self.assertRaisesRegex(starling.RunError, words):
                full_loop(
                    model, optimizer, optimizer.no_sync if no_sync else contextlib.nullcontext
                )
            dist.barrier()

    @on(2)
    def test_of_other_states(self):
        wanted, model, states = net(), net(), [None, None]
        train(wanted, starling.Optimizer(wanted, "methods/diloco", set=own_sgd()))
        optimizer = starling.Optimizer(model, "methods/diloco", set=own_sgd())
        train(model, optimizer, range(4))
        dist.all_gather_object(states, saved(optimizer))
        other = {"set": own_sgd() | {"mixing.every_steps": 5}}
        cases = [
            (states[1 - dist.get_rank()], "each process saves and loads its own"),
            (saved(starling.Optimizer(net(), "methods/diloco", **other)), "every_steps was 5"),
            (saved(starling.Optimizer(Odd(), "methods/diloco", set=own_sgd())), "another model"),
            (torch.optim.SGD(model.parameters(), 1).state_dict(), "not the state_dict"),
            ({"starling": {"format": 1}}, "damaged"),
        ]
        for state, words in cases:
            with self.assertRaisesRegex(starling.ConfigError, words):
                optimizer.load_state_dict(state)
        assert_same(train(model, optimizer, range(4, 9)), wanted, 0)

        optimizer = starling.Optimizer(model, "methods/diloco", set=own_sgd())
        if dist.get_rank() == 0:
            optimizer.load_state_dict(states[0])
        with self.assertRaisesRegex(starling.RunError, "worker 1 starts at step 0 and worker 0 at"):
            train(model, optimizer)

    def test_without_torch_distributed(self):
        with self.assertRaisesRegex(starling.ConfigError, "torchrun"):
            starling.Optimizer(nn.Linear(1, 1), RING)


if __name__ == "__main__":
    unittest.main()
