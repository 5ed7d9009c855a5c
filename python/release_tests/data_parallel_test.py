"""starling.DataParallel as a module, and random loops through both apis against plain PyTorch."""

import contextlib
import copy
import io
import pickle
import random
import unittest

import starling
import torch
import torch.distributed as dist
from apis import APIS, EVERY, METHODS, Centred, Sharing, adamw, started, told, with_unused, wrap
from starling._stored import _moved
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from workers import assert_same, flat, loss, mean, net, on, train


class ModuleTest(unittest.TestCase):
    @on(2)
    def test_it_looks_like_ddp(self):
        ddp = DistributedDataParallel(net(dist.get_rank()))
        model = starling.DataParallel(net(dist.get_rank()), **METHODS["diloco"])
        self.assertIsInstance(model, DistributedDataParallel)
        self.assertEqual(list(model.state_dict()), list(ddp.state_dict()))
        assert_same(model.module, ddp, 0)
        self.assertIs(model.eval(), model)
        self.assertEqual((model.worker, model.workers), (dist.get_rank(), 2))
        train(model.train(), adamw(model), range(2))
        torch.save(model, file := io.BytesIO())
        sent = model.bytes_sent
        for other in (
            copy.deepcopy(model),
            torch.load(io.BytesIO(file.getvalue()), weights_only=False),
        ):
            with self.assertRaisesRegex(starling.ConfigError, "trains a copy or a pickle"):
                train(other, adamw(other), range(1))
            alone = copy.deepcopy(other).module
            train(alone, adamw(alone), range(3 * dist.get_rank()))
        self.assertEqual(model.bytes_sent, sent)

    @on(2)
    def test_a_later_optimizer_gets_only_the_tokens_of_its_own_steps(self):
        def shares(optimizers, tokens):
            for step in range(EVERY):
                if tokens:
                    model.add_tokens(tokens[dist.get_rank()])
                for optimizer in optimizers:
                    train(model, optimizer, [step])
            return [round(share, 9) for share in model.contributions.values()]

        for layers in [[slice(None)], [slice(1), slice(1, None)]]:
            model = starling.DataParallel(net(), **METHODS["diloco"])
            for tokens, wanted in ((9, 1), [0.9, 0.1]), ((1, 3), [0.25, 0.75]), (None, [0.5, 0.5]):
                optimizers = [adamw(model.module[part]) for part in layers]
                self.assertEqual(shares(optimizers, tokens), wanted)

    @on(2)
    def test_pickles_of_releases_name_other_modules(self):
        model = starling.DataParallel(net(), **METHODS["diloco"])
        model.module.register_forward_pre_hook(_moved.BeforeForward())  # as 0f58983e left it
        saved = io.BytesIO()
        pickler = pickle.Pickler(saved, protocol=2)
        pickler.persistent_id = lambda one: id(one) if isinstance(one, torch.Tensor) else None
        pickler.dump(model)
        data = saved.getvalue()
        for today, released in [
            (b"_loop._data_parallel\nDataParallel", b"_data_parallel\nDataParallel"),
            (b"_stored._moved\nBeforeForward", b"_stepper\n_BeforeForward"),
        ]:
            self.assertIn(today, data)
            data = data.replace(today, released)
        unpickler = pickle.Unpickler(io.BytesIO(data))
        unpickler.persistent_load = {id(one): one for one in model.parameters()}.__getitem__
        self.assertEqual(loss(unpickler.load(), 0).item(), loss(model, 0).item())
        self.assertIs(pickle.loads(b"cstarling._worker\nMessages\n."), starling.Messages)
        self.assertIs(pickle.loads(b"cstarling._parts\nAlgorithm\n."), starling.Algorithm)

    @on(2)
    def test_each_argument_of_ddp_is_honoured_harmless_or_refused(self):
        wanted = train(*started("plain", "allreduce")[:2])
        harmless = {"static_graph": True, "gradient_as_bucket_view": True, "bucket_cap_mb": 1e-4}
        loop = started("DataParallel", "allreduce", process_group=dist.group.WORLD, **harmless)
        assert_same(train(*loop[:2]), wanted)
        self.assertGreater(len(loop.api._trainings.base.facts.bucket_ends), 1)
        own = starling.DataParallel(net(dist.get_rank()), init_sync=False, **METHODS["gossip"])
        assert_same(own, net(dist.get_rank()), 0)
        for options, words in [
            ({"process_group": dist.GroupMember.NON_GROUP_MEMBER}, "that this process belongs to"),
            ({"mixed_precision": object()}, "torch.autocast"),
            ({"device_id": [0]}, "device_id"),
        ]:
            with self.assertRaisesRegex(starling.ConfigError, words):
                started("DataParallel", "diloco", **options)
        with self.assertRaisesRegex(starling.ConfigError, "powersgd"):
            own.register_comm_hook(None, print)

    @on(2)
    def test_buffers_that_ddp_ignores_stay_local(self):
        def centres(api):
            model = Centred()
            model.centre += dist.get_rank()
            model._ddp_params_and_buffers_to_ignore = {"centre", "no.such.name"}
            train(*wrap(api, model, adamw(model), "allreduce")[:2], range(4))
            return torch.cat([model.centre, flat(model)])

        for api in APIS:
            assert_same(centres(api), centres("plain"), 1e-10)
        model = net()
        model._ddp_params_and_buffers_to_ignore = ["0.bias"]
        with self.assertRaisesRegex(starling.ConfigError, "0.bias is trained"):
            starling.DataParallel(model, method="methods/diloco")

    @on(2)
    def test_allreduce_needs_no_optimizer_and_leaves_the_module_alone(self):
        models = [started(api, "allreduce").model for api in ("plain", "DataParallel")]
        for model in models:
            loss(model, 0).backward()
            for parameter in model.parameters():
                parameter.data.sub_(0.1 * parameter.grad)
        assert_same(*models)
        loop = started("DataParallel", "allreduce")
        train(*loop[:2], range(2))
        if dist.get_rank() == 0:
            loss(loop.model.module, 0).backward()

    @on(4)
    def test_every_spelling_of_allreduce_is_ddp_and_only_some_arguments_keep_the_engine(self):
        pair, _ = dist.new_subgroups(2)
        wanted = train(*started("plain", "allreduce")[:2])
        for options, is_ddp in [
            ({"method": "allreduce"}, True),
            ({"method": {"algorithm": "allreduce"}, "set": {"seed": 3}}, True),
            ({"method": "allreduce", "group": pair}, True),
            ({"method": "allreduce", "group": "node"}, True),
            ({"method": "allreduce", "group": "process"}, False),
            ({"method": "allreduce", "deterministic": True}, False),
        ]:
            model = starling.DataParallel(net(), **options)
            assert_same(train(model, adamw(model)), wanted, 1e-10)
            self.assertEqual(model._trainings.first is None, is_ddp, options)

    @on(2)
    def test_on_the_engine_the_first_backward_pass_leaves_the_mean_too(self):
        gradients = []
        for api, options in ("plain", {}), ("DataParallel", {"deterministic": True}):
            loop = started(api, "allreduce", **options)
            loss(loop.model, 0).backward()
            gradients.append(torch.cat([one.grad.flatten() for one in loop.model.parameters()]))
        assert_same(*gradients)

    @on(2)
    def test_a_gan_with_two_wrappers_and_a_loss_with_parameters(self):
        def gan(api, method):
            parts = [net(0), nn.Linear(3, 3).double(), nn.Linear(3, 3).double()]
            together = nn.ModuleList(parts[:2])
            optimizers = [adamw(together), adamw(parts[2])]
            if api == "DataParallel":
                parts = [starling.DataParallel(part, **METHODS[method]) for part in parts]
            else:
                models = [list(together) if api == "Optimizer" else together, parts[2]]
                optimizers = [
                    wrap(api, *pair, method)[1] for pair in zip(models, optimizers, strict=True)
                ]
            for step in range(14):
                turn = step % 2
                together.requires_grad_(turn == 0)
                parts[2].requires_grad_(turn == 1)
                optimizers[turn].zero_grad()
                loss(nn.Sequential(*parts), step).backward()
                optimizers[turn].step()
            return nn.Sequential(*parts)

        for method in "diloco", "gossip":
            wanted = gan("plain", method)
            for api in APIS:
                with told(None):
                    assert_same(gan(api, method), wanted)

    @on(2)
    def test_optimizers_that_cannot_be_followed_are_refused(self):
        model, extra = starling.DataParallel(net(), **METHODS["diloco"]), nn.Linear(1, 1).double()
        with self.assertRaisesRegex(starling.ConfigError, "also a loss that has parameters"):
            train(model, adamw(nn.ModuleList([model, extra])))
        turns = [adamw(model), adamw(model)]
        with self.assertRaisesRegex(starling.ConfigError, "take turns"):
            for step in range(3):
                train(model, turns[step % 2], [step])
        model = starling.DataParallel(net(), **METHODS["allreduce"])
        with told("in no starling.DataParallel"):
            train(model, adamw(nn.ModuleList([model, extra])))

    @on(2)
    def test_an_overflow_of_one_worker_in_the_first_step(self):
        def scaled(api, method, spoil):
            model = net(0, torch.float32)
            loop = wrap(api, model, torch.optim.AdamW(model.parameters(), fused=True), method)
            scaler = torch.amp.GradScaler("cpu", init_scale=64.0)
            for step in range(5):
                loop.optimizer.zero_grad()
                factor = spoil if (dist.get_rank(), step) == (1, 0) else 1
                scaler.scale(loss(loop.model, step) * factor).backward()
                scaler.step(loop.optimizer)
                scaler.update()
            return model

        for method, spoil in ("allreduce", torch.inf), ("diloco", 0):
            assert_same(
                scaled("DataParallel", method, torch.inf), scaled("plain", method, spoil), 1e-6
            )

    @on(2)
    def test_compiled_inside_or_outside(self):
        for method in METHODS:
            wanted = train(*started("plain", method)[:2])
            model = net()
            compiled = torch.compile(model, backend="aot_eager", fullgraph=True)
            assert_same(train(*wrap("DataParallel", compiled, adamw(model), method)[:2]), wanted)
            loop = started("DataParallel", method)
            assert_same(train(torch.compile(loop.model, backend="eager"), loop.optimizer), wanted)

    @on(2)
    def test_average_ends_a_run_and_close_lets_go(self):
        loop = started("DataParallel", "gossip")
        average = mean(flat(train(*loop[:2])))
        loop.api.average()
        with loop.api.averaged() if dist.get_rank() == 0 else contextlib.nullcontext():
            assert_same(loop.model, average)
        loop.api.close()
        with self.assertRaisesRegex(starling.RunError, "DataParallel is closed"):
            loss(loop.model, 0)
        self.assertNotIn("step", vars(loop.optimizer))
        train(loop.model.module, loop.optimizer, range(dist.get_rank()))


class Sometimes(Centred):
    def __init__(self):
        super().__init__()
        self._non_persistent_buffers_set.clear()
        self.rare = nn.Linear(3, 3).double()

    def forward(self, x):
        y = super().forward(x)
        return self.rare(y) if x[0, 0] > 1 else y


def random_loop(seed, api, method):
    """Every choice comes from `seed`, so the three apis and all workers make the same loop."""
    draw = random.Random(seed)
    rule = draw.choice([torch.optim.AdamW, torch.optim.RMSprop, torch.optim.Adagrad])
    is_early, has_closure = draw.random() < 0.5, draw.random() < 0.3
    small = {"train.bucket_mb": draw.choice([1e-4, 1])}

    is_held = draw.random() < 0.3

    def start(state=None):
        model = Sometimes()
        optimizer = rule(model.parameters(), lr=0.02, eps=1e-3, weight_decay=0.1)
        schedule = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9) if is_early else None
        options = {} if api == "plain" else {"set": {**METHODS[method].get("set", {}), **small}}
        loop = wrap(api, model, optimizer, method, **options, **with_unused(api, method))
        if is_held and api == "DataParallel":
            loop = loop._replace(optimizer=Sharing(optimizer))
        schedule = schedule or torch.optim.lr_scheduler.ExponentialLR(loop.optimizer, 0.9)
        for part, saved in zip([model, loop.optimizer, schedule], state or [], strict=False):
            part.load_state_dict(saved)
        return model, loop, schedule, model.state_dict()["rare.weight"]

    model, loop, schedule, taken_once = start()
    for step in range(10):
        parts, clips, drops = draw.randint(1, 3), draw.random() < 0.5, draw.random() < 0.2
        quiet = draw.random() < 0.7

        def backward(step=step, parts=parts, clips=clips, drops=drops, quiet=quiet, loop=loop):
            for part in range(parts):
                with loop.api.no_sync() if quiet and part < parts - 1 else contextlib.nullcontext():
                    loss(loop.model, 10 * step + part).backward()
            if clips:
                nn.utils.clip_grad_norm_(loop.model.parameters(), 0.5)
            if drops:
                next(loop.model.parameters()).grad = None

        if has_closure and api != "plain":
            loop.optimizer.step(backward)
        else:
            backward()
            loop.optimizer.step()
        schedule.step()
        draw.choice([model, loop.optimizer]).zero_grad(set_to_none=draw.random() < 0.7)
        assert torch.equal(taken_once, model.rare.weight)
        habit = draw.choice(["clamp", "load", "evaluate", "resume", "stop", "copy", "nothing"])
        if habit == "stop" and api != "plain":
            assert loop.api.should_stop(requested=True)
        elif habit == "clamp":
            model.net[0].weight.data.clamp_(-0.3, 0.3)
        elif habit == "load":
            model.net[3].load_state_dict(net(seed=step + 1)[3].state_dict())
        elif habit == "copy":
            loss(copy.deepcopy(model), 0).backward()
        elif habit == "evaluate" and api != "plain":
            with loop.api.averaged(), torch.no_grad():
                loss(model, 0)
        elif habit == "resume":
            model.zero_grad()
            if api != "plain":
                state = [part.state_dict() for part in (model, loop.optimizer, schedule)]
                state = copy.deepcopy(state)
                loop.api.close()
                model, loop, schedule, taken_once = start(state)
    return model


class RandomLoopsTest(unittest.TestCase):
    @on(3)
    def test_they_end_where_plain_pytorch_does(self):
        for seed in range(18):
            method = list(METHODS)[seed % 3]
            wanted = flat(random_loop(seed, "plain", method))
            for api in APIS:
                with told(None):
                    difference = (flat(random_loop(seed, api, method)) - wanted).abs().max()
                self.assertLess(float(difference), 1e-9, (seed, api, method))


if __name__ == "__main__":
    unittest.main()
