"""The hook in HSDP's all-reduce: through starling.DataParallel, and by register_quantized_hook."""

import math
import os
import unittest

import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from fake_times import pretend_waits
from staged_jobs import history, on_nodes_of, printed
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import FSDPModule, MixedPrecisionPolicy, fully_shard
from workers import device, on

QUANTIZED = "methods/quantized_allreduce"
WIDTH = 96
TOKENS = 41  # The shards of the embedding are padded.
ERROR = 0.108  # of one rounding to four bits
SLOW = 2  # steps for an exact all-reduce


class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(TOKENS, WIDTH, padding_idx=0)
        self.blocks = nn.Sequential(
            *(nn.Sequential(nn.Linear(WIDTH, WIDTH), nn.Tanh()) for _ in range(2))
        )
        self.unused = nn.Linear(7, 9)
        self.head = nn.Linear(WIDTH, TOKENS)

    def forward(self, tokens):
        return self.head(self.blocks(self.embedding(tokens)))


def sharded(replicas=2, **options):
    """Returns a model with a replica on each of so many nodes."""
    shards = dist.get_world_size() // replicas
    on_nodes_of(shards)
    names = "replicate", "shard"
    return shard(init_device_mesh(device().type, (replicas, shards), mesh_dim_names=names), options)


def shard(mesh, options):
    torch.manual_seed(0)
    net = Net().to(device())
    for module in *net.blocks, net:
        fully_shard(module, mesh=mesh, **options)
    return net


def hooked(net, bits=4):
    starling.register_quantized_hook(net, bits)
    return net


def loss(model, batch):
    generator = torch.Generator().manual_seed(100 * batch + dist.get_rank())
    tokens = torch.randint(TOKENS, (32,), generator=generator).to(device())
    return nn.functional.cross_entropy(model(tokens).float(), tokens.roll(1))


def adamw(model):
    return torch.optim.AdamW(model.parameters(), 1e-2)


def train(model, steps, optimizer=None):
    optimizer = optimizer or adamw(model)
    for step in steps:
        loss(model, step).backward()
        nn.utils.clip_grad_norm_(model.parameters(), 0.1)
        optimizer.step()
        optimizer.zero_grad()
    return whole(model.parameters())


def whole(tensors):
    return torch.cat([one.full_tensor().detach().flatten().cpu() for one in tensors])


def gradient(model, batches=(0,)):
    for batch in batches:
        loss(model, batch).backward()
    return whole(one.grad for one in model.parameters() if one.grad is not None).double()


def error_of(found, exact):
    return float((found - exact).norm() / exact.norm())


def is_equal_everywhere(values):
    gathered = [None] * dist.get_world_size()
    dist.all_gather_object(gathered, values.tolist())
    return all(one == gathered[0] for one in gathered)


def force_sums(net):
    for module in net.modules():
        if isinstance(module, FSDPModule):
            module.set_force_sum_reduction_for_comms(True)
    return net


def without_setter():
    """Makes this torch look like one that has no set_custom_all_reduce."""
    if hasattr(FSDPModule, "set_custom_all_reduce"):
        del FSDPModule.set_custom_all_reduce


class GradientTest(unittest.TestCase):
    def check_exact_and_quantized(self, make, roundings=1):
        exact = gradient(make())
        self.assertTrue(torch.equal(gradient(hooked(make(), "auto")), exact))
        found = gradient(hooked(make()))
        self.assertAlmostEqual(error_of(found, exact) / math.sqrt(roundings), ERROR, delta=0.02)
        self.assertTrue(is_equal_everywhere(found))
        self.assertFalse(found[:WIDTH].any())  # the padding row

    @on(4)
    def test_it_has_hsdps_bits_until_it_is_quantized(self):
        self.check_exact_and_quantized(sharded)

    @on(6)
    def test_three_replicas_through_the_stand_in_for_older_versions(self):
        without_setter()
        self.check_exact_and_quantized(lambda: sharded(replicas=3), roundings=2)

    @on(4)
    def test_reduce_dtype(self):
        for dtype in torch.bfloat16, torch.float16:
            policy = MixedPrecisionPolicy(reduce_dtype=dtype)
            self.check_exact_and_quantized(lambda policy=policy: sharded(mp_policy=policy))

    @unittest.skipIf(torch.__version__ < "2.8", "torch cannot force sums")
    @on(4)
    def test_forced_sums(self):
        self.check_exact_and_quantized(lambda: force_sums(sharded()))

    @on(4)
    def test_accumulation_adds_no_error_and_no_sync_saves_the_traffic(self):
        batches = range(8)
        exact = gradient(sharded(), batches)
        model = starling.DataParallel(sharded(), method=QUANTIZED)
        self.assertLess(error_of(gradient(model, batches), exact), 0.12)
        of_pass = model.bytes_sent / len(batches)
        model = starling.DataParallel(sharded(), method=QUANTIZED)
        with model.no_sync():
            for batch in batches[:-1]:
                loss(model, batch).backward()
        self.assertLess(error_of(gradient(model, batches[-1:]), exact), 0.12)
        self.assertEqual(model.bytes_sent, of_pass)

    @on(4)
    def test_one_replicas_overflow_reaches_every_process(self):
        net = hooked(sharded())
        (loss(net, 0) * (math.inf if dist.get_rank() == 3 else 1)).backward()
        norm = nn.utils.clip_grad_norm_(net.parameters(), 1.0).full_tensor()
        self.assertFalse(norm.isfinite())

    @on(4)
    def test_compiled_blocks(self):
        net = hooked(sharded())
        for block in net.blocks:
            block.compile(backend="aot_eager")
        self.assertTrue(torch.equal(gradient(net), gradient(hooked(sharded()))))


class ChoiceTest(unittest.TestCase):
    @on(4)
    def test_a_fast_link_gives_hsdps_result(self):
        pretend_waits(0.01)
        expected = train(sharded(), range(10))
        models = [hooked(sharded(), "auto")]
        models += [starling.DataParallel(sharded(), method=name) for name in ("auto", "allreduce")]
        for model in models:
            self.assertTrue(torch.equal(train(model, range(10)), expected))

    @on(4)
    def test_the_hook_follows_a_slow_link_and_says_so_once(self):
        pretend_waits(SLOW)
        expected = train(sharded(), range(12))
        with printed() as text:
            found = train(hooked(sharded(), "auto"), range(12))
        self.assertRegex(text.getvalue(), r"From step 3 on, gradients travel in \d bits")
        self.assertEqual(text.getvalue().count("From step"), 1)
        self.assertNotIn("method=", text.getvalue())
        self.assertTrue(0 < error_of(found, expected) < 0.2)
        self.assertTrue(is_equal_everywhere(found))

    @on(4)
    def test_the_wrapper_stays_synchronous_on_any_link_and_its_history_replays(self):
        pretend_waits(100)
        model = starling.DataParallel(sharded(), method="auto", local_steps=True)
        optimizer = adamw(model)
        found = train(model, model.steps(12), optimizer)
        self.assertEqual([one.get("bits") for one in model.history["choice"]], [None, 2])
        self.assertEqual((model.worker, model.workers), (dist.get_rank() // 2, 2))
        metrics = model.metrics()
        self.assertGreater(metrics["exact_node_bytes"], 8 * metrics["compressed_node_bytes"])
        self.assertTrue(0.1 < metrics["gradient_error"] < 0.6, metrics)
        again = starling.DataParallel(sharded(), method="auto", set={"faults": model.history})
        self.assertTrue(torch.equal(train(again, range(12)), found))

    @on(4)
    def test_shards_across_nodes_stay_exact_and_are_told_of_hsdp(self):
        on_nodes_of(2)
        mesh = init_device_mesh(device().type, (4,))
        with printed() as text:
            found = train(starling.DataParallel(shard(mesh, {}), method="auto"), range(10))
        self.assertTrue(torch.equal(found, train(shard(mesh, {}), range(10))))
        self.assertEqual(text.getvalue().count("starling:"), 1)
        self.assertIn(f'mesh=init_device_mesh("{device().type}", (2, 2)', text.getvalue())


def state_of(model, optimizer):
    return dict(zip(("model", "optimizer"), get_state_dict(model, optimizer), strict=True))


def load(model, folder):
    optimizer = adamw(model)
    state = state_of(model, optimizer)
    dcp.load(state, checkpoint_id=folder)
    set_state_dict(
        model, optimizer, model_state_dict=state["model"], optim_state_dict=state["optimizer"]
    )
    return optimizer


def size_of(folder):
    return sum(file.stat().st_size for file in os.scandir(folder))


class WrapperTest(unittest.TestCase):
    @on(4)
    def test_a_checkpoint_is_an_ordinary_one_and_resumes_bitwise(self):
        def without_unused():
            net = sharded()
            net.unused.requires_grad_(False)  # A checkpoint would lack its moments.
            return net

        def new_model():
            return starling.DataParallel(without_unused(), method=QUANTIZED)

        for folder, model in ("plain", without_unused()), ("ours", new_model()):
            optimizer = adamw(model)
            saved = train(model, range(3), optimizer)
            dcp.save(state_of(model, optimizer), checkpoint_id=folder)
        self.assertLess(size_of("ours"), 1.1 * size_of("plain"))
        expected = train(model, range(3, 6), optimizer)
        plain = without_unused()
        load(plain, "ours")
        self.assertTrue(torch.equal(whole(plain.parameters()), saved))
        resumed = new_model()
        optimizer = load(resumed, "ours")
        self.assertTrue(torch.equal(train(resumed, resumed.steps(6), optimizer), expected))

    @on(4)
    def test_closing_gives_hsdp_its_own_all_reduce_back(self):
        exact = gradient(sharded())
        for prepare in lambda: None, without_setter:
            prepare()
            net = sharded()
            starling.DataParallel(net, method=QUANTIZED).close()
            self.assertTrue(torch.equal(gradient(net), exact))
            starling.DataParallel(net, method=QUANTIZED).close()

    @on(4)
    def test_the_script_still_finds_the_modules_methods_and_parts(self):
        net = sharded()
        model = starling.DataParallel(net, method=QUANTIZED)
        self.assertIs(model.blocks, net.blocks)
        model.set_requires_gradient_sync(False)
        loss(model, 0).backward()
        self.assertEqual(model.bytes_sent, 0)

    @on(4)
    def test_replicas_that_part_are_an_error(self):
        model = starling.DataParallel(sharded(), method="auto")
        optimizer = torch.optim.SGD(model.parameters(), 1 + model.worker)
        with self.assertRaisesRegex(starling.RunError, "the weights differ"):
            train(model, range(2), optimizer)

    @on(4)
    def test_refusals(self):
        def refusal(text):
            return self.assertRaisesRegex(starling.ConfigError, text)

        with refusal("communication hook already"):
            hooked(hooked(sharded()))
        with refusal("communication hook already"):
            starling.DataParallel(hooked(sharded()), method="auto")
        with refusal("only shards"):
            hooked(shard(init_device_mesh(device().type, (4,)), {}))
        with refusal("shard the model inside each worker"):
            starling.DataParallel(sharded(), method="methods/diloco")
        with refusal("shard the model inside each worker"):
            starling.DataParallel(shard(init_device_mesh(device().type, (4,)), {}), method="diloco")
        with refusal("is of local steps"):
            starling.DataParallel(sharded(), method="auto", set={"faults": history()})
        model = starling.DataParallel(sharded(), method="auto")
        with refusal("no join"), model.join():
            pass


def inside_nodes(**options):
    """Returns a model whose mesh has only the two processes of its node."""
    on_nodes_of(2)
    mesh = init_device_mesh(device().type, (2, 2), mesh_dim_names=("node", "shard"))
    net = shard(mesh["shard"], options)
    net.unused.requires_grad_(False)  # A checkpoint would lack its moments.
    return net


class InsideWorkersTest(unittest.TestCase):
    @on(4)
    def test_the_hook_gives_such_a_model_hsdps_gradient(self):
        exact = gradient(sharded())
        for options in {}, {"reshard_after_forward": False}:
            model = starling.DataParallel(inside_nodes(**options), method="allreduce")
            self.assertLess(error_of(gradient(model), exact), 1e-6)
        net = inside_nodes()
        model = starling.DataParallel(net, method=QUANTIZED, group=net.head.weight.device_mesh)
        found = gradient(model)
        self.assertTrue(0.3 * ERROR < error_of(found, exact) < 1.5 * ERROR)
        self.assertTrue(is_equal_everywhere(found))
        model.close()
        net.zero_grad()
        self.assertFalse(is_equal_everywhere(gradient(net)))

    @on(4)
    def test_the_workers_mean_is_taken_whatever_the_shards_divide_by(self):
        net = force_sums(inside_nodes())
        for module in *net.blocks, net:
            module.set_gradient_divide_factor(1)
        found = gradient(starling.DataParallel(net, method="allreduce"))
        self.assertLess(error_of(found, 2 * gradient(sharded())), 1e-6)

    @on(4)
    def test_no_sync_saves_the_traffic_and_must_end_before_the_step(self):
        model = starling.DataParallel(inside_nodes(), method="allreduce")
        optimizer = adamw(model)
        with model.no_sync():
            loss(model, 0).backward()
        self.assertEqual(model.bytes_sent, 0)
        self.assertLess(error_of(gradient(model, [1]), gradient(sharded(), [0, 1])), 1e-6)
        with model.no_sync():
            loss(model, 2).backward()
        optimizer.step()
        with model.no_sync():
            loss(model, 3).backward()
        with self.assertRaisesRegex(starling.RunError, "inside no_sync"):
            optimizer.step()

    @on(4)
    def test_auto_is_exact_on_a_fast_link_and_stays_synchronous_in_a_plain_loop(self):
        pretend_waits(0.01)
        expected = train(starling.DataParallel(inside_nodes(), method="allreduce"), range(10))
        found = train(starling.DataParallel(inside_nodes(), method="auto"), range(10))
        self.assertTrue(torch.equal(found, expected))
        pretend_waits(100)
        model = starling.DataParallel(inside_nodes(), method="auto")
        self.assertTrue(is_equal_everywhere(train(model, range(12))))
        self.assertEqual([one.get("bits") for one in model.history["choice"]], [None, 2])

    @on(4)
    def test_auto_makes_no_local_steps_unasked_where_the_hook_cannot_serve(self):
        net = inside_nodes()
        options = {"method": "auto", "find_unused_parameters": True}
        with self.assertRaisesRegex(starling.ConfigError, "pass their mesh as group="):
            starling.DataParallel(net, **options)
        model = starling.DataParallel(net, group=net.head.weight.device_mesh, **options)
        self.assertTrue(train(model, range(2)).isfinite().all())

    @on(4)
    def test_auto_changes_to_local_steps_and_resumes_them_bitwise(self):
        pretend_waits(100)
        model = starling.DataParallel(inside_nodes(), method="auto", set={"adapt": False})
        optimizer = adamw(model)
        for step in model.steps(200):
            train(model, [step], optimizer)
            if step == 20:
                dcp.save(state_of(model, optimizer), checkpoint_id="saved")
            if step == 24:
                break
        self.assertEqual(model.history["choice"][-1]["recipe"], "methods/slow_link")
        self.assertEqual((model.worker, model.workers), (dist.get_rank() // 2, 2))
        expected = whole(model.parameters())
        self.assertFalse(is_equal_everywhere(expected))
        settings = {"faults": model.history}
        resumed = starling.DataParallel(inside_nodes(), method="auto", set=settings)
        optimizer = load(resumed, "saved")
        for step in resumed.steps(200):
            found = train(resumed, [step], optimizer)
            if step == 24:
                break
        self.assertTrue(torch.equal(found, expected))


if __name__ == "__main__":
    unittest.main()
