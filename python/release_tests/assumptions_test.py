"""What DDP scripts assume of equal workers, of their own collectives and of the weights' memory."""

import contextlib
import copy
import gc
import inspect
import itertools
import unittest
import warnings

import starling
import torch
import torch.distributed as dist
from apis import APIS, EVERY, METHODS, Sharing, adamw, off_ddp, started, told, wrap
from starling._loop import _trainings
from torch import nn
from workers import assert_same, flat, loss, mean, net, on, train

NEVER_AVERAGED = "a different model in each worker"
COLLECTIVE = "a collective of torch.distributed in most steps"
MOVED = "moved to new memory"


@contextlib.contextmanager
def told_once(words, code):
    """Expects one warning in the whole job, which points at the line of this file with `code`."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield
    own = [(str(one.message), one.filename, one.lineno) for one in caught]
    dist.all_gather_object(every := [None] * dist.get_world_size(), own)
    ((text, file, line),) = [one for some in every for one in some if "starling" in one[0]]
    assert words in text and file == __file__, (text, file)
    assert code in inspect.getsourcelines(inspect.getmodule(told_once))[0][line - 1], line


class EqualWorkersTest(unittest.TestCase):
    @on(3)
    def test_a_run_that_ends_with_different_models_is_told(self):
        for api, (method, steps) in itertools.product(APIS, [("diloco", 4), ("gossip", 3)]):
            loop = started(api, method)
            train(*loop[:2], range(steps))
            if dist.get_rank() == 0:
                loop.optimizer.state_dict()
            with told_once(NEVER_AVERAGED, "loop.api.close()"):
                loop.api.close()
        loop = started("DataParallel", "diloco")
        with loop.api.averaged():
            pass
        train(*loop[:2], range(2))
        loop.optimizer.state_dict()  # Only rank 0 may write it.
        with told(NEVER_AVERAGED):
            _trainings.close_all()
        loop = started("DataParallel", "diloco")
        train(*loop[:2], range(2))
        self.assertTrue(loop.api.should_stop(requested=True))
        loop.optimizer.state_dict()
        with told(None):
            _trainings.close_all()

    @on(2)
    def test_a_run_that_has_a_result_or_a_whole_checkpoint_is_not(self):
        def evaluate(loop):
            with loop.api.averaged():
                pass

        ends = [
            ("allreduce", 2, lambda _: None),
            ("diloco", EVERY, lambda _: None),
            ("diloco", 2, lambda loop: loop.api.average()),
            ("diloco", 2, lambda loop: loop.optimizer.state_dict()),
            ("gossip", 2, evaluate),
        ]
        for api, (method, steps, end) in itertools.product(APIS, ends):
            with told(None):
                loop = started(api, method)
                train(*loop[:2], range(steps))
                end(loop)
                loop.api.close()

    @on(3)
    def test_learning_rates_that_differ_are_told_at_an_average_and_refused_in_a_step(self):
        for api, method in zip(APIS, ["diloco", "gossip"], strict=True):
            loop = started(api, method)
            train(*loop[:2], range(9))
            loop.optimizer.param_groups[0]["lr"] /= 1 + (dist.get_rank() == 2)
            with told("learning rates differ"):
                train(*loop[:2], range(9, 11))
                loop.api.average()
        with self.assertRaises(starling.RunError) as caught:
            train(*loop[:2], range(11, 30))
        dist.all_gather_object(errors := [None] * 3, str(caught.exception))
        self.assertIn("learning rates differ: in step 16", "".join(errors))

    @on(2)
    def test_join_keeps_the_schedules_equal(self):
        for api, method in itertools.product(APIS, ["auto", "diloco"]):
            loop = started(api, method)
            schedule = torch.optim.lr_scheduler.CosineAnnealingLR(loop.optimizer, 40)
            with told(None):
                for _ in range(3):
                    with loop.api.join():
                        train(*loop[:2], range(7 + dist.get_rank()), lambda _, s=schedule: s.step())
                loop.api.average()
            self.assertEqual(schedule.last_epoch, 24)
            self.assertEqual(loop.optimizer.param_groups[0]["lr"], schedule.get_last_lr()[0])

    @on(2)
    def test_an_average_includes_frozen_weights_that_the_workers_have_changed(self):
        for api in APIS:
            model = net()
            model[0].requires_grad_(False)
            loop = wrap(api, model, adamw(model), "diloco")
            train(*loop[:2], range(2))
            model[0].bias.data += model[1].bias.data  # as when an adapter is merged
            wanted = mean(flat(model))
            with told(None):
                loop.api.average()
            assert_same(model, wanted)

    @on(2)
    def test_an_average_after_different_local_steps_is_the_mean_with_a_warning(self):
        methods = ["diloco", "eager_diloco", "sparseloco", "gossip"]
        for api, method in itertools.product(APIS, methods):
            loop = started(api, method, set={"mixing.every_steps": EVERY})
            train(*loop[:2], range(EVERY + 1 + dist.get_rank()))
            if dist.get_rank() == 0:
                loss(loop.model, 0)  # The other worker must not begin its next step, which mixes.
            wanted = mean(flat(loop.model))
            with told("4 steps and others 5"), loop.api.averaged():
                assert_same(loop.model, wanted)
            with told("4 steps and others 5"):
                loop.api.average()
            assert_same(loop.model, wanted)
            loop.api.close()

    @on(2)
    def test_an_average_behind_an_unmatched_exchange_is_refused_and_loses_nothing(self):
        delayed = {"mixing.every_steps": 5, "algorithm.config.delay": 2}
        early = 4 + dist.get_rank()
        for api in APIS:
            wanted = train(*started(api, "diloco", set=delayed)[:2], range(8))
            loop = started(api, "diloco", set=delayed)
            train(*loop[:2], range(early))
            with self.assertRaisesRegex(starling.RunError, "4 steps and others 5.*should_stop"):
                loop.api.average()
            assert_same(train(*loop[:2], range(early, 8)), wanted, 0)


class CollectivesTest(unittest.TestCase):
    @on(2)
    def test_those_of_most_steps_are_told_with_their_line(self):
        pair = dist.new_group()
        for api, method, group in zip(APIS, ["diloco", "gossip"], [None, pair], strict=True):
            loop = started(api, method)

            def log(_, group=group):
                dist.all_gather([torch.zeros(1), torch.zeros(1)], torch.zeros(1), group)

            with told_once(COLLECTIVE, "dist.all_gather([torch.zeros(1)"):
                train(*loop[:2], range(20), after=log)

    @on(2)
    def test_those_of_frameworks_are_told_but_not_rare_ones_or_those_inside_a_worker(self):
        framework = {"__name__": "lightning.loop", "dist": dist}
        exec("def advance(_): dist.barrier()\ndef barrier(_): dist.barrier()", framework)
        alone = [dist.new_group([rank]) for rank in range(2)][dist.get_rank()]
        for method, after, words in [
            ("diloco", lambda step: (step + 1) % EVERY or dist.barrier(), None),
            ("gossip", lambda step: step % 2 or dist.barrier(), None),
            ("allreduce", lambda _: dist.barrier(), None),
            ("diloco", lambda _: dist.barrier(alone), None),
            ("diloco", framework["advance"], "the collective in advance()"),
            ("diloco", framework["barrier"], COLLECTIVE),  # The script asks for it.
        ]:
            with told(words):
                train(*started("DataParallel", method)[:2], range(20), after=after)


class ReferencesTest(unittest.TestCase):
    @on(2)
    def test_those_taken_after_wrapping_follow_the_training(self):
        for api, method in itertools.product(APIS, METHODS):
            model = net()
            with told(None):
                loop = wrap(api, model, adamw(model), method)
                taken = [p.detach().view(-1) for p in model.parameters()]
                train(*loop[:2], range(4))
                loop = wrap(api, model, adamw(model), method)
                train(*loop[:2], range(4))
            assert_same(torch.cat(taken), model, 0)

    @on(2)
    def test_those_that_go_stale_are_told(self):
        for api in APIS:
            model = net()
            earlier = model[3].weight.detach()
            with told(f"3.weight has {MOVED}"):
                wrap(api, model, adamw(model), "gossip")
            model = net()
            model[0].requires_grad_(False)
            loop = wrap(api, model, adamw(model), "diloco")
            earlier = model.state_dict()
            model[0].requires_grad_()
            with told(f"0.weight and 5 more parameters have {MOVED}"):
                train(*loop[:2], range(1))
            del earlier

    @on(2)
    def test_an_optimizer_of_a_part_leaves_no_second_copy(self):
        model = starling.DataParallel(net(), **METHODS["diloco"])
        storages = starling._model._flat_buffers._storages
        (whole,) = storages.keys()
        with told(None):
            train(model, adamw(model.module[0]), range(2))
        self.assertNotIn(whole, storages)


class Container(torch.optim.Optimizer):
    """Has an optimizer for each kind of tensor, and a state_dict of its own form."""

    def __init__(self, model):
        super().__init__(model.parameters(), {})
        kinds = [[p for p in model.parameters() if p.dim() == n] for n in (1, 2)]
        self.parts = {k: torch.optim.AdamW(kind, 0.02) for k, kind in enumerate(kinds)}

    def step(self):
        for part in self.parts.values():
            part.step()

    def state_dict(self):
        return {k: part.state_dict() for k, part in self.parts.items()}

    def load_state_dict(self, state):
        for k, part in self.parts.items():
            part.load_state_dict(state[k])


class OptimizersTest(unittest.TestCase):
    @on(2)
    def test_one_that_holds_others_trains_and_resumes(self):
        def plain(model):
            return torch.optim.AdamW(model.parameters(), 0.02)

        def start(api, make, method):
            model = net()
            return wrap(api, model, make(model), method)

        makers = [Container, lambda model: Sharing(Sharing(plain(model)))]
        for method in "diloco", "gossip":
            wanted = train(*start("plain", plain, method)[:2])
            for api, make in itertools.product(APIS, makers):
                with told(None):
                    loop = start(api, make, method)
                    train(*loop[:2], range(4))
                    saved = copy.deepcopy([part.state_dict() for part in loop[:2]])
                    loop, again = start(api, make, method), copy.deepcopy(saved)
                    for part, state in zip(loop[:2], saved, strict=True):
                        part.load_state_dict(state)
                    assert_same(train(*loop[:2], range(4, 9)), wanted)
                    for part, state in zip(loop[:2], again, strict=True):  # a rollback
                        part.load_state_dict(state)
                    assert_same(train(*loop[:2], range(4, 9)), wanted)

    @on(2)
    def test_a_first_overflow_with_one_that_is_held_or_frozen(self):
        def scaled(make, spoil, freezes=False):
            model = starling.DataParallel(net(0, torch.float32), **METHODS["diloco"])
            optimizer, scaler = make(model), torch.amp.GradScaler("cpu", init_scale=64.0)
            if freezes:
                gc.freeze()
            for step in range(EVERY):
                optimizer.zero_grad()
                factor = spoil if (dist.get_rank(), step) == (1, 0) else 1
                scaler.scale(loss(model, step) * factor).backward()
                scaler.step(optimizer)
                scaler.update()
            return flat(model)

        wanted = scaled(adamw, 0)
        assert_same(scaled(lambda model: Sharing(adamw(model)), torch.inf), wanted, 0)
        assert_same(scaled(adamw, torch.inf, freezes=True), wanted, 0)

    @on(2)
    def test_a_step_without_a_closure_works_with_a_scaler(self):
        class Bare(torch.optim.SGD):
            def step(self):
                super().step()

        def scaled(kind):
            model = starling.DataParallel(net(0, torch.float32), **METHODS["diloco"])
            optimizer, scaler = kind(model.parameters(), 0.01), torch.amp.GradScaler("cpu")
            for step in range(EVERY):
                optimizer.zero_grad()
                scaler.scale(loss(model, step)).backward()
                scaler.step(optimizer)
                scaler.update()
            return flat(model)

        assert_same(scaled(Bare), scaled(torch.optim.SGD), 0)


class AllReduceTest(unittest.TestCase):
    @on(2)
    def test_16_bit_gradients_travel_in_16_bits_and_give_the_bits_of_ddp(self):
        def run(api, dtype, **options):
            model = net(0, dtype)
            loop = wrap(
                api, model, torch.optim.SGD(model.parameters(), 0.01), "allreduce", **options
            )
            train(*loop[:2], range(3))
            return loop

        for api, dtype in itertools.product(APIS, [torch.bfloat16, torch.float16]):
            narrow, wide = run(api, dtype), run(api, dtype, set={"mixing.precision": "F32"})
            assert_same(narrow.model, run("plain", dtype).model, 0)
            engine = run(api, dtype, **off_ddp(api, "allreduce"))  # It pads its buffer.
            self.assertEqual(2 * engine.api.bytes_sent, wide.api.bytes_sent)
            self.assertLessEqual(narrow.api.bytes_sent, engine.api.bytes_sent)
            narrow.optimizer.load_state_dict(wide.optimizer.state_dict())
        with told("mixing.precision"):
            mixed = nn.Sequential(nn.Linear(256, 256).bfloat16(), nn.LayerNorm(256))
            starling.DataParallel(mixed, group="process", **METHODS["allreduce"])

    @on(2)
    def test_compiled_graphs_are_cut_where_buckets_can_leave(self):
        def graphs(api, method):
            found = []
            torch.compiler.reset()
            model = nn.Sequential(*(nn.Linear(512, 512) for _ in range(3)))
            loop = wrap(api, model, adamw(model), method, bucket_cap_mb=1, group="process")
            compiled = torch.compile(loop.model, backend=lambda graph, _: found.append(1) or graph)
            compiled(torch.ones(1, 512)).sum().backward()
            return len(found)

        self.assertEqual([graphs("DataParallel", one) for one in ("allreduce", "diloco")], [3, 1])

    @on(2)
    def test_a_backward_pass_in_pieces_is_told_and_the_remedy_works(self):
        def chunked(api, quiet):
            model = net()
            loop = wrap(api, model, adamw(model), "allreduce", **off_ddp(api, "allreduce"))
            model.forward = lambda x: model[:3](x)
            hidden = loop.model(torch.ones(4, 5).double() * dist.get_rank())
            cut = hidden.detach().requires_grad_()
            model.require_backward_grad_sync = not quiet
            for chunk in cut.chunk(2):
                model[3](chunk).sum().backward()
            model.require_backward_grad_sync = True
            hidden.backward(cut.grad)
            return loop.api.bytes_sent, torch.cat([p.grad.flatten() for p in model.parameters()])

        for api in APIS:
            with told("backward() runs in pieces"):
                sent, wanted = chunked(api, quiet=False)
            with told(None):
                once, gradient = chunked(api, quiet=True)
            self.assertEqual(3 * once, sent)
            assert_same(gradient, wanted)

    @on(2)
    def test_what_only_ddp_does_is_refused_by_name(self):
        engine = {"group": "process", **METHODS["allreduce"]}
        model = starling.DataParallel(nn.Embedding(4, 2, sparse=True), **engine)
        model(torch.tensor([1])).sum().backward()
        with self.assertRaisesRegex(starling.ConfigError, "SparseAdam is not supported"):
            torch.optim.SparseAdam(model.parameters()).step()
        layer = nn.Linear(2, 2)
        x = torch.ones(2, requires_grad=True)
        optimizer = adamw(layer)
        starling.DataParallel(layer, static_graph=True, **engine)(x)
        for _ in range(2):
            x = torch.utils.checkpoint.checkpoint(layer, x, use_reentrant=True)
        with self.assertRaisesRegex(starling.RunError, "static_graph"):
            x.sum().backward()
        self.assertFalse(optimizer.state)


if __name__ == "__main__":
    unittest.main()
