"""The compressors and optimizers of a model on a GPU, against those of one on the CPU."""

import math
import random
import unittest
import warnings

import gpus

# isort: split
import starling
import torch
import torch.distributed as dist
from starling._base.gpu import _compressors, _device
from torch import nn
from workers import flat, groups, net, on, run, train

SHAPES = [(1,), (37,), (12, 20), (9, 2, 7), (3, 701)]
_compressors._SLAB = _device._CHUNK = 300  # so that these tensors have several


def plugin(name, **config):
    return {"name": name, "config": config}


def drawn(rng, depth=2):
    """Returns a compressor with random options, and others inside it."""
    name = rng.choice(["sign", "quantize", "bins", "random_k", *["top_k", "dct"] * depth])
    if name == "quantize":
        rounding = rng.choice(["NEAREST", "STOCHASTIC"])
        chunk = rng.choice([1, 5, 32, 600])
        return plugin(name, bits=rng.randint(2, 8), chunk=chunk, rounding=rounding)
    if name == "bins":
        return plugin(name, bits=rng.randint(1, 8))
    if name == "random_k":
        return plugin(name, fraction=rng.choice([0.07, 0.5, 1]), all_reduce=rng.random() < 0.5)
    if name == "dct":
        of = drawn(rng, depth - 1)
        return plugin(name, tile=rng.choice([4, 64]), per_tile=rng.random() < 0.5, of=of)
    if name == "top_k":
        options = {key: rng.random() < 0.5 for key in ("tiles", "fixed_count")}
        options.update(chunk=rng.choice([4, 49, 4096]), mean=rng.choice(["ALL", "SENDERS"]))
        options.update({"values": drawn(rng, depth - 1)} if rng.random() < 0.5 else {})
        return plugin(name, fraction=rng.choice([0.03, 0.3]), **options)
    return plugin(name)


def compressed_mean(compressor, device, dtype, values, shapes=SHAPES, weighs=False, **mixing):
    """Returns what the workers take for the mean of their gradients, which `values` makes."""
    model = nn.ParameterList(torch.zeros(shape, dtype=dtype, device=device) for shape in shapes)
    method = {"algorithm": "local_sgd" if weighs else "allreduce", "optimizer": plugin("sgd", lr=1)}
    optimizer = starling.Optimizer(
        model, {**method, "mixing": {"compressor": compressor, **mixing}}
    )
    if weighs:
        optimizer.add_tokens([8, 1, 3][dist.get_rank()])
    torch.manual_seed(dist.get_rank())
    for parameter in model:
        parameter.grad = values(parameter.shape).to(device, dtype)
    optimizer.step()
    optimizer.close()
    return -flat(model).cpu()


def with_ties(shape):
    values = torch.randint(-3, 4, shape).float()
    values.view(-1)[32:96] = 0
    return values


def with_overflows(shape):
    values = torch.randn(shape)
    if values.numel() > 99:
        values.view(-1)[50] = math.nan if len(shape) == 3 else math.inf
    return values


class CompressorsTest(unittest.TestCase):
    def compare(self, compressor, dtype, values, tolerance, devices=("cpu", "cuda"), **options):
        wanted, got = (compressed_mean(compressor, d, dtype, values, **options) for d in devices)
        self.assertTrue(wanted.any())
        message = lambda text: f"{compressor}: {text}"  # noqa: E731
        torch.testing.assert_close(got, wanted, rtol=0, atol=tolerance, equal_nan=True, msg=message)

    @on(3)
    def test_any_nesting_of_compressors(self):
        rng = random.Random(53)
        for _ in range(40):
            self.compare(drawn(rng), torch.float64, torch.randn, 1e-12)

    @on(3)
    def test_unequal_weights(self):
        over_senders = plugin("top_k", fraction=0.3, mean="SENDERS")
        names = "sign", "one_bit", "quantize", "bins", "random_k", "top_k"
        for compressor in over_senders, plugin("dct", of=over_senders), *map(plugin, names):
            self.compare(compressor, torch.float64, torch.randn, 1e-12, weighs=True)

    @on(2)
    def test_ties_zeros_and_overflows_in_float32(self):
        bitwise = [
            plugin("top_k", fraction=0.1, chunk=64),
            plugin("top_k", fraction=0.1, chunk=16, tiles=True, mean="SENDERS"),
            plugin("quantize", bits=3, chunk=32),
            plugin("quantize", bits=4, chunk=32, rounding="STOCHASTIC"),
            plugin("random_k", fraction=0.2),
        ]
        for values in torch.randn, with_ties, with_overflows:
            for compressor in bitwise:
                self.compare(compressor, torch.float32, values, 0)
            one_bit = plugin("one_bit", chunk=52), plugin("one_bit", chunk=52, stretch=True)
            for compressor in plugin("sign"), plugin("bins"), *one_bit:
                self.compare(compressor, torch.float32, values, 1e-6)
        self.compare(
            plugin("dct", of=plugin("top_k", fraction=0.1)), torch.float32, torch.randn, 1e-5
        )
        widest = plugin("top_k", fraction=0.001, chunk=65536)
        self.compare(widest, torch.float32, torch.randn, 0, shapes=[(70000,)])

    @on(3)
    def test_hadamard(self):
        for bits in 8, 4, 3, 2, 1:
            compressor = plugin("hadamard", bits=bits)
            for memory in 0, 1:
                self.compare(compressor, torch.float64, with_ties, 1e-12, memory=memory)
        self.compare(
            plugin("dct", of=compressor, per_tile=False), torch.float64, torch.randn, 1e-12
        )
        wanted, got = (
            compressed_mean(compressor, device, torch.float32, with_overflows, memory=0)
            for device in ("cpu", "cuda")
        )
        self.assertTrue(torch.equal(got.isfinite(), wanted.isfinite()))

    @on(3)
    def test_tiled_hadamard(self):
        shapes = [*SHAPES, (40, 150)]
        for bits, values, memory in (4, with_ties, 0), (2, with_overflows, 0), (8, torch.randn, 1):
            compressor = plugin("tiled_hadamard", bits=bits)
            self.compare(compressor, torch.float32, values, 0, shapes=shapes, memory=memory)

    def test_a_cpu_and_a_gpu_decode_hadamard_to_the_same_bits(self):
        def work():
            own = ["cpu", "cuda"][dist.get_rank()]
            for bits in 8, 3, 1:
                compressor = plugin("hadamard", bits=bits)
                means = [compressed_mean(compressor, own, torch.float32, torch.randn, memory=0)]
                first = [*means]
                dist.broadcast_object_list(first)
                self.assertTrue(torch.equal(means[0], first[0]))

        run(2, work, backend="gloo")

    def test_a_gpu_reads_the_messages_of_a_cpu_and_writes_them(self):
        def work():
            rng, own = random.Random(7), ["cpu", "cuda"][dist.get_rank()]
            for _ in range(12):
                self.compare(drawn(rng), torch.float64, torch.randn, 1e-12, ("cpu", own))

        run(2, work, backend="gloo")

    @on(2)
    def test_one_without_code_for_gpus_runs_on_the_host_and_says_so(self):
        class Half(starling.Compressor):
            def encode(self, values, random):
                return values.to(torch.bfloat16)

            def decode(self, parts, shape, random):
                return parts[0].float()

        for compressor, is_on_host in (
            (Half(), True),
            (plugin("dct", of=plugin("sign"), per_tile=True), True),
            (plugin("dct", of=plugin("top_k", values=plugin("bins")), per_tile=True), False),
        ):
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                self.compare(compressor, torch.float64, torch.randn, 0 if is_on_host else 1e-12)
            said = sum("runs on the CPU" in str(one.message) for one in caught)
            self.assertEqual(said, is_on_host and dist.get_rank() == 0)


class OptimizersTest(unittest.TestCase):
    @on(2)
    def test_every_rule_stays_on_the_gpu_and_gives_the_result_of_the_cpu(self):
        rules = [
            plugin("sgd"),
            plugin("sgd", momentum=0.9),
            plugin("sgd", momentum=0.9, nesterov=True),
            plugin("sign_sgd"),
            plugin("sign_sgd", momentum=0.9),
            *map(plugin, ["adam", "adamw"]),
            plugin("adam", bias_correction=False),
            *(plugin(name, window=3) for name in ("accum_adam", "accum_adamw")),
            plugin("muon"),
        ]
        for rule in rules:
            results = []
            for model in net().cpu(), net():
                optimizer = starling.Optimizer(
                    model, {"topology": "ring", "optimizer": rule}, params=groups(model)
                )
                train(model, optimizer, range(7))
                before = gpus.counts()
                optimizer.step()
                during = gpus.counts() - before
                self.assertEqual((during["copied_bytes"], during["host_waits"]), (0, 0), rule)
                results.append(flat(model).cpu())
                optimizer.close()
            torch.testing.assert_close(*results, rtol=0, atol=1e-12, msg=str(rule))


if __name__ == "__main__":
    unittest.main()
