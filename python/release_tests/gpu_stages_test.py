"""method="auto" in one job, on the referee's GPUs and over NCCL."""

import math
import os
import unittest
import warnings
from unittest import mock

import gpus

# isort: split
import starling
import torch
import torch.distributed as dist
from apis import APIS
from fake_times import pretend, pretend_waits
from full_gpus import save_alone_beside_full_caches
from staged_jobs import (
    CHANGE,
    count_models,
    flat_gradient,
    load,
    on_nodes_of,
    printed,
    recipes_of,
    replaying,
    saved,
    started,
    wide_net,
)
from starling._base.gpu import _kernel_checks, _kernel_library, _kernels
from starling._loop import _regimes
from workers import assert_same, loss, on, train

STEPS = 10


class KernelsTest(unittest.TestCase):
    @on(2)
    def test_sound_kernels_pass_their_check(self):
        self.assertEqual(_kernel_checks.problem_of(torch.device("cuda", dist.get_rank())), "")

    @on(2)
    def test_kernels_that_differ_from_the_host_in_one_process_are_not_used(self):
        decode = _kernels.decode_blocks

        def decode_wrongly(terms, out, *arguments, **options):
            decode(terms, out, *arguments, **options)
            if out.is_cuda and dist.get_rank() == 1:
                out[0] += 1

        on_nodes_of(1)
        pretend_waits(0.6)
        _kernel_library.driver_version = lambda: "12.8"
        with mock.patch.object(_kernels, "decode_blocks", decode_wrongly), printed() as text:
            loop = started("DataParallel")
            train(*loop[:2], range(12))
        self.assertEqual(recipes_of(loop), ["methods/allreduce", "BF16"])
        words = "will not quantize .* CUDA 12.8, the kernel of tiled_hadamard .* the host's result"
        self.assertRegex(text.getvalue(), words)

    @on(2)
    def test_without_kernels_the_recipe_and_the_hook_are_refused_before_a_step(self):
        with mock.patch.object(_kernel_checks, "problem_of", return_value="it has no kernels"):
            for make in (
                lambda: started("DataParallel", method="quantized_allreduce"),
                lambda: started("Optimizer", method="quantized_allreduce", group="process"),
                lambda: starling.register_quantized_hook(started("DDP").model),
                lambda: started("DataParallel", method="gossip"),
            ):
                with self.assertRaisesRegex(starling.ConfigError, "cannot run .* no kernels"):
                    make()


class AllReduceTest(unittest.TestCase):
    @on(3)
    def test_it_has_ddps_bits(self):
        for dtype in torch.float32, torch.bfloat16:
            expected = train(*started("DDP", wide_net(dtype))[:2], range(4))
            for api in APIS:
                assert_same(train(*started(api, wide_net(dtype))[:2], range(4)), expected, 0)

    @on(2)
    def test_a_step_makes_the_host_wait_for_its_gpu_no_more_often_than_under_ddp(self):
        on_nodes_of(1)  # It then keeps measuring.
        waits = []
        for api in "DDP", "DataParallel":
            loop = started(api)
            train(*loop[:2], range(17))
            before = gpus.counts()
            train(*loop[:2], range(17, 27))
            waits.append((gpus.counts() - before)["host_waits"])
        self.assertLessEqual(waits[1], waits[0])

    @on(2)
    def test_a_gradient_that_is_not_finite_reaches_every_script(self):
        loop = started("DataParallel")
        (loss(loop.model, 0) * (math.nan if dist.get_rank() == 1 else 1)).backward()
        self.assertTrue(all(one.grad.isnan().all() for one in loop.model.parameters()))

    @on(2)
    def test_rates_that_differ_are_an_error(self):
        loop = started("DataParallel")
        loop.optimizer.param_groups[0]["lr"] *= 1 + dist.get_rank()
        with self.assertRaisesRegex(starling.RunError, "the weights differ"):
            train(*loop[:2], range(2))


class QuantizedTest(unittest.TestCase):
    def check(self, dtype, **options):
        exact = train(*started("DDP", wide_net(dtype))[:2], range(1))
        loop = started("DataParallel", wide_net(dtype), "quantized_allreduce", **options)
        train(*loop[:2], range(1))
        wanted, got = (flat_gradient(model).float() for model in (exact, loop.model))
        self.assertLess(0.01, (got - wanted).norm() / wanted.norm())
        self.assertLess((got - wanted).norm() / wanted.norm(), 0.2)
        self.assertEqual(count_models(train(*loop[:2], range(1, 4))), 1)
        loop.api.close()

    @on(2)
    def test_two_nodes(self):
        on_nodes_of(1)
        for dtype in torch.float32, torch.bfloat16:
            self.check(dtype)

    @on(4)
    def test_three_unequal_nodes_and_several_buckets(self):
        os.environ.update(GROUP_RANK=str(min(dist.get_rank(), 2)), LOCAL_WORLD_SIZE="")
        self.check(torch.float32, bucket_cap_mb=0.001)

    @on(3)
    def test_a_plain_ddp_with_the_hook_never_makes_the_host_wait(self):
        waits = []
        for has_hook in False, True:
            loop = started("DDP")
            if has_hook:
                starling.register_quantized_hook(loop.model, bits=3)
            train(*loop[:2], range(3))
            before = gpus.counts()
            train(*loop[:2], range(3, 6))
            waits.append((gpus.counts() - before)["host_waits"])
        self.assertLessEqual(waits[1], waits[0])
        self.assertEqual(count_models(loop.model), 1)


class ChangeTest(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")

    @on(4)
    def test_a_resume_before_at_and_after_it_is_bitwise(self):
        on_nodes_of(2)
        options = {**replaying(), "find_unused_parameters": True}  # DDP then keeps its buckets.
        for api in APIS:
            loop = started(api, **options)
            checkpoints = []
            train(*loop[:2], range(STEPS), lambda _: checkpoints.append(saved(loop)))  # noqa: B023
            self.assertEqual(count_models(loop.model), 2)
            for step in CHANGE - 1, CHANGE, CHANGE + 2:
                resumed = load(started(api, **options), checkpoints[step - 1])
                assert_same(train(*resumed[:2], range(step, STEPS)), loop.model, 0)
                resumed.api.close()

    @on(4)
    def test_rank_0_saves_alone_beside_full_caches(self):
        def saves_at_times(step):
            torch.cuda.synchronize()
            if step in (14, 15, 18):
                save_alone_beside_full_caches(loop.optimizer, f"barrier {width} {step}")

        on_nodes_of(2)
        pretend_waits(99)
        pretend(exchange_steps=1)
        for width in 40, 1500:  # The temporaries come from either of torch's pools.
            loop = started("DataParallel", wide_net(width=width), local_steps=True)
            train(*loop[:2], range(20), saves_at_times)
            self.assertEqual(recipes_of(loop)[-1], "methods/slow_link")
            self.assertEqual(count_models(loop.model), 2)
            loop.api.close()
            torch.cuda.empty_cache()

    @on(4)
    def test_the_outer_state_goes_to_the_host_if_any_gpu_lacks_room(self):
        on_nodes_of(2)
        pretend_waits(99)
        pretend(exchange_steps=1)
        for is_full in False, dist.get_rank() == 3:
            with mock.patch.object(_regimes, "has_room_on_gpu", return_value=not is_full):
                loop = started("DataParallel", local_steps=True)
                train(*loop[:2], range(STEPS), lambda _: torch.cuda.synchronize())
            self.assertEqual(recipes_of(loop)[-1], "methods/slow_link")
        self.assertTrue(loop.api.history["choice"][-1]["offload"])
        replay = started("DataParallel", set={"faults": loop.api.history})
        assert_same(train(*replay[:2], range(STEPS)), loop.model, 0)


if __name__ == "__main__":
    unittest.main()
